import Host
import Raft

/// Compares a leader that applies entries for long with its followers, which apply the same entries at the same time.
struct ApplyRace {
    private let index: LogIndex
    private let voters: [MemberID]
    private var finished: Set<MemberID> = []
    /// When a quorum without the leader had finished.
    private var quorumFinishedAt: Instant?

    /// - Parameter index: of the last entry that the leader is applying.
    init(through index: LogIndex, voters: [MemberID]) {
        self.index = index
        self.voters = voters
    }

    mutating func record(_ follower: MemberID, applied: LogIndex, now: Instant) {
        guard applied >= index, quorumFinishedAt == nil, voters.contains(follower) else { return }
        finished.insert(follower)
        if finished.count > voters.count / 2 { quorumFinishedAt = now }
    }

    /// Whether the leader has already taken many times as long as that quorum. Twice as long is enough if it is starved, because the
    /// followers' clients wait meanwhile.
    ///
    /// - Parameter cpuTime: that the leader has used since it began.
    func isLost(began: Instant, cpuTime: Instant.Span, now: Instant) -> Bool {
        guard let quorumFinishedAt else { return false }
        let taken: Int64 = (now - began).nanoseconds
        let isStarved: Bool = cpuTime.nanoseconds < taken / SlowLeaderDetector.speedFactor
        return taken / (isStarved ? 2 : SlowLeaderDetector.speedFactor) > (quorumFinishedAt - began).nanoseconds
    }
}
