import Glibc
import NIOCore
import Polling

/// What answers the connections of one event loop.
public struct ServerApplication {
    public var http2: any HTTP2RequestSink
    /// nil: connections that speak HTTP/1 are closed.
    public var http1: (any HTTPRouter)?
    /// All that a connection reaches after a ``RestrictedConnectionEvent``, over HTTP/1. nil: such connections are closed.
    public var restricted: (any HTTPRouter)?
    public init(http2: any HTTP2RequestSink, http1: (any HTTPRouter)?) {
        self.http2 = http2
        self.http1 = http1
    }
}

public struct ListenOptions: Sendable {
    /// The kernel lowers it to `net.core.somaxconn`, which is what etcd uses.
    public var backlog: Int32 = 65_535
    /// SO_REUSEPORT: several processes may listen on the same port.
    public var reusePort = false
    /// Puts a transport security handler into a new connection's pipeline. It must pass on plain bytes, hold back `channelActive`
    /// until the handshake is done, understand `close(mode: .output)`, and may tell the client's identity with ``PeerIdentityEvent``.
    /// The connection's ``ConnectionInfo/isEncrypted`` says whether there is one. The protocol is told by the first plain bytes.
    public var transportSecurity: (@Sendable (any Channel) throws -> Void)?

    public init() {}
}

/// A socket from which nothing has been read yet.
public struct AcceptedConnection: Sendable {
    public let descriptor: Int32
    /// nil over a unix socket.
    let client: SocketAddress?

    public init(descriptor: Int32, client: SocketAddress?) {
        self.descriptor = descriptor
        self.client = client
    }
}

/// Serves HTTP/2 and HTTP/1 on any number of listeners. Connections are spread over the event loops of the group; what answers them
/// is made once per loop.
public final class HTTPServer: Sendable {
    private struct Loop: Sendable {
        let bound: NIOLoopBound<(loop: ServerLoop, application: ServerApplication)>
        let counters: CounterSet<ServerCounter>
    }

    public let gate: ConnectionGate
    let occupancy: LoopOccupancy
    private let group: any EventLoopGroup
    private let loops: [ObjectIdentifier: Loop]
    private let order: [any EventLoop]

    private init(
        group: any EventLoopGroup, gate: ConnectionGate, order: [any EventLoop], loops: [ObjectIdentifier: Loop],
        firstLoopShare: Int
    ) {
        self.group = group
        self.gate = gate
        self.order = order
        self.loops = loops
        occupancy = LoopOccupancy(loopCount: order.count, firstLoopShare: firstLoopShare)
    }

    /// Calls `makeApplication` once on each event loop of the group.
    public static func make(
        group: any EventLoopGroup, configuration: ServerConfiguration, gate: ConnectionGate = ConnectionGate(),
        makeApplication: @escaping @Sendable (ServerLoop) -> ServerApplication
    ) -> EventLoopFuture<HTTPServer> {
        let eventLoops = Array(group.makeIterator())
        let made = eventLoops.map { eventLoop in
            eventLoop.submit {
                let counters = CounterSet<ServerCounter>()
                let loop = ServerLoop(eventLoop: eventLoop, configuration: configuration, counters: counters)
                return Loop(bound: NIOLoopBound((loop, makeApplication(loop)), eventLoop: eventLoop), counters: counters)
            }
        }
        return EventLoopFuture.whenAllSucceed(made, on: group.any()).map { loops in
            let table = Dictionary(uniqueKeysWithValues: zip(eventLoops.map { ObjectIdentifier($0) }, loops))
            return HTTPServer(
                group: group, gate: gate, order: eventLoops, loops: table, firstLoopShare: configuration.firstLoopShare)
        }
    }

    /// A counter's sum over all event loops. From any thread.
    public func read(_ counter: ServerCounter) -> Int {
        order.reduce(0) { $0 + (loops[ObjectIdentifier($1)]?.counters.read(counter) ?? 0) }
    }

    /// The first loop accepts, and gives each connection to the loop that serves the fewest.
    public func listen(on address: ListenAddress, _ options: ListenOptions = ListenOptions()) -> EventLoopFuture<ServerEndpoint> {
        let polling = order.compactMap { $0 as? PollingEventLoop }
        guard let first = polling.first else { return group.any().makeFailedFuture(EventLoopError.unsupportedOperation) }
        let descriptor: CInt
        do throws(ListenError) {
            descriptor = try address.openSocket(backlog: options.backlog, reusePort: options.reusePort)
        } catch {
            return first.makeFailedFuture(error)
        }
        return first.submit { [self] in
            let listener = Listener(first, descriptor) { self.place($0, from: $1, among: polling, options) }
            let bound = NIOLoopBound(listener, eventLoop: first)
            return ServerEndpoint(address: Sockets.localAddress(descriptor)) {
                let closed = first.makePromise(of: Void.self)
                first.execute {
                    bound.value.close()
                    first.afterSockets { closed.succeed() }
                }
                return closed.futureResult
            }
        }
    }

