import Balancing
import Glibc
import HTTP
import Host
import NIOCore
import Polling

/// All relayed connections of one event loop.
final class RelayLoop: EndpointObserver {
    let polling: PollingEventLoop
    let balancer: LoopBalancer
    /// Where every connection reads into: what is there is passed on or copied before the next read.
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 64 << 10, alignment: 64)
    private let gate: ConnectionGate
    let settings: RelaySettings
    private var connections: [RelayedConnection] = []
    /// Counts half suspicion times, so that relaying a message needs no look at the clock.
    private(set) var tick: UInt32 = 1
    private var isDraining = false
    /// The dialers whose connections wait for a probe to show their cluster.
    var unidentified: [ObjectIdentifier: EndpointDialer] = [:]
    /// The connections that a shutdown waits for, and its promise.
    private var awaited: Set<ObjectIdentifier> = []
    private var whenEnded: EventLoopPromise<Void>?

    var eventLoop: any EventLoop { polling }

    init(_ polling: PollingEventLoop, _ balancer: LoopBalancer, _ gate: ConnectionGate, _ settings: RelaySettings) {
        self.polling = polling
        self.balancer = balancer
        self.gate = gate
        self.settings = settings
    }

    deinit { buffer.deallocate() }

    func start() {
        balancer.observe(self)
        let period = TimeAmount.nanoseconds(Int64(settings.suspicionTime / .nanoseconds(2)))
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        eventLoop.scheduleRepeatedTask(initialDelay: period, delay: period) { _ in bound.value.lookForSilence() }
    }

    /// - Parameter descriptor: a client's socket that has entered the gate.
    func accept(_ descriptor: Int32, from client: SocketAddress?) {
        guard !isDraining else {
            Glibc.close(descriptor)
            return gate.leave()
        }
        if client != nil { Sockets.tuneTCP(descriptor) }
        let connection = RelayedConnection(descriptor, from: client, loop: self)
        connection.index = connections.count
        connections.append(connection)
    }

    func remove(_ connection: RelayedConnection) {
        gate.leave()
        let last = connections.removeLast()
        if last !== connection {
            precondition(connections[connection.index] === connection, "a connection was removed that is not open")
            connections[connection.index] = last
            last.index = connection.index
        }
        if awaited.remove(ObjectIdentifier(connection)) != nil, awaited.isEmpty { whenEnded.take()?.succeed() }
    }

    // MARK: Endpoints

    /// Over a copy each: finishing a connection removes it.
    func endpointLeft(_ id: EndpointID, _ reason: LeaveReason) {
        for connection in Array(connections) { connection.endpointLeft(id, reason) }
    }

    func endpointRemoved(_ id: EndpointID) { endpointLeft(id, .removed) }

    func clusterChanged() { for connection in Array(connections) { connection.clusterChanged() } }

    func endpointWasIdentified(_ id: EndpointID, asOf time: Instant, isAdmitted: Bool) {
        for dialer in Array(unidentified.values) { dialer.identified(id, asOf: time, isAdmitted: isAdmitted) }
    }

    private func lookForSilence() {
        tick &+= 1
        guard tick > 2 else { return }
        let limit = UInt32(clamping: Int64(2 * (settings.lingerTime / settings.suspicionTime)))
        // Over a copy: giving up removes.
        for connection in connections {
            if !connection.tellBytes() { connection.giveUpLingering(after: limit) }
            if let id = connection.takeDebt(before: tick - 2) { balancer.suspect(id) }
        }
    }

    // MARK: Leaving

    /// Succeeds when the connections that are open now have ended, or after `limit`.
    func awaitOpenConnections(within limit: Duration) -> EventLoopFuture<Void> {
        guard !connections.isEmpty else { return eventLoop.makeSucceededVoidFuture() }
        let promise = eventLoop.makePromise(of: Void.self)
        (awaited, whenEnded) = (Set(connections.map { ObjectIdentifier($0) }), promise)
        let timeout = DelayedCall(eventLoop, limit) { self.whenEnded.take()?.succeed() }
        return promise.futureResult.assumeIsolated().map { timeout.cancel() }.nonisolated()
    }

    /// Takes no more connections; the result comes when the last has ended, which those still there do at the deadline.
    func drain(within limit: Duration) -> EventLoopFuture<Void> {
        isDraining = true
        return awaitOpenConnections(within: limit).assumeIsolated().map {
            for connection in Array(self.connections) { connection.finish(.draining) }
        }.nonisolated()
    }
}
