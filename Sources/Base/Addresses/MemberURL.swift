import Bytes

/// A URL that members know each other by, as etcd reads and writes it (client/pkg/types, on top of Go's net/url).
///
/// Every member reads the URLs of all others when it starts, and a Go member ends if one is not of this form: then nobody can start any more.
public struct MemberURL: Equatable, Sendable {
    /// As etcd writes it down.
    public let text: String
    /// It names a host and a port and nothing else. Members before 3.5.10 ask for that in URLs of Unix sockets too, and end by others.
    private let isAddress: Bool

    /// nil where etcd refuses it: `http` and `https` need a host with a port and may have no path, `unix` and `unixs` may hold anything that
    /// is a URL.
    public init?(_ given: String) {
        let url = URLParts(MemberURL.trimmed(given))
        let place = (url.authority ?? "") + url.path
        guard let scheme = url.scheme, EndpointAddress.Scheme(rawValue: scheme) != nil,
            !(place + url.query).utf8.contains(where: { $0 < 0x20 || $0 == 0x7f }),
            let fragment = URLPart.fragment.rewritten(Array(url.fragment.utf8).dropFirst()),
            let location = MemberURL.location(url)
        else { return nil }
        isAddress = url.address?.port != nil && url.path.isEmpty
        guard isAddress || scheme.hasPrefix("unix") else { return nil }
        let suffix = fragment.isEmpty ? "" : "#" + String(decoding: fragment, as: UTF8.self)
        text = "\(scheme):\(String(decoding: location, as: UTF8.self))\(url.query)\(suffix)"
    }

    /// What a request gives for a member, in the order in which etcd keeps it; nil when there is none, or one that some member could not read.
    public static func list(_ given: [String]) -> [String]? {
        let urls = given.compactMap { MemberURL($0) }.filter(\.isAddress).map(\.text)
        guard !urls.isEmpty, urls.count == given.count else { return nil }
        return urls.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    private static func trimmed(_ text: String) -> String {
        let start = text.unicodeScalars.drop { $0.properties.isWhitespace }
        return start.lastIndex { !$0.properties.isWhitespace }.map { String(start[...$0]) } ?? ""
    }

    /// Authority and path as Go writes them; nil where its parser fails.
    private static func location(_ url: URLParts) -> [UInt8]? {
        let given = ArraySlice(url.path.utf8)
        // Go does not look into an opaque URL such as `unix:name`.
        guard url.authority != nil else { return given.first == UInt8(ascii: "/") ? URLPart.path.rewritten(given) : Array(given) }
        guard let user = url.user.map(user) ?? [], let host = host(url), let path = URLPart.path.rewritten(given) else {
            return nil
        }
        let written = user + host + path
        return written.isEmpty ? [] : Array("//".utf8) + written
    }

    private static func host(_ url: URLParts) -> [UInt8]? {
        let text = ArraySlice(url.hostAndPort.utf8)
        var nameEnd = text.lastIndex(of: UInt8(ascii: ":")) ?? text.endIndex
        if text.contains(where: "[]".utf8.contains) {
            guard let host = url.address?.host, isIPv6(host) else { return nil }
            nameEnd = host.utf8.count + 2
        }
        guard text[nameEnd...].dropFirst().allSatisfy(\.isDigit), let name = URLPart.host.unescaped(text[..<nameEnd]) else {
            return nil
        }
        return URLPart.host.escaped(name) + text[nameEnd...]
    }

    /// With the `@` after it.
    private static func user(_ text: String) -> [UInt8]? {
        guard text.utf8.allSatisfy({ $0.isLetter || $0.isDigit || "-._:~!$&'()*+,;=%@".utf8.contains($0) }) else { return nil }
        let parts = Array(text.utf8).split(separator: UInt8(ascii: ":"), maxSplits: 1, omittingEmptySubsequences: false)
        let written = parts.compactMap(URLPart.user.unescaped).map(URLPart.user.escaped)
        return written.count == parts.count ? written.joined(separator: ":".utf8) + [UInt8(ascii: "@")] : nil
    }

    /// An address, and after `%25` perhaps the name of an interface.
    private static func isIPv6(_ text: String) -> Bool {
        let zone = text.utf8.drop { $0 != UInt8(ascii: "%") }
        guard zone.isEmpty || zone.starts(with: "%25".utf8) && zone.count > 3 else { return false }
        return text.utf8[..<zone.startIndex].contains(UInt8(ascii: ":")) && IPAddressBytes(text) != nil
    }
}

/// The parts of a URL differ in which bytes stand for themselves.
private enum URLPart {
    case user, host, path, fragment

    /// As Go writes what it has read: the given form where that is a proper one. nil where a `%` is not followed by two digits.
    func rewritten(_ text: ArraySlice<UInt8>) -> [UInt8]? {
        guard let readable = unescaped(text) else { return nil }
        let isProper = text.allSatisfy { standsForItself($0) || "!$&'()*+,;=:@[]%".utf8.contains($0) }
        return isProper ? Array(text) : escaped(readable)
    }

    func unescaped(_ text: ArraySlice<UInt8>) -> [UInt8]? {
        guard self == .host else { return PercentEncoding.decode(bytes: text).validBytes }
        // Hosts may hold all of Unicode, and of ASCII only what needs no escape.
        guard text.allSatisfy({ $0 >= 0x80 || $0 == UInt8(ascii: "%") || standsForItself($0) }) else { return nil }
        return PercentEncoding.decode(bytes: text) { value in
            // The space is for names of interfaces.
            value >= 0x80 || value == UInt8(ascii: "%") || text.first == UInt8(ascii: "[") && value == 0x20
        }.validBytes
    }

    func escaped(_ bytes: [UInt8]) -> [UInt8] { PercentEncoding.encode(bytes: bytes, keeping: standsForItself) }

    private func standsForItself(_ byte: UInt8) -> Bool {
        if PercentEncoding.isUnreserved(byte) { return true }
        return switch self {
        case .user: "$&+,;=".utf8.contains(byte)
        case .host: "!$&'()*+,;=:[]<>\"".utf8.contains(byte)
        case .path: "$&+,/:;=@".utf8.contains(byte)
        case .fragment: "$&+,/:;=?@!()*".utf8.contains(byte)
        }
    }
}
