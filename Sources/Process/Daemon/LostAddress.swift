import Configuration
import Glibc
import NIOCore

/// An IP address that a member advertises and listens on, but that its host no longer has.
public struct LostAddress: Sendable {
    public let host: String

    /// nil also without a `pki-dir`, which `quorate move` needs.
    public init?(_ configuration: MemberConfiguration) {
        let listened: [String] = configuration.listenPeerURLs.map(\.host)
        let hosts: [String] = configuration.initialAdvertisePeerURLs.map(\.host).filter(listened.contains)
        guard !configuration.pkiDirectory.isEmpty, let lost = hosts.first(where: Self.isLost) else { return nil }
        host = lost
    }

    public var advice: String {
        "\(host) is not an address of this host; if the address has changed, run quorate move --address NEW-ADDRESS"
    }

    /// Binding sends nothing, and unlike the list of interfaces it respects local routes and `ip_nonlocal_bind`.
    public static func isLost(_ host: String) -> Bool {
        guard let address = try? SocketAddress(ipAddress: host, port: 0) else { return false }
        let descriptor: CInt = socket(address.protocol.rawValue, CInt(SOCK_DGRAM.rawValue) | CInt(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        // The pointer is valid for the call, and has the length that is passed with it.
        return address.withSockAddr { bind(descriptor, $0, socklen_t($1)) != 0 && errno == EADDRNOTAVAIL }
    }
}
