import Host
import Raft

/// A leader's comparison of its links with its followers'. At a sign of trouble it starts a survey, in which all voters probe each other,
/// and passes the results to a ``SlowLeaderDetector`` and a ``LossDetector``.
struct LinkReview {
    /// A follower that votes.
    struct Follower {
        let id: MemberID
        let contact: FollowerContact
        let link: LinkTimes
        let report: FollowerReport
    }

    private struct Progress {
        var match: LogIndex = 0
        /// The first review that found it lacking entries at this `match`.
        var waitingSince: Instant?
        var heardAt: Instant
        /// Since when its probes have succeeded, but slowly.
        var slowSince: Instant?
        var failingSince: Instant?
        var lateProbeAt: Instant?
    }

    private enum Sign: Hashable {
        case late(MemberID)
        case stuck(MemberID)
    }

    /// After a survey without a result. A new sign ends it, so that a dead follower hides no other trouble.
    private static let rest: Instant.Span = .seconds(10)

    private let times: SurveyTimes
    private var detector: SlowLeaderDetector
    private var loss = LossDetector()
    private var load: LoadCheck
    private var lastReview: Instant?
    private var progress: [MemberID: Progress] = [:]
    private var survey: (began: Instant, signs: Set<Sign>)?
    /// The last comparison has found a slow round trip.
    private var isSlow: Bool = false
    private var resting: (end: Instant, signs: Set<Sign>)?

    init(_ times: SurveyTimes) {
        self.times = times
        detector = SlowLeaderDetector(electionTimeout: times.electionTimeout)
        load = LoadCheck(times)
    }

    var isSurveying: Bool { survey != nil }
    /// While they run, they take the place of the survey's own probes.
    var drainedProbes: DrainedProbes? { load.drainedProbes }

    mutating func advanceDrainedProbes(_ followers: [Follower], isCommitted: Bool, now: Instant) -> Bool {
        load.advanceDrainedProbes(followers, isCommitted: isCommitted, now: now)
    }

    func isDue(_ now: Instant) -> Bool { lastReview.map { now - $0 >= times.interval } ?? true }

    /// - Parameters:
    ///   - learners: they use the leader's link too.
    ///   - mayGiveWay: no pause forbids a transfer.
    mutating func review(
        _ followers: [Follower], learners: [FollowerContact], trafficBytes: UInt64, mayGiveWay: Bool, now: Instant
    )
        -> SlowLeaderDetector.Evidence?
    {
        let previous: Instant = exchange(&lastReview, with: now) ?? now
        noteProgress(followers, now: now)
        let signs: Set<Sign> = signs(followers, now: now)
        updateSurvey(mayGiveWay ? signs : nil, now: now)
        let contacts: [FollowerContact] = followers.map(\.contact) + learners
        let isSound: Bool = !isSurveying && followers.contains { !signs.contains(.late($0.id)) }
        load.record(contacts, trafficBytes: trafficBytes, isSound: isSound, now: now)
        guard isSurveying else { return nil }
        // A snapshot may fill the link for long, and cannot be held back.
        guard !contacts.contains(where: \.awaitsSnapshot) else {
            forgetComparisons()
            return nil
        }
        let lost: [Follower] = lostFollowers(followers, now: now)
        let reached: Int = followers.count - lost.count
        let comparison: SlowLeaderDetector.Comparison? = compareReach(followers, lost: lost, since: previous, now: now)
        if let comparison, !comparison.fastFollowers.isEmpty { return detector.record(comparison) }
        let slowness = compareRoundTrips(followers, reached: reached, since: previous, now: now)
        isSlow = slowness.wait.nanoseconds > 0
        let late: [MemberID: Instant.Span] = noteLateProbes(followers, since: previous, now: now)
        let lossEvidence: SlowLeaderDetector.Evidence? = loss.record(
            late: late, reached: followers.filter { follower in !lost.contains { $0.id == follower.id } },
            voters: followers.count + 1, now: now)
        let probedAt: Instant = followers.compactMap(\.link.lastSentAt).min() ?? now
        let slow: [MemberID] = followers.map(\.id).filter {
            progress[$0]?.lateProbeAt.map { now - $0 < times.steadiness } == true
        }
        return load.confirm(
            detector.record(slowness) ?? lossEvidence, wait: isSlow ? slowness.wait : late.values.max() ?? .seconds(0),
            probedAt: probedAt, slow: slow, contacts, now: now)
    }

