import Host

/// What a leader has learnt of a follower from its responses in this term. Consensus does not depend on it.
public struct FollowerContact: Equatable, Sendable {
    /// The time of its last response.
    public var respondedAt: Instant?
    /// It holds every entry that was committed at this time.
    public var caughtUpAt: Instant?
    /// It has announced that it is shutting down.
    public var isStopping: Bool
    public var match: LogIndex = 0
    /// The leader has written entries that it has not acknowledged.
    public var lacksEntries: Bool = false
    public var unacknowledgedBytes: Int = 0
    public var awaitsSnapshot: Bool = false

    public init(respondedAt: Instant? = nil, caughtUpAt: Instant? = nil, isStopping: Bool = false) {
        self.respondedAt = respondedAt
        self.caughtUpAt = caughtUpAt
        self.isStopping = isStopping
    }
}

/// Measures a follower's lag in time. Under load a follower never holds the newest commit index, and no number of entries suits every
/// load, so it is compared with the commit index of an earlier moment.
struct CatchUpTracker: Equatable, Sendable {
    private struct Sample: Equatable, Sendable {
        let commit: LogIndex
        let time: Instant
    }

    /// See ``FollowerContact/caughtUpAt``. With a steady lag it is at most twice that lag in the past.
    private(set) var caughtUpAt: Instant?
    /// The commit index that the follower has to reach next.
    private var target: Sample?

    mutating func observe(match: LogIndex, commit: LogIndex, now: Instant) {
        if match >= commit {
            caughtUpAt = now
            target = nil
            return
        }
        if let target {
            guard match >= target.commit else { return }
            caughtUpAt = target.time
        }
        target = Sample(commit: commit, time: now)
    }
}

/// See ``RaftNode/idleMessages``. They are rarely needed, so they are built only on demand.
public struct IdleMessages: Sendable {
    fileprivate let sender: MemberID
    fileprivate let leader: MemberID
    fileprivate let term: Term
    fileprivate let isStopping: Bool
    fileprivate let members: [MemberID]

    public var messages: [Message] {
        guard sender == leader else {
            let hint: LogIndex = isStopping ? RaftNode.stoppingHint : 0
            return [Message(kind: .heartbeatResponse, to: leader, from: sender, term: term, rejectHint: hint)]
        }
        return members.filter { $0 != sender }.map {
            Message(kind: .heartbeat, to: $0, from: sender, term: term, context: AppliedIndexQuery.request)
        }
    }
}

extension RaftNode {
    /// The `rejectHint` of a stopping member's heartbeat responses. etcd neither sets nor reads that field in this kind of message.
    static let stoppingHint: LogIndex = 1

    /// From now on every heartbeat response reports that this member is shutting down, so later leaders learn it too.
    public mutating func announceStop() { isStopping = true }

    /// Messages that only show that this member still plays its role: a leader's heartbeats, or a follower's response to one. They carry
    /// no commit index and confirm no read, so they may be repeated at any time.
    public var idleMessages: IdleMessages? {
        guard leader != 0, term == writes.durableTerm else { return nil }
        return IdleMessages(sender: id, leader: leader, term: term, isStopping: isStopping, members: peers.members)
    }

    /// nil unless this member leads and `member` belongs to the cluster.
    public func contact(with member: MemberID) -> FollowerContact? {
        guard role == .leader, let position = peers.position(of: member) else { return nil }
        let progress = peers.progress[position]
        var contact = FollowerContact(
            respondedAt: progress.heardAt, caughtUpAt: progress.catchUp.caughtUpAt, isStopping: progress.isStopping)
        contact.match = progress.match
        contact.lacksEntries = progress.match < writes.handedOut
        contact.unacknowledgedBytes = progress.window.bytes
        contact.awaitsSnapshot = progress.state == .snapshot
        return contact
    }
}
