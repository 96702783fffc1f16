import Budget
import Glibc
import NIOCore

/// A connection as its loop sees it.
protocol ServedConnection: FlushableConnection {
    var indexInLoop: Int { get set }
    var openRequests: [OpenRequest] { get }
    /// Take no more requests, finish those there are, then close.
    func drain()
    /// Closes a draining connection whatever is open on it.
    func cutOff()
    func closeNow()
}

extension ServedConnection {
    var openRequests: [OpenRequest] { [] }
    func cutOff() { closeNow() }
}

/// What all connections of one server on one event loop share. Confined to that loop.
public final class ServerLoop {
    public let eventLoop: any EventLoop
    public let configuration: ServerConfiguration
    public let counters: CounterSet<ServerCounter>
    /// Shared by the connections of a client on the same loop, so that one flush serves both.
    public let output: LoopOutput
    /// Without a memory budget, connections are not metered and not listed.
    public let clients: ClientTable = ClientTable()
    let streamPool: HTTP2StreamPool
    private var log: LimitedLog
    private var connections: [any ServedConnection] = []
    private var date = HTTPDate()
    private(set) var isDraining = false
    /// Made with the first connection, unless the budget has no limit.
    private var eviction: EvictionTimer?
    private var whenDrained: EventLoopPromise<Void>?
    private var cutOffTimer: DelayedCall?

    public init(eventLoop: any EventLoop, configuration: ServerConfiguration, counters: CounterSet<ServerCounter>) {
        self.eventLoop = eventLoop
        self.configuration = configuration
        self.counters = counters
        streamPool = HTTP2StreamPool(counters: counters)
        log = LimitedLog(configuration)
        output = LoopOutput(eventLoop: eventLoop)
    }

    /// Monotonic nanoseconds.
    public var now: UInt64 { eventLoop.now.uptimeNanoseconds }

    /// For the `date` field of responses.
    var httpDate: String { date.text(at: time(nil)) }

    public var openConnections: Int { connections.count }

    // MARK: Connections

    /// Serves a channel of this loop: the first bytes that its pipeline passes on tell the protocol.
    public func serve(_ channel: any Channel, isEncrypted: Bool, _ application: ServerApplication) throws {
        eventLoop.assertInEventLoop()
        guard !isDraining else { throw ChannelError.ioOnClosedChannel }
        let connection = ConnectionInfo(
            eventLoop: eventLoop, address: channel.remoteAddress, isEncrypted: isEncrypted, budget: configuration.budget)
        if configuration.budget !== MemoryBudget.unlimited {
            let eviction = eviction ?? EvictionTimer(configuration.budget, eventLoop)
            self.eviction = eviction
            try channel.pipeline.syncOperations.addHandler(ConnectionMeter(connection, eviction.evictor))
            connection.evictor = eviction.evictor
            connection.account.assign(to: connection.tenant)
            clients.add(connection)
            channel.closeFuture.assumeIsolated().whenComplete { [clients] _ in clients.remove(connection) }
        }
        try channel.pipeline.syncOperations.addHandler(
            ProtocolDetector(loop: self, connection: connection, application: application))
        configuration.onAccepted?(connection, channel)
    }

    /// Every HTTP request passes here, so that no listener serves another site's page.
    func route(_ exchange: HTTPExchange, to router: any HTTPRouter) {
        guard let refusal = configuration.browsers?.refusal(of: exchange.request, isEncrypted: exchange.connection.isEncrypted)
        else { return router.respond(to: exchange) }
        report(.info, exchange.connection, refusal)
        exchange.refuse(403, refusal)
    }

    /// The client has proved who it is.
    func identified(_ connection: ConnectionInfo, _ channel: any Channel) {
        configuration.onIdentified?(connection, channel.closeFuture)
        guard connection.evictor != nil, case let name = clients.identify(connection).certificate, !name.isEmpty else { return }
        connection.tenant = name
        connection.account.assign(to: name)
    }

    /// The connection is past the limit, and was refused.
    func refused(_ channel: any Channel) {
        counters.add(.connectionsRefused)
        let connection = ConnectionInfo(eventLoop: eventLoop, address: channel.remoteAddress, isEncrypted: false)
        report(.warning, connection, "connection closed: connection limit reached")
    }

    func add(_ connection: any ServedConnection) {
        counters.add(.connectionsOpen)
        connection.indexInLoop = connections.count
        connections.append(connection)
    }

