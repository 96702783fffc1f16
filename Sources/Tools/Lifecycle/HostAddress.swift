import Addresses
import Bytes
import CommandLine
import Enrolment
import Glibc
import HTTP
import NIOCore
import Polling
import TLS

/// The address at which the other hosts reach this one.
enum HostAddress {
    static func parse(_ text: String) throws(CommandFailure) -> String {
        let bare = text.hasPrefix("[") && text.hasSuffix("]") ? String(text.dropFirst().dropLast()) : text
        let host = IPAddressBytes(bare)?.description ?? bare.lowercased()
        guard CertificateProfile.isHost(host), host != "0.0.0.0", host != "::" else {
            throw .usage("--address \(GoText.quoted(text)): expected this host's IP address or DNS name, without scheme or port")
        }
        return host
    }

    /// The host's only address, preferring IPv4. Loopback and link-local addresses do not count.
    static func only() throws -> String {
        let all = try System.enumerateDevices().compactMap { $0.address?.ipAddress }
            .filter { address in address != "::1" && !["127.", "169.254.", "fe80:"].contains(where: address.hasPrefix) }
        let version4 = all.filter { !$0.contains(":") }
        let candidates = version4.isEmpty ? all : version4
        guard candidates.count <= 1 else {
            throw CommandFailure.usage(
                "this host has several addresses; choose one with --address: \(candidates.joined(separator: ", "))")
        }
        return candidates.first ?? "127.0.0.1"
    }

    /// The source address of connections to a member. Connecting a UDP socket sends nothing.
    static func source(towards member: EndpointAddress) throws -> String {
        let target = try SocketAddress.makeAddressResolvingHost(member.host, port: Int(member.port))
        let descriptor = socket(target.protocol.rawValue, CInt(SOCK_DGRAM.rawValue) | CInt(SOCK_CLOEXEC.rawValue), 0)
        defer { close(descriptor) }
        guard target.withSockAddr({ connect(descriptor, $0, socklen_t($1)) }) == 0,
            let address = Sockets.localAddress(descriptor)?.ipAddress
        else { return try only() }
        return address
    }

    /// This host's position in `--peers`. The error is temporary while a name cannot be resolved, as on a new cloud host.
    static func position(in peers: [EndpointAddress], _ options: NodeOptions) throws -> Int {
        let local: [String] = try System.enumerateDevices().compactMap { $0.address?.ipAddress }
        var unresolved: [String] = []
        func isOwn(_ host: String) -> Bool {
            if let given = options.address { return host == given }
            guard let address = (try? SocketAddress.makeAddressResolvingHost(host, port: 1))?.ipAddress else {
                unresolved.append(host)
                return false
            }
            return local.contains(address) || isLoopback(address)
        }
        let matches: [Int] = peers.indices.filter {
            options.clientPort ?? peers[$0].port == peers[$0].port && isOwn(peers[$0].host)
        }
        if matches.count == 1 { return matches[0] }
        if matches.isEmpty, let name = unresolved.first { throw EnrolmentError("\(name) in --peers cannot be resolved", .busy) }
        throw CommandFailure.usage(
            (matches.isEmpty ? "this host is not in --peers" : "several entries of --peers are this host")
                + ": --address and --client-port select one as it is written there")
    }

    static func isLoopback(_ host: String) -> Bool { EndpointAddress(scheme: .https, host: host, port: 1).isLoopback }

    /// The IP address to listen on. A name or a translated address may stand for any interface.
    static func listening(for host: String) throws -> String {
        if host == "localhost" { return "127.0.0.1" }
        return try isLoopback(host) || System.enumerateDevices().contains { $0.address?.ipAddress == host } ? host : "0.0.0.0"
    }

    static func requireFree(_ host: String, port: UInt16) throws {
        close(try ListenAddress.tcp(host: host, port: Int(port)).openSocket(backlog: 1))
    }
}
