import EtcdAPI
import Host
import Raft

/// When this member last learnt of a new leader.
struct LeaderChanges {
    private var leader: MemberID = 0
    private(set) var newest: Instant?

    /// Whether `leader` is another one than was known last. That there is none for a while is no change.
    mutating func saw(_ leader: MemberID, now: Instant) -> Bool {
        guard leader != 0, leader != self.leader else { return false }
        self.leader = leader
        newest = now
        return true
    }
}

extension Member {
    func leadershipChanged(_ change: LeadershipChange, now: Instant) {
        output.events.append(.leadership(change))
        heartbeats.reset()
        queued.window.forgetBatches(sentBy: now)
        if leaderChanges.saw(change.leader, now: now) { reads.askAgain(now) }
        if change.leader != 0 { ownProposals.forgetPublication() }
        implementations.forget()
        permits.leadershipChanged(isLeader: change.role == .leader, now: now)
        placement.leadershipChanged()
        slowLeader.leadershipChanged()
        if change.role == .leader {
            implementations.askAll(at: now)
        } else {
            machine.leases.demote()
            if change.stepDownReason != nil { ownProposals.steppedDown() }
        }
    }

    /// Why a request of this deadline was not answered in time, as etcd tells it.
    func timeoutError(_ deadline: Instant) -> EtcdError {
        guard let elected = leaderChanges.newest else { return .timeout }
        let began = deadline + Instant.Span(nanoseconds: -settings.requestTimeout.nanoseconds)
        let lost = elected + Instant.Span(nanoseconds: -2 * settings.electionTimeout.nanoseconds)
        return began > lost && began < elected ? .timeoutDueToLeaderFail : .timeout
    }
}
