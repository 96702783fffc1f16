import Host
import Raft
import Records

/// What has last arrived from a leader. It is noted before the member takes the message, and so also during a stall.
public struct LeaderContact: Sendable {
    private var time: Instant?
    private var term: Term = 0
    private var commit: LogIndex = 0

    public init() {}

    /// - Parameter message: an append or a heartbeat.
    public mutating func record(_ message: Message, now: Instant) {
        (time, term, commit) = (now, message.term, max(commit, message.commit))
    }

    /// Whether the others have a leader and a quorum while this member stalls. Members that share a disk stall together and stay
    /// connected, so the leader must also have been elected, have committed, or have passed its quorum check without this member.
    ///
    /// - Parameter isComputing: this member's ``BusyHeartbeats`` count towards that check.
    public func othersCanServe(
        _ status: MemberStatus, stall: Instant.Span, isComputing: Bool = false, electionTimeout: Instant.Span, now: Instant,
        isConnected: (MemberID) -> Bool
    ) -> Bool {
        guard let silence = time.map({ (now - $0).nanoseconds }), silence < electionTimeout.nanoseconds / 2 else { return false }
        // A leader without a quorum steps down within two election timeouts.
        let hasPassedCheck: Bool = !isComputing && stall.nanoseconds - silence > electionTimeout.nanoseconds * 9 / 4
        guard term > status.term || commit > status.lastIndex || hasPassedCheck else { return false }
        let voters: [MemberID] = status.membership.members.filter { !$0.isLearner }.map(\.id)
        return voters.count { $0 != status.memberID && isConnected($0) } > voters.count / 2
    }
}
