import HTTP
import Host
import NIOCore
import Raft
import Telemetry

/// The transport's event loop: who the peers are, one timer for all of them, and the way of messages to the member.
final class TransportLoop {
    /// Shorter than streams' timeouts, so that a kept connection is used again before it is closed.
    private static let probeInterval = TimeAmount.seconds(4)

    let shared: TransportShared
    private var peers: [MemberID: PeerShell] = [:]
    /// Sorted, so that what happens does not depend on a hash seed.
    private var order: [MemberID] = []
    private var roster: PeerRoster
    private var timer: (at: Instant, call: DelayedCall)?
    private var notices = CommitNotices()
    private var noticeTimer: DelayedCall?
    private var probing: RepeatedTask?
    private(set) var isStopped = false
    /// False until the member has read its membership, or has received it after joining.
    private(set) var knowsMembers = false
    private var receivers: [ObjectIdentifier: SnapshotReceiver] = [:]

    init(_ shared: TransportShared) {
        self.shared = shared
        roster = PeerRoster(localID: shared.settings.localID)
    }

    func start() {
        let bound = NIOLoopBound(self, eventLoop: shared.eventLoop)
        probing = shared.eventLoop.scheduleRepeatedTask(initialDelay: .zero, delay: Self.probeInterval) { _ in
            bound.value.probe()
        }
    }

    func stop() {
        distribute(notices.release())
        isStopped = true
        probing?.cancel()
        timer?.call.cancel()
        for id in order { peers[id]?.stop() }
        peers = [:]
        order = []
        for receiver in receivers.values { receiver.cancel() }
        receivers = [:]
    }

    // MARK: Who the peers are

    func update(members: [PeerMember], removed: Set<MemberID>) {
        guard !isStopped else { return }
        knowsMembers = true
        for change in roster.update(members: members, removed: removed) { apply(change) }
    }

    func addRemote(_ member: PeerMember) {
        guard !isStopped, let change = roster.addRemote(member) else { return }
        apply(change)
        shared.sink.met(stranger: member)
    }

    private func apply(_ change: PeerRoster.Change) {
        switch change {
        case .add(let id, let urls, let isMember): add(id, urls, isMember: isMember)
        case .update(let id, let urls): peers[id]?.update(urls: urls)
        case .drop(let id): drop(id)
        }
    }

    private func add(_ id: MemberID, _ urls: [PeerURL], isMember: Bool) {
        let shell = PeerShell(id, urls: urls, isMember: isMember, transport: self)
        peers[id] = shell
        order.insert(id, at: order.firstIndex { $0 > id } ?? order.count)
        shared.log.info(
            isMember ? "added remote peer" : "added new remote peer",
            [
                "local-member-id": .id(shared.settings.localID), "remote-peer-id": .id(id),
                "remote-peer-urls": .strings(urls.map(\.description)),
            ])
        shell.start()
    }

    private func drop(_ id: MemberID) {
        // The last notice may be that of its removal.
        distribute(notices.release())
        notices.forget(id)
        guard let shell = peers.removeValue(forKey: id) else { return }
        order.removeAll { $0 == id }
        shell.stop()
        shared.log.info(
            "removed remote peer", ["local-member-id": .id(shared.settings.localID), "removed-remote-peer-id": .id(id)])
    }

    func isRemoved(_ id: MemberID) -> Bool { roster.status(of: id) == .removed }
    func isKnown(_ id: MemberID) -> Bool { roster.status(of: id) != .unknown }
    func member(_ id: MemberID) -> PeerShell? { peers[id].flatMap { $0.isMember ? $0 : nil } }

    // MARK: Out

    func send(_ messages: [Message]) {
        guard !isStopped else { return }
        distribute(notices.pass(messages, now: shared.now))
        guard let due = notices.due, noticeTimer == nil else { return }
        noticeTimer = DelayedCall(shared.eventLoop, .nanoseconds(max(0, (due - shared.now).nanoseconds))) { [self] in
            distribute(notices.release())
        }
    }

    private func distribute(_ messages: [Message]) {
        if notices.due == nil { noticeTimer.take()?.cancel() }
        var touched: [PeerShell] = []
        for message in messages {
            guard let shell = peers[message.to] else { continue }
            if shell.outbox.isEmpty { touched.append(shell) }
            shell.outbox.append(message)
        }
        // A follower answers its clients after its own sync, so it should not be the last to begin it.
        if touched.count > 1, let waiting = touched.firstIndex(where: { notices.hasClients($0.id, now: shared.now) }) {
            touched.swapAt(0, waiting)
        }
        for shell in touched { shell.sendOutbox() }
    }

    func sendSnapshot(_ message: Message, _ database: any SnapshotDatabase) {
        guard !isStopped, let shell = member(message.to) else {
            return shared.sink.snapshotSent(to: message.to, succeeded: false)
        }
        shell.sendSnapshot(message, database)
    }

    // MARK: In

    /// Hands messages of one peer to the member.
    func deliver(_ messages: [Message], from shell: PeerShell) {
        let wanted = roster.accepted(messages)
        notices.received(wanted, from: shell.id, now: shared.now)
        let taken = wanted.isEmpty ? 0 : shared.sink.received(wanted)
        if taken < messages.count { shell.metrics.receiveFailures.increment(by: UInt64(messages.count - taken)) }
    }

    func keep(_ receiver: SnapshotReceiver) { receivers[ObjectIdentifier(receiver)] = receiver }
    func forget(_ receiver: SnapshotReceiver) { receivers[ObjectIdentifier(receiver)] = nil }
    var snapshotsArriving: Int { receivers.count }

    // MARK: Time

    /// Looks again when the first of the peers has something to do.
    func rearm() {
        guard !isStopped else { return }
        guard let wake = peers.values.reduce(nil, { earlier($0, $1.nextWake) }) else {
            timer?.call.cancel()
            timer = nil
            return
        }
        if let timer, timer.at <= wake { return }
        timer?.call.cancel()
        let delay = max(0, (wake - shared.now).nanoseconds)
        timer = (wake, DelayedCall(shared.eventLoop, .nanoseconds(delay)) { [weak self] in self?.expired() })
    }

    private func expired() {
        timer = nil
        for id in order { peers[id]?.advance() }
        rearm()
    }

    private func probe() {
        for id in order { member(id)?.probe() }
    }
}