    // MARK: signs

    private mutating func noteProgress(_ followers: [Follower], now: Instant) {
        if progress.count > followers.count { progress = [:] }
        for follower in followers {
            let contact: FollowerContact = follower.contact
            var known: Progress = progress[follower.id] ?? Progress(heardAt: now)
            if contact.match > known.match || !contact.lacksEntries { known.waitingSince = nil }
            if contact.lacksEntries { known.waitingSince = known.waitingSince ?? now }
            let isFailing: Bool = times.roundTrip(follower.link, now: now) >= times.electionTimeout
            known.failingSince = isFailing ? known.failingSince ?? now : nil
            known.slowSince = isFailing || times.isSound(follower.link, now: now) ? nil : known.slowSince ?? now
            known.match = contact.match
            known.heardAt = max(known.heardAt, contact.respondedAt ?? known.heardAt)
            progress[follower.id] = known
        }
    }

    private func silence(of follower: Follower, now: Instant) -> Instant.Span { now - (progress[follower.id]?.heardAt ?? now) }

    /// How long it has been silent, or has acknowledged nothing of what it lacks.
    private func wait(for follower: Follower, now: Instant) -> Instant.Span {
        max(silence(of: follower, now: now), now - (progress[follower.id]?.waitingSince ?? now))
    }

    private func signs(_ followers: [Follower], now: Instant) -> Set<Sign> {
        var signs: Set<Sign> = []
        for follower in followers {
            let wait: Instant.Span = wait(for: follower, now: now)
            if wait.nanoseconds > times.electionTimeout.nanoseconds / 4 { signs.insert(.stuck(follower.id)) }
            // Under load, acknowledgements keep arriving however late they are.
            let lag: Instant.Span = follower.contact.caughtUpAt.map { now - $0 } ?? .seconds(0)
            let delay: Instant.Span = max(wait, lag, follower.link.routine ?? .seconds(0))
            if delay >= times.interval, SurveyTimes.isDegraded(delay, shortest: follower.link.shortest) {
                signs.insert(.late(follower.id))
            }
        }
        return signs
    }

    /// - Parameter signs: nil while a survey would be of no use.
    private mutating func updateSurvey(_ signs: Set<Sign>?, now: Instant) {
        guard let signs else { return endSurvey() }
        if let current = survey {
            // A new sign needs a whole survey.
            if !signs.isSubset(of: current.signs) { survey = (now, current.signs.union(signs)) }
            // The followers report their worst round trips of a few seconds, which may include an earlier trouble's.
            let shortest: Instant = (survey?.began ?? now) + times.shortestSurvey
            let hasRun: Bool = now >= (isSlow ? shortest + SlowLeaderDetector.requiredDuration : shortest)
            let isPromising: Bool = detector.hasEpisode || loss.isSuspicious(within: times.shortestSurvey, now: now)
            guard hasRun, !isPromising || load.explainsDelay(now) else { return }
            endSurvey()
            resting = (now + Self.rest, signs)
        } else if let rest = resting, now < rest.end, signs.isSubset(of: rest.signs) {
            resting = (rest.end, signs)
        } else if !signs.isEmpty {
            survey = (now, signs)
        }
    }

    private mutating func endSurvey() {
        survey = nil
        forgetComparisons()
    }

    private mutating func forgetComparisons() {
        detector.reset()
        loss = LossDetector()
        load.reset()
    }

    // MARK: comparisons

