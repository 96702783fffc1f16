import Glibc
import NIOCore

/// A listener that could not be opened, with its address, as Go writes it: "listen tcp 127.0.0.1:2379: bind: address already in use".
public struct ListenError: Error, CustomStringConvertible {
    public let place: String
    public let reason: String

    public init(_ place: String, _ reason: String) {
        self.place = place
        self.reason = reason
    }

    public var description: String { "listen \(place): \(reason)" }
}

/// What a host in the address of a listener means, whatever the system's files say: as for etcd, `localhost` is 127.0.0.1 and a wildcard
/// all addresses, IPv4's and IPv6's.
public enum ListeningPlace {
    /// A socket that listens and does not block, at the first of the host's places that this machine has.
    public static func open(host: String, port: Int, backlog: Int32, reusesPort: Bool) throws(ListenError) -> Int32 {
        guard let port = UInt16(exactly: port) else { throw ListenError("tcp \(host):\(port)", "invalid port") }
        let places: [SocketAddress]
        do { places = try Self.places(of: host, port: Int(port)) } catch { throw ListenError("tcp", "lookup \(host): \(error)") }
        guard let first = places.first else { throw ListenError("tcp", "lookup \(host): \(LookupError.noSuchHost)") }
        return try open(places, named: isWildcard(host) ? name(host, port) : first.listenerName, backlog, reusesPort)
    }

    /// The next place has its turn only where the machine knows nothing of the one before: a port that is taken is an error.
    static func open(
        _ places: [SocketAddress], named name: String, _ backlog: Int32, _ reusesPort: Bool
    ) throws(ListenError) -> Int32 {
        var failure: SocketError?
        for place in places {
            do throws(SocketError) {
                return try Sockets.listen(at: place, backlog: backlog, replacesFile: false, reusesPort: reusesPort)
            } catch {
                if failure == nil { failure = error }
                guard [EAFNOSUPPORT, EADDRNOTAVAIL].contains(error.code) else { break }
            }
        }
        throw ListenError("tcp \(name)", failure.map { "\($0)" } ?? "no address")
    }

    /// In order of preference. May block for a name.
    public static func places(of host: String, port: Int) throws(LookupError) -> [SocketAddress] {
        let texts: [String]
        if isWildcard(host) {
            // One socket for both kinds. A machine whose kernel has no IPv6 refuses the first.
            texts = ["::", "0.0.0.0"]
        } else if host.lowercased() == "localhost" {
            texts = ["127.0.0.1", "::1"]
        } else if let address = try? SocketAddress(ipAddress: host, port: port) {
            return [address.unmapped]
        } else {
            let found = try Sockets.addresses(of: host, port: port)
            return (found.first { $0.protocol == .inet } ?? found.first).map { [$0] } ?? []
        }
        return texts.compactMap { try? SocketAddress(ipAddress: $0, port: port) }
    }

    public static func isWildcard(_ host: String) -> Bool {
        host.isEmpty || (try? SocketAddress(ipAddress: host, port: 0))?.isUnspecified ?? false
    }

    private static func name(_ host: String, _ port: UInt16) -> String {
        host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
}

extension SocketAddress {
    /// An IPv4 address that an IPv6 socket shows as `::ffff:10.0.0.1` is 10.0.0.1; every other address stays.
    public var unmapped: SocketAddress {
        guard case .v6(let address) = self else { return self }
        let bytes = withUnsafeBytes(of: address.address.sin6_addr) { Array($0) }
        guard bytes[..<10].allSatisfy({ $0 == 0 }), bytes[10] == 0xFF, bytes[11] == 0xFF else { return self }
        var plain = sockaddr_in()
        plain.sin_family = sa_family_t(AF_INET)
        plain.sin_port = address.address.sin6_port
        withUnsafeMutableBytes(of: &plain.sin_addr) { $0.copyBytes(from: bytes[12...]) }
        return SocketAddress(plain)
    }

    /// `0.0.0.0` or `::`.
    fileprivate var isUnspecified: Bool {
        switch unmapped {
        case .v4(let address): address.address.sin_addr.s_addr == 0
        case .v6(let address): withUnsafeBytes(of: address.address.sin6_addr) { $0.allSatisfy { $0 == 0 } }
        case .unixDomainSocket: false
        }
    }

    fileprivate var listenerName: String {
        let host = ipAddress ?? ""
        return host.contains(":") ? "[\(host)]:\(port ?? 0)" : "\(host):\(port ?? 0)"
    }
}
