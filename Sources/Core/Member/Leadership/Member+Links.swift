import Host
import Raft

/// Connects ``LinkReview`` and ``LinkSurvey`` with the transport's probes.
extension Member {
    private var otherVoters: [MemberID] { confState.voters.filter { $0 != settings.memberID } }

    private var votingFollowers: [LinkReview.Follower] {
        otherVoters.compactMap { id in
            guard let contact = raft.contact(with: id) else { return nil }
            return LinkReview.Follower(id: id, contact: contact, link: peers.linkTimes(id), report: leadership.reports[id])
        }
    }

    /// A leader's part. With two voters, no other member could do better.
    func reviewLinks(now: Instant) {
        if leadership.links.drainedProbes != nil,
            leadership.links.advanceDrainedProbes(votingFollowers, isCommitted: raft.commit >= log.lastIndex, now: now)
        {
            probe(otherVoters)
        }
        guard confState.voters.count > 2 else { return leadership.sharing.review([], now: now) }
        guard leadership.links.isDue(now) else { return }
        let followers: [LinkReview.Follower] = votingFollowers
        leadership.sharing.review(followers, now: now)
        let mayGiveWay: Bool = leadership.mayGiveWay(now)
        let evidence: SlowLeaderDetector.Evidence? = leadership.links.review(
            followers, learners: confState.learners.compactMap(raft.contact), trafficBytes: peers.otherTrafficBytes(),
            mayGiveWay: mayGiveWay, now: now)
        if leadership.isSurveying, leadership.links.drainedProbes == nil { probe(otherVoters) }
        if let evidence { handOver(because: .outperformed(evidence), now: now) }
    }

    /// A follower's part, for each heartbeat.
    func surveyLinks(for heartbeat: Message, now: Instant) {
        if leadership.hasGivenWay, !leadership.isPaused(now), areLinksSound { leadership.hasGivenWay = false }
        guard heartbeat.from == raft.leader, !raft.isLearner else { return }
        leadership.survey.heartbeatArrived(heartbeat, now: now)
        sampleLinksIfDue(now)
    }

    func sampleLinksIfDue(_ now: Instant) {
        guard leadership.survey.takeDueSample(now) else { return }
        let links = Dictionary(otherVoters.map { ($0, peers.linkTimes($0)) }) { first, _ in first }
        leadership.survey.sample(links, leader: raft.leader, now: now)
        probe(otherVoters)
    }

    /// As far as that shows without a survey.
    private var areLinksSound: Bool {
        otherVoters.allSatisfy { id in
            let link: LinkTimes = peers.linkTimes(id)
            return peers.isConnected(id) && !SurveyTimes.isDegraded(link.routine ?? .seconds(0), shortest: link.shortest)
        }
    }

    /// After an election timeout a probe counts as failed, so it is given up soon after.
    private func probe(_ members: [MemberID]) {
        peers.probe(members, Instant.Span(nanoseconds: settings.electionTimeout.nanoseconds / 5 * 6))
    }
}
