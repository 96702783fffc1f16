import Host
import MemberControl
import Raft

/// Gathers what ``MemberAssessment`` needs.
extension Member {
    /// Once a second.
    func reviewHealth(now: Instant) {
        func suspiciousArrival(_ deadline: Instant?) -> Instant? {
            let arrival: Instant? = deadline.map { $0 + Instant.Span(nanoseconds: -settings.requestTimeout.nanoseconds) }
            return arrival.flatMap { now - $0 >= ProgressEvidence.suspiciousWait ? $0 : nil }
        }
        if let arrival = suspiciousArrival(reads.firstDeadline), !reads.isHeld { progress.doubt(since: arrival) }
        let isVouchedFor: Bool = machine.membership.members.count <= 1 || membership.isVouchedFor(term: raft.term, now: now)
        if !isVouchedFor || suspiciousArrival(waiting.nextDeadline) != nil { progress.doubt(since: now) }
        progress.reviewWrites(now: now)
        leadership.unreached.update(confState.voters, own: settings.memberID, peers)
        clocks = ClockComparison(others.filter(peers.isConnected).map { ($0, peers.linkTimes($0).clockOffset) })
    }

    func gatherEvidence(now: Instant) {
        hasNewEvidence = false
        if raft.role == .leader { progress.observe(commit: raft.commit, lastIndex: raft.lastIndex, now: now) }
        guard raft.leader != 0, membership.isPublished, stopPreparation == nil, progress.beginProbe(now: now) else { return }
        reads.add(ProgressEvidence.probeAddress, deadline: now + settings.requestTimeout, returnsData: false)
    }

    /// Without the links between followers. It does not access `leadership`, whose mutating methods can therefore call it.
    func memberStates(now: Instant) -> ClusterHealth? {
        membership.health(raft, machine.membership, machine.alarms, peers, now: now)
    }

    /// nil unless this member leads.
    func clusterHealth(now: Instant) -> ClusterHealth? {
        guard var health = memberStates(now: now) else { return nil }
        if progress.commitsAreStuck(now) { health.markStalled(settings.memberID) }
        // A voter that has just returned reaches the leader a moment before the others.
        let settled: [MemberID] = health.voters.filter { voter in
            voter.state == .healthy && peers.connectedSince?(voter.id).map { now - $0 >= ClusterHealth.settlingTime } == true
        }.map(\.id)
        for follower in settled {
            let unreached: [MemberID] = UnreachedVoters.decode(leadership.reports[follower].unreached, confState.voters)
            for other in unreached where settled.contains(other) { health.addBrokenLink(follower, other) }
        }
        return health
    }
}