    /// Returns the round trips that suggest loss. A link that is slow all the time is left to ``compareRoundTrips(_:reached:since:now:)``.
    private mutating func noteLateProbes(_ followers: [Follower], since: Instant, now: Instant) -> [MemberID: Instant.Span] {
        var late: [MemberID: Instant.Span] = [:]
        for follower in followers {
            guard let roundTrip = SurveyTimes.lateProbe(follower.link, after: since) else { continue }
            progress[follower.id]?.lateProbeAt = now
            if !isSteadilySlow(follower, now: now) { late[follower.id] = roundTrip }
        }
        return late
    }

    private func isSteadilySlow(_ follower: Follower, now: Instant) -> Bool {
        progress[follower.id]?.slowSince.map { now - $0 >= times.steadiness } ?? false
    }

    /// Raft makes no progress with them, and the network is to blame: a follower whose disk hangs still answers probes.
    private func lostFollowers(_ followers: [Follower], now: Instant) -> [Follower] {
        // A large entry on a slow link may crowd out heartbeats and probes, but it makes progress.
        guard !followers.contains(where: \.report.isReceiving) else { return [] }
        let failing: [Follower] = followers.filter { progress[$0.id]?.failingSince != nil }
        guard failing.contains(where: { wait(for: $0, now: now) >= times.steadiness }) else { return [] }
        // One that has been sent only small entries so far would fail at the first large one.
        return failing.filter { follower in
            let failingFor: Instant.Span = now - (progress[follower.id]?.failingSince ?? now)
            return max(wait(for: follower, now: now), failingFor) >= times.electionTimeout
        }
    }

    private func compareReach(_ followers: [Follower], lost: [Follower], since: Instant, now: Instant)
        -> SlowLeaderDetector.Comparison?
    {
        guard let wait = lost.map({ wait(for: $0, now: now) }).max() else { return nil }
        let reached: Int = followers.count - lost.count
        let neededFollowers: Int = (followers.count + 1) / 2
        let canReplicate: Bool = reached >= neededFollowers
        let waits = roundTrips(\.quorumRoundTrip, of: followers) { follower, links in
            // A leader that cannot replicate has the longest log, and will not vote for its successor.
            guard canReplicate else { return links.reachedFollowers >= neededFollowers }
            let isReached: Bool = !lost.contains { $0.id == follower.id }
            return isReached && links.reachedVoters > reached
        }
        return SlowLeaderDetector.Comparison(
            cause: canReplicate ? .unreachableFollower : .cannotReplicate, began: since, duration: now - since, wait: wait,
            followerWaits: waits, needed: 1)
    }

    /// The leader's wait is its round trip to the nearest quorum, or else to a single follower whose link is slow all the time.
    private func compareRoundTrips(_ followers: [Follower], reached: Int, since: Instant, now: Instant)
        -> SlowLeaderDetector.Comparison
    {
        var wait: Instant.Span = SurveyTimes.quorumTime(followers.map { times.roundTrip($0.link, now: now) })
        var waits: [MemberID: Instant.Span] = roundTrips(\.quorumRoundTrip, of: followers) { $1.reachedFollowers >= reached - 1 }
        if !SurveyTimes.isDegraded(wait, toQuorumOf: followers.map(\.link)) {
            let slow: [Follower] = followers.filter { isSteadilySlow($0, now: now) }
            waits = roundTrips(\.farthestRoundTrip, of: followers) { $1.reachedVoters > followers.count - slow.count }
            wait = waits.isEmpty ? .seconds(0) : slow.map { times.roundTrip($0.link, now: now) }.min() ?? .seconds(0)
        }
        // One lost probe is no evidence by itself.
        return SlowLeaderDetector.Comparison(
            cause: .slowLink, began: since, duration: now - since, wait: min(wait, times.electionTimeout), followerWaits: waits,
            needed: 1)
    }

    private func roundTrips(
        _ time: KeyPath<FollowerReport.Links, Instant.Span>, of followers: [Follower],
        where isCandidate: (Follower, FollowerReport.Links) -> Bool
    )
        -> [MemberID: Instant.Span]
    {
        var times: [MemberID: Instant.Span] = [:]
        for follower in followers {
            if let links = follower.report.links, isCandidate(follower, links) { times[follower.id] = links[keyPath: time] }
        }
        return times
    }
}
