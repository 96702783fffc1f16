import Host

/// What a leader has to remember and nobody else.
struct LeaderDuties: Equatable, Sendable {
    var heartbeatDue: Instant
    var quorumCheckDue: Instant
    /// How much longer the followers get for this quorum check, because this member's own syncs were slow.
    var quorumAllowance: Instant.Span = .seconds(0)
    var hasUsedQuorumAllowance: Bool = false
    /// The round of heartbeats that a quorum has to answer after a stall.
    var unconfirmedRound: UInt64?
    /// A change of membership may be in the log up to here; the next one waits until it is applied.
    var pendingChange: LogIndex = 0
    /// Payload bytes after the commit index.
    var uncommittedBytes = 0
    /// Who is to lead next; zero while no transfer is under way (Raft thesis, 3.10).
    var transferTarget: MemberID = 0
    /// When the target has had its chance and proposals are taken again.
    var transferDeadline: Instant
    /// Who confirmed the last read first. Forgotten at every heartbeat, so that all compete again.
    var quickest: [MemberID] = []
    /// When a read that only the quickest are asked about is put to all.
    var fullRoundDue: Instant?

    init(now: Instant = Instant(nanoseconds: 0)) {
        heartbeatDue = now
        quorumCheckDue = now
        transferDeadline = now
    }

    var isTransferring: Bool { transferTarget != 0 }
}
