/// What the first bytes of a connection reveal about its client, without any of the work of a TLS handshake.
public enum ClientHelloPreview: Equatable, Sendable {
    case incomplete
    /// It offers HTTP/2 and neither HTTP/1.1 nor ``commandMark``, as gRPC clients do. HTTP clients offer HTTP/1.1, or no protocol at all.
    case grpc
    /// This includes plain text, malformed input, and a ClientHello that spans several records.
    case other

    /// The longest TLS record in plain text, with its header (RFC 8446, section 5.1).
    public static let longestRecord: Int = 5 + 16_384

    /// Commands offer this ALPN name after `h2`, so that a starting member gives them its reason instead of letting them wait.
    /// No server selects it, whereas some would prefer `http/1.1`.
    public static let commandMark: String = "quorate-command"

    private static let handshakeRecord: UInt8 = 22
    private static let clientHello: Int = 1
    private static let protocolsExtension: Int = 16

    public init(firstBytes bytes: ArraySlice<UInt8>) {
        guard bytes.first ?? Self.handshakeRecord == Self.handshakeRecord else {
            self = .other
            return
        }
        var rest: ArraySlice<UInt8> = bytes.dropFirst(3)
        guard let record = rest.popVector(lengthBytes: 2) else {
            self = bytes.count < Self.longestRecord ? .incomplete : .other
            return
        }
        let names: [String] = Self.protocols(in: record) ?? []
        self = names.contains("h2") && !names.contains("http/1.1") && !names.contains(Self.commandMark) ? .grpc : .other
    }

    /// The names in the ALPN extension (RFC 8446, section 4.1.2, and RFC 7301).
    private static func protocols(in record: ArraySlice<UInt8>) -> [String]? {
        var record: ArraySlice<UInt8> = record
        // The version and the random value have a fixed length. The session ID, the cipher suites and the compression methods follow.
        guard record.popNumber(bytes: 1) == clientHello, var hello = record.popVector(lengthBytes: 3)?.dropFirst(2 + 32),
            [1, 2, 1].allSatisfy({ hello.popVector(lengthBytes: $0) != nil }), var extensions = hello.popVector(lengthBytes: 2)
        else { return nil }
        while let kind = extensions.popNumber(bytes: 2), var body = extensions.popVector(lengthBytes: 2) {
            guard kind == protocolsExtension, var list = body.popVector(lengthBytes: 2) else { continue }
            var names: [String] = []
            while let name = list.popVector(lengthBytes: 1) { names.append(String(decoding: name, as: UTF8.self)) }
            return names
        }
        return nil
    }
}

extension ArraySlice<UInt8> {
    fileprivate mutating func popNumber(bytes length: Int) -> Int? { pop(length)?.reduce(0) { $0 << 8 | Int($1) } }

    /// Bytes that are preceded by their length.
    fileprivate mutating func popVector(lengthBytes: Int) -> Self? {
        guard let length = popNumber(bytes: lengthBytes) else { return nil }
        return pop(length)
    }

    private mutating func pop(_ length: Int) -> Self? {
        guard length <= count else { return nil }
        defer { removeFirst(length) }
        return prefix(length)
    }
}
