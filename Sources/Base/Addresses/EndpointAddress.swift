import Bytes

/// Where an endpoint is reached.
public struct EndpointAddress: Hashable, Sendable, CustomStringConvertible {
    public enum Scheme: String, Sendable { case http, https, unix, unixs }

    public let scheme: Scheme
    /// Host name or address without brackets; empty for sockets.
    public let host: String
    /// 0 for sockets.
    public let port: UInt16
    /// The socket's path for `unix` and `unixs`, else empty.
    public let socketPath: String

    /// More than this at once are refused, wherever they are named: etcd's clusters have seven members at most, and what is done for each
    /// endpoint again and again would keep the proxy from its work.
    public static let mostEndpoints = 256

    /// The client's default port.
    public static let defaultPort: UInt16 = 2379

    public init(scheme: Scheme, host: String, port: UInt16) {
        self.scheme = scheme
        self.host = host
        self.port = port
        socketPath = ""
    }

    public init(scheme: Scheme, socketPath: String) {
        self.scheme = scheme
        self.socketPath = socketPath
        host = ""
        port = 0
    }

    /// Traffic is encrypted.
    public var isSecure: Bool { scheme == .https || scheme == .unixs }
    public var isUnixSocket: Bool { scheme == .unix || scheme == .unixs }

    /// `HOST:PORT` with brackets around an IPv6 address; for a socket its path, or what a Go client sends for one.
    public var authority: String {
        if isUnixSocket { return socketPath }
        return (host.contains(":") ? "[\(host)]" : host) + ":\(port)"
    }

    /// For the field `Host` or `:authority` of a request.
    public var requestAuthority: String { isUnixSocket ? "localhost" : authority }

    public var description: String { "\(scheme.rawValue)://\(authority)" }

    /// The host is this machine only: `localhost`, 127.0.0.0/8 or ::1.
    public var isLoopback: Bool {
        isUnixSocket || host == "localhost" || host == "::1" || AddressPattern("127.0.0.0/8")?.matches(self) ?? false
    }

    /// Reads `HOST:PORT`, `HOST` or a URL with one of the four schemes, as etcd's clients take endpoints.
    /// - Parameter defaultScheme: for an endpoint without one.
    public init(
        parsing given: String, defaultScheme: Scheme = .http, defaultPort: UInt16 = defaultPort
    ) throws(AddressProblem) {
        let text = TextLines.trimmed(given)
        func problem(_ reason: String) -> AddressProblem { AddressProblem(reason: "endpoint \"\(text)\": \(reason)") }
        guard !text.isEmpty else { throw AddressProblem(reason: "an endpoint is empty") }
        var url = URLParts(text)
        // In `localhost:2379` the host only looks like a scheme.
        if url.scheme == nil || url.authority == nil && url.scheme != "unix" && url.scheme != "unixs" {
            url = URLParts("\(defaultScheme.rawValue)://\(text)")
        }
        guard let scheme = url.scheme.flatMap(Scheme.init) else { throw problem("the scheme must be http, https, unix or unixs") }
        if scheme == .unix || scheme == .unixs {
            let path = (url.authority ?? "") + url.path + url.query + url.fragment
            guard !path.isEmpty else { throw problem("the socket path is missing") }
            self.init(scheme: scheme, socketPath: path)
            return
        }
        guard let (host, port) = url.address else { throw problem("expected HOST:PORT, with brackets around an IPv6 address") }
        guard !host.isEmpty, host.utf8.allSatisfy({ $0.isLetter || $0.isDigit || "-._:%".utf8.contains($0) }) else {
            throw problem("missing or invalid host")
        }
        guard url.user == nil, url.path.allSatisfy({ $0 == "/" }), url.query.isEmpty, url.fragment.isEmpty else {
            throw problem("expected HOST:PORT without a user, path or query")
        }
        guard let number = port.map(URLParts.port) ?? defaultPort, number > 0 else {
            throw problem("the port must be a number from 1 to 65535")
        }
        self.init(scheme: scheme, host: host, port: number)
    }
}

/// Why a text is no endpoint.
public struct AddressProblem: Error, Equatable, Sendable {
    public let reason: String
    public init(reason: String) { self.reason = reason }
}
