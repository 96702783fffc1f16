import Bytes
import Configuration
import Glibc
import HTTP
import LinuxHost
import NIOCore
import Polling
import Telemetry

/// Where each listener of a configuration listens: on a socket that systemd opened, or on one of its own.
public struct ListenerPlan: Sendable {
    public struct Listener: Sendable {
        /// The `FileDescriptorName` of its socket.
        public let kind: String
        public let url: EndpointURL
        fileprivate var inherited: InheritedSocket?
        /// The IP addresses that it stands for, the preferred one first. Empty for a path, and for a name that cannot be resolved.
        fileprivate var hosts: [String]

        /// Blocks while it resolves a name.
        public init(_ kind: String, _ url: EndpointURL) {
            (self.kind, self.url) = (kind, url)
            hosts = url.isUnixSocket ? [] : ((try? ListeningPlace.places(of: url.host, port: 0)) ?? []).compactMap(\.ipAddress)
        }

        public var address: ListenAddress { inherited.map { .descriptor($0.descriptor) } ?? url.listenAddress }
    }

    /// How a socket's address relates to a listener's, the best match first.
    fileprivate enum Match: Comparable {
        case same
        /// The listener's name also stands for this address, as `localhost` does for `::1`.
        case alternative
        /// Only the listener has a wildcard.
        case narrower
        /// Only the socket has a wildcard.
        case wider
    }

    public private(set) var listeners: [Listener]
    private var widened: [EndpointURL] = []

    /// - Parameter confinesPlaintext: a listener without TLS must not be reachable beyond its own address.
    public init(_ listeners: [Listener], _ inherited: InheritedSockets, confinesPlaintext: Bool = false)
        throws(InheritedSocketProblem)
    {
        self.listeners = listeners
        for socket in inherited.sockets {
            let matches: [Match?] = listeners.map { $0.match(socket) }
            guard let best = matches.compactMap(\.self).min(), let index = matches.firstIndex(of: best) else {
                throw socket.problem("matches no configured listener")
            }
            let candidates: [String] = zip(listeners, matches).filter { $1 == best }.map(\.0.url.description)
            guard candidates.count == 1 else {
                throw socket.problem("is ambiguous: it matches \(candidates.joined(separator: " and "))")
            }
            let url: EndpointURL = listeners[index].url
            guard self.listeners[index].inherited == nil else { throw socket.problem("is the second one for \(url)") }
            if best == .wider {
                guard
                    url.isSecure
                        || !confinesPlaintext && !listeners.contains(where: { $0.kind == socket.name && $0.url.isSecure })
                else { throw socket.problem("would serve \(url) without TLS on all addresses") }
                widened.append(url)
            }
            self.listeners[index].inherited = socket
            if case .tcp(let host, _) = socket.address { self.listeners[index].hosts = [host] }
        }
    }

    public func addresses(of kind: String) -> [(url: EndpointURL, address: ListenAddress)] {
        listeners.filter { $0.kind == kind }.map { ($0.url, $0.address) }
    }

    public func logWarnings(to log: Log) {
        for url in widened {
            log.warn("the inherited socket listens on all addresses, unlike its URL", ["url": .string(url.description)])
        }
    }

    /// Checks that these listeners can be opened once those of `current` are closed. It binds no address that `current` holds.
    public func checkCanReplace(_ current: ListenerPlan, reusesPort: Bool) throws(ListenError) {
        for (index, listener) in listeners.enumerated() {
            let url: EndpointURL = listener.url
            if !reusesPort, let other = listeners[..<index].first(where: listener.overlaps) {
                throw ListenError(url.description, "the address is also that of \(other.url)")
            }
            guard listener.inherited == nil else { continue }
            var status: stat = stat()
            // The start replaces a socket file, which may be in use until then.
            if url.isUnixSocket, lstat(url.socketPath, &status) == 0, status.st_mode & S_IFMT == S_IFSOCK { continue }
            if listener.isWildcard, !reusesPort, !current.listeners.contains(where: { $0.isWildcard && $0.overlaps(listener) }),
                Self.listeningCount(url.port) > current.listeners.count(where: listener.overlaps)
            {
                throw ListenError(url.description, "address already in use")
            }
            // Any free port shows whether the host has the address.
            let address: ListenAddress =
                current.listeners.contains(where: listener.overlaps) ? .tcp(host: url.host, port: 0) : listener.address
            close(try address.openSocket(backlog: 0, reusePort: reusesPort))
            if url.isUnixSocket { unlink(url.socketPath) }
        }
    }

    /// Of all processes and addresses.
    private static func listeningCount(_ port: UInt16) -> Int {
        let tables: [UInt8] = ["tcp", "tcp6"].flatMap { (try? SmallFile.contents("/proc/self/net/" + $0, limit: 16 << 20)) ?? [] }
        return TextLines.split(tables).count { row in
            let fields: [Substring] = String(decoding: row, as: UTF8.self).split(separator: " ", maxSplits: 4)
            return fields.count > 4 && fields[3] == "0A" && UInt16(fields[1].suffix(4), radix: 16) == port
        }
    }
}

extension ListenerPlan.Listener {
    fileprivate var isWildcard: Bool { hosts.contains(where: ListeningPlace.isWildcard) }

    fileprivate func match(_ socket: InheritedSocket) -> ListenerPlan.Match? {
        guard socket.name == kind else { return nil }
        switch socket.address {
        case .path(let path): return url.isUnixSocket && url.socketPath == path ? .same : nil
        case .tcp(let host, let port):
            guard !url.isUnixSocket, url.port == port else { return nil }
            if hosts == [host] || url.host == host { return .same }
            if hosts.contains(host) { return .alternative }
            return isWildcard ? .narrower : ListeningPlace.isWildcard(host) ? .wider : nil
        }
    }

    fileprivate func overlaps(_ other: Self) -> Bool {
        guard let host = hosts.first, let otherHost = other.hosts.first, url.port != 0, url.port == other.url.port else {
            return false
        }
        return host == otherHost || isWildcard || other.isWildcard
    }
}

extension InheritedSocket {
    fileprivate func problem(_ text: String) -> InheritedSocketProblem {
        let place: String =
            switch address {
            case .tcp(let host, let port): (host.contains(":") ? "[\(host)]" : host) + ":\(port)"
            case .path(let path): path
            }
        return InheritedSocketProblem(
            description: "the inherited socket \"\(name)\" on \(place) \(text); give each ListenStream= the address of one URL")
    }
}