    /// Serves a connection that another listener has accepted. From any thread.
    public func adopt(_ connection: AcceptedConnection, _ options: ListenOptions) {
        place(connection.descriptor, from: connection.client, among: order.compactMap { $0 as? PollingEventLoop }, options)
    }

    private func place(
        _ descriptor: Int32, from client: SocketAddress?, among polling: [PollingEventLoop], _ options: ListenOptions
    ) {
        let number = occupancy.enter()
        polling[number].execute { [self] in
            if client != nil { Sockets.tuneTCP(descriptor) }
            // A connection that is refused has been closed.
            _ = try? PolledChannel.open(descriptor, to: client, on: polling[number]) { channel in
                channel.closeFuture.whenComplete { [occupancy] _ in occupancy.leave(number) }
                try accept(channel, options)
            }
        }
    }

    private func accept(_ channel: any Channel, _ options: ListenOptions) throws {
        guard let entry = loops[ObjectIdentifier(channel.eventLoop)] else {
            preconditionFailure("a connection was accepted on an event loop that is not of the server's group")
        }
        let (loop, application) = entry.bound.value
        guard gate.tryEnter() else {
            loop.refused(channel)
            throw ChannelError.ioOnClosedChannel
        }
        loop.counters.add(.connectionsAccepted)
        channel.closeFuture.whenComplete { [gate] _ in gate.leave() }
        try options.transportSecurity?(channel)
        try loop.serve(channel, isEncrypted: options.transportSecurity != nil, application)
    }

    /// Measures the clients' traffic for `duration`. Returns each loop's `limit` busiest, and its number of connections.
    public func sampleClients(_ id: UInt64, for duration: Duration, limit: Int) -> EventLoopFuture<
        [(rows: [ClientRow], count: Int)]
    > {
        let samples: [EventLoopFuture<(rows: [ClientRow], count: Int)>] = loops.values.map(\.bound).map { bound in
            bound.eventLoop.execute { bound.value.loop.clients.beginSample(id) }
            return bound.eventLoop.scheduleTask(in: TimeAmount(duration)) {
                (rows: bound.value.loop.clients.endSample(id, limit: limit), count: bound.value.loop.clients.count)
            }.futureResult
        }
        return EventLoopFuture.whenAllSucceed(samples, on: group.any())
    }

    // MARK: Leaving

    /// See ``ServerLoop/awaitOpenRequests(deadline:by:)``.
    public func awaitOpenRequests(deadline: Duration, by rule: @escaping RequestDuration.Rule) -> EventLoopFuture<Void> {
        onEveryLoop { $0.awaitOpenRequests(deadline: deadline, by: rule) }
    }

    /// Tells all clients to go and waits until they have, or `deadline` has passed; then closes what is left. Close the endpoints
    /// first, so that no new connections come. See ``ServerLoop/drain(deadline:by:)``.
    public func drain(deadline: Duration, by rule: RequestDuration.Rule? = nil) -> EventLoopFuture<Void> {
        onEveryLoop { $0.drain(deadline: deadline, by: rule) }
    }

    private func onEveryLoop(_ body: @escaping @Sendable (ServerLoop) -> EventLoopFuture<Void>) -> EventLoopFuture<Void> {
        let results = order.map { eventLoop in
            eventLoop.flatSubmit { [self] in
                loops[ObjectIdentifier(eventLoop)].map { body($0.bound.value.loop) } ?? eventLoop.makeSucceededVoidFuture()
            }
        }
        return EventLoopFuture.andAllComplete(results, on: group.any())
    }
}

/// One listener of a server.
public final class ServerEndpoint: Sendable {
    /// The address that was bound; the port is the real one if 0 was asked for. nil for a unix socket.
    public let address: SocketAddress?
    private let stop: @Sendable () -> EventLoopFuture<Void>

    init(address: SocketAddress?, stop: @escaping @Sendable () -> EventLoopFuture<Void>) {
        self.address = address
        self.stop = stop
    }

    public var port: Int? { address?.port }

    /// Accepts no more connections. Those there are go on.
    public func close() -> EventLoopFuture<Void> { stop() }
}
