/// Keeps HTTP/1.1 connections alive between requests, by server. Confined to their event loop.
public final class HTTP1Pool<Server: Hashable> {
    private struct Connections {
        var all: [HTTP1ClientConnection] = []
        var idle: [HTTP1ClientConnection] = []
    }

    private let maximumIdle: Int
    private let idleTimeout: Duration
    private let isUsable: (Server) -> Bool
    private var servers: [Server: Connections] = [:]
    private var isDraining = false

    /// - Parameters:
    ///   - maximumIdle: per server.
    ///   - idleTimeout: by default a little less than the minute after which many servers close.
    ///   - isUsable: whether a connection to this server is worth keeping when its response ends.
    public init(maximumIdle: Int, idleTimeout: Duration = .seconds(50), isUsable: @escaping (Server) -> Bool = { _ in true }) {
        self.maximumIdle = maximumIdle
        self.idleTimeout = idleTimeout
        self.isUsable = isUsable
    }

    /// Busy and idle connections together.
    public func count(to server: Server) -> Int { servers[server]?.all.count ?? 0 }

    /// The most recently used idle connection. It returns to the pool when its next response ends.
    public func takeIdle(to server: Server) -> HTTP1ClientConnection? {
        while let connection = servers[server]?.idle.popLast() {
            if connection.isOpen { return connection }
        }
        return nil
    }

    /// Registers a new connection, which is about to carry a request, and returns it.
    public func add(_ connection: HTTP1ClientConnection, to server: Server) -> HTTP1ClientConnection {
        guard connection.isOpen else { return connection }
        servers[server, default: Connections()].all.append(connection)
        connection.onIdle = { [self] in keep($0, server) }
        connection.onClose = { [self] in remove($0, server) }
        return connection
    }

    private func keep(_ connection: HTTP1ClientConnection, _ server: Server) {
        guard !isDraining, servers[server]?.idle.count ?? 0 < maximumIdle, isUsable(server) else { return connection.close() }
        servers[server]?.idle.append(connection)
        connection.close(after: idleTimeout, .closedByClient)
    }

    private func remove(_ connection: HTTP1ClientConnection, _ server: Server) {
        servers[server]?.idle.removeAll { $0 === connection }
        servers[server]?.all.removeAll { $0 === connection }
        if count(to: server) == 0 { servers[server] = nil }
    }

    /// Closes the idle connections to a server; with `includingBusy`, requests in flight fail too.
    public func close(to server: Server, includingBusy: Bool) {
        guard let connections = servers[server] else { return }
        for connection in includingBusy ? connections.all : connections.idle { connection.close() }
    }

    /// No connection that is open now gets another request.
    public func retireAll() {
        for (server, connections) in servers {
            for connection in connections.all { connection.onIdle = { $0.close() } }
            close(to: server, includingBusy: false)
        }
    }

    /// Closes the connections to all servers. Connections that remain close when their responses end.
    public func close(includingBusy: Bool) {
        isDraining = true
        for server in Array(servers.keys) { close(to: server, includingBusy: includingBusy) }
    }
}
