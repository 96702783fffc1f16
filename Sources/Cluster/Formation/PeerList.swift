import Addresses
import Bytes
import Enrolment
import TLS

/// The value of `--peers`: the client addresses of the members' hosts, in the operator's order.
public struct PeerList: Equatable, Sendable {
    private static let limit: Int = 16

    public let addresses: [EndpointAddress]

    public init(parsing text: String, defaultPort: UInt16) throws(EnrolmentError) {
        var all: [EndpointAddress] = []
        for entry in text.split(separator: ",", omittingEmptySubsequences: false).map({ TextLines.trimmed($0) }) {
            let isBareIPv6: Bool = entry.contains(":") && IPAddressBytes(entry) != nil
            guard
                let given = try? EndpointAddress(
                    parsing: isBareIPv6 ? "[\(entry)]" : entry, defaultScheme: .https, defaultPort: defaultPort),
                case let host = IPAddressBytes(given.host)?.description ?? given.host.lowercased(),
                given.scheme == .https, CertificateProfile.isHost(host), host != "0.0.0.0", host != "::"
            else { throw EnrolmentError("\(GoText.quoted(entry)): expected HOST or HOST:CLIENT-PORT") }
            let address = EndpointAddress(scheme: .https, host: host, port: given.port)
            guard !all.contains(address) else { throw EnrolmentError("\(entry) is listed twice") }
            guard all.count < Self.limit else { throw EnrolmentError("expected at most \(Self.limit) hosts") }
            all.append(address)
        }
        addresses = all
    }

    public var urls: [String] { addresses.map(\.description) }

    /// As the operator would write these URLs.
    public static func text(_ urls: [String]) -> String { urls.map { $0.replacing("https://", with: "") }.joined(separator: ",") }
}