    func remove(_ connection: any ServedConnection) {
        counters.add(.connectionsOpen, -1)
        let at = connection.indexInLoop
        // Handlers add themselves when they get their context, and remove themselves when they lose it.
        precondition(connections[at] === connection, "a connection was removed that is not open")
        let last = connections.removeLast()
        if last !== connection {
            connections[at] = last
            last.indexInLoop = at
        }
        tellIfDrained()
    }

    // MARK: Shutdown

    private static let requestCheckInterval: Duration = .milliseconds(20)
    private static let cutOffInterval: Duration = .milliseconds(100)

    /// Succeeds when the requests that are open now have ended, except unbounded ones, or at the deadline. The loop serves on meanwhile.
    public func awaitOpenRequests(deadline: Duration, by rule: @escaping RequestDuration.Rule) -> EventLoopFuture<Void> {
        let promise = eventLoop.makePromise(of: Void.self)
        let end = eventLoop.now + TimeAmount(deadline)
        func check(_ awaited: [(connection: any ServedConnection, numbers: Set<Int>)]) {
            let open = awaited.filter { connection, numbers in
                !numbers.isEmpty && connection.openRequests.contains { numbers.contains($0.number) }
            }
            guard !open.isEmpty, eventLoop.now < end else { return promise.succeed() }
            _ = DelayedCall(eventLoop, Self.requestCheckInterval) { check(open) }
        }
        check(connections.map { ($0, Set($0.openRequests.filter { rule($0.target) != .unbounded }.map(\.number))) })
        return promise.futureResult
    }

    /// Closes the connections that waited for no brief response at this check and the one before, so that no client can prolong a drain.
    /// - Parameter idleBefore: the connections that waited for none at the last check.
    private func cutOffLater(idleBefore: Set<ObjectIdentifier>, by rule: @escaping RequestDuration.Rule) {
        guard !connections.isEmpty else { return }
        cutOffTimer = DelayedCall(eventLoop, Self.cutOffInterval) { [self] in
            let idle = connections.filter { !$0.openRequests.contains { $0.awaitsResponse && rule($0.target) == .brief } }
            for connection in idle where idleBefore.contains(ObjectIdentifier(connection)) { connection.cutOff() }
            cutOffLater(idleBefore: Set(idle.map { ObjectIdentifier($0) }), by: rule)
        }
    }

    /// Drains every connection, and takes no new ones. The result comes when all are closed; those left at the deadline are closed then.
    /// - Parameter rule: with one, only connections that wait for a brief response stay open for longer than 0.2 s.
    public func drain(deadline: Duration, by rule: RequestDuration.Rule? = nil) -> EventLoopFuture<Void> {
        let promise = whenDrained ?? eventLoop.makePromise(of: Void.self)
        whenDrained = promise
        isDraining = true
        // Over a copy: draining an idle connection closes and removes it.
        for connection in Array(connections) { connection.drain() }
        tellIfDrained()
        if let rule { cutOffLater(idleBefore: [], by: rule) }
        let closing = DelayedCall(eventLoop, deadline) { self.closeConnections() }
        promise.futureResult.assumeIsolated().whenComplete { _ in closing.cancel() }
        return promise.futureResult
    }

    private func closeConnections() {
        for connection in Array(connections) { connection.cutOff() }
    }

    private func tellIfDrained() {
        guard connections.isEmpty, let promise = whenDrained else { return }
        whenDrained = nil
        cutOffTimer.take()?.cancel()
        streamPool.removeAll()
        eviction.take()?.stop()
        promise.succeed()
    }

    // MARK: Log

    func report(_ level: ServerLogRecord.Level, _ connection: ConnectionInfo, _ message: @autoclosure () -> String) {
        log.write(level, connection.peerDescription, now: now, message)
    }
}

/// Writes to the configured log, so much a second at most.
private struct LimitedLog {
    private let sink: @Sendable (ServerLogRecord) -> Void
    private var allowance: TokenBucket
    private var dropped = 0

    init(_ configuration: ServerConfiguration) {
        sink = configuration.log
        allowance = TokenBucket(burst: configuration.logBurst, perSecond: configuration.logPerSecond)
    }

    mutating func write(
        _ level: ServerLogRecord.Level, _ peer: @autoclosure () -> String, now: UInt64, _ message: () -> String
    ) {
        guard allowance.take(now: now) else {
            dropped += 1
            return
        }
        sink(ServerLogRecord(level: level, peer: peer(), message: message(), dropped: dropped))
        dropped = 0
    }
}
