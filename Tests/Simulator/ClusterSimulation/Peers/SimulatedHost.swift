import Host
import Raft

/// What the operating system does for one process of a member: it keeps the sockets, runs timers, and holds back both while the
/// process is paused. Nothing runs after the process has exited, so the work given to it may refer to the process without owning it.
final class SimulatedHost {
    unowned let cluster: SimulatedCluster
    unowned let member: SimulatedMember
    private var sockets: [SimulatedSocket] = []
    /// Work that became due during a pause, oldest first.
    private var backlog: [() -> Void] = []
    private var hasExited = false

    init(_ cluster: SimulatedCluster, _ member: SimulatedMember) {
        self.cluster = cluster
        self.member = member
    }

    /// The two ends of a connection own each other.
    deinit { for socket in sockets { socket.discard() } }

    /// The member's own clock.
    var now: Instant { member.clock.reading(cluster.now) }

    // MARK: Time

    func whenRunning(_ body: @escaping () -> Void) {
        guard !hasExited else { return }
        guard member.pausedUntil > cluster.now || !backlog.isEmpty else { return body() }
        backlog.append(body)
        if backlog.count == 1 { resume() }
    }

    /// Runs the backlog now, or at the end of the pause.
    func resume() {
        guard member.pausedUntil <= cluster.now else {
            return cluster.schedule(at: member.pausedUntil) { [weak self] in self?.resume() }
        }
        for body in exchange(&backlog, with: []) { body() }
    }

    /// - Parameter time: true time.
    func at(_ time: Instant, _ body: @escaping () -> Void) {
        cluster.schedule(at: time) { [weak self] in self?.whenRunning(body) }
    }

    func after(_ span: Instant.Span, _ body: @escaping () -> Void) { at(cluster.now + span, body) }

    // MARK: Sockets

    func add(_ socket: SimulatedSocket) { sockets.append(socket) }
    func remove(_ socket: SimulatedSocket) { sockets.removeAll { $0 === socket } }

    func resetConnections(to peer: MemberID) {
        for socket in sockets where socket.isOutgoing && socket.isConnected && socket.remote.id == peer { socket.reset() }
    }

    /// The kernel closes the connections of a process that ends, unless the machine has lost power.
    func exit() {
        hasExited = true
        backlog = []
        for socket in exchange(&sockets, with: []) {
            if member.isSilent { socket.discard() } else { socket.close() }
        }
    }
}
