import Host
import Raft
import Records

/// What has last arrived from a leader. It is noted before the member takes the message, and so also during a stall.
public struct LeaderContact: Sendable {
    private var time: Instant?
    private var term: Term = 0
    private var commit: LogIndex = 0
    /// One entry at a time is timed, from its arrival until the leader reports that it is committed.
    private var awaited: (index: LogIndex, since: Instant)?
    private var lastCommit: (began: Instant, ended: Instant)?

    public init() {}

    /// - Parameter message: an append or a heartbeat.
    public mutating func record(_ message: Message, now: Instant) {
        if message.term != term { awaited = nil }
        (time, term, commit) = (now, message.term, max(commit, message.commit))
        if let timed = awaited, timed.index <= commit {
            lastCommit = (began: timed.since, ended: now)
            awaited = nil
        }
        if awaited == nil, let index = message.entries.last?.index, index > commit { awaited = (index, now) }
    }

    /// How long the others have needed for a commit since `start`, as far as that is known.
    private func commitTime(since start: Instant, now: Instant) -> Instant.Span {
        let waiting: Instant.Span = awaited.map { now - $0.since } ?? .seconds(0)
        guard let last = lastCommit, last.ended >= start else { return waiting }
        // A member that acknowledges nothing soon gets no more appends, and so may never hear of the last commit.
        return last.began >= start ? last.ended - last.began : max(last.ended - last.began, waiting)
    }

    /// Whether the others have a leader and a quorum while this member stalls. Members that share a disk stall together and stay
    /// connected, so the leader must also have been elected, have committed, or have passed its quorum check without this member.
    /// In the last two cases, its commits must be much shorter than the stall.
    ///
    /// - Parameter isComputing: the stall is a large request, which every member has to apply.
    public func othersCanServe(
        _ status: MemberStatus, stall: Instant.Span, isComputing: Bool = false, electionTimeout: Instant.Span, now: Instant,
        isConnected: (MemberID) -> Bool
    ) -> Bool {
        guard let silence = time.map({ (now - $0).nanoseconds }), silence < electionTimeout.nanoseconds / 2 else { return false }
        guard !isComputing else { return false }
        let stallStart: Instant = now + Instant.Span(nanoseconds: -stall.nanoseconds)
        let isFast: Bool =
            commitTime(since: stallStart, now: now).nanoseconds <= stall.nanoseconds / SlowLeaderDetector.speedFactor
        // A leader without a quorum steps down within two election timeouts.
        let hasPassedCheck: Bool = stall.nanoseconds - silence > electionTimeout.nanoseconds * 9 / 4
        guard term > status.term || isFast && (commit > status.lastIndex || hasPassedCheck) else { return false }
        let voters: [MemberID] = status.membership.members.filter { !$0.isLearner }.map(\.id)
        return voters.count { $0 != status.memberID && isConnected($0) } > voters.count / 2
    }
}
