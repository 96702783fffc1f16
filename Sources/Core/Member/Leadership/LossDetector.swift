import Host
import Raft

/// Finds that a leader's links lose far more packets than those between its followers. Most probes of such a link are quick, so
/// ``SlowLeaderDetector`` misses it.
///
/// Each late probe of the leader adds one to a score, and the followers' late probes count ``penalty`` times as much against it. With equal
/// loss on all links, a run reaches ``requiredScore`` by a chance below one in a million.
struct LossDetector {
    /// Begins with a late probe of the leader's, and lasts while its score is above ``lowestScore``.
    private struct Run {
        let began: Instant
        var score: Double = 0
        /// The leader's late probes to each follower.
        var toFollower: [MemberID: Int] = [:]
        /// Each follower's late probes to the other followers.
        var ofFollower: [MemberID: Int] = [:]

        /// The link between the leader and a follower stays in use whichever of them leads, so it is no reason to choose that follower.
        func favours(_ follower: MemberID) -> Bool {
            let total: Int = toFollower.values.reduce(0, +)
            return total - toFollower[follower, default: 0] - ofFollower[follower, default: 0] > total / 4
        }
    }

    private static let requiredScore: Double = 24
    /// The cap lets a trouble that spreads to the followers' links end a long run soon.
    private static let highestScore: Double = 2 * requiredScore
    /// A survey ends with the run, so a few early late probes of the followers must not end it.
    private static let lowestScore: Double = -requiredScore / 2
    private static let penalty: Double = 3

    private var run: Run?
    private var counters: [MemberID: LateProbeCounter] = [:]
    private var last: (time: Instant, roundTrip: Instant.Span)?

    /// Whether more probes may still lead to evidence.
    func isSuspicious(within span: Instant.Span, now: Instant) -> Bool {
        run != nil && last.map { now - $0.time < span } == true
    }

    /// - Parameters:
    ///   - late: the round trips of the leader's late probes since the last call.
    ///   - reached: the followers that the leader has not lost.
    ///   - voters: how many there are, with the leader.
    mutating func record(late: [MemberID: Instant.Span], reached: [LinkReview.Follower], voters: Int, now: Instant)
        -> SlowLeaderDetector.Evidence?
    {
        if let roundTrip = late.values.max() { last = (now, roundTrip) }
        let reported: [MemberID: Int] = takeReports(of: reached)
        guard reported.count > voters / 2, run != nil || !late.isEmpty else { return nil }
        // The followers together probe more links than the leader.
        let weight: Double = Self.penalty * Double(reached.count) / Double(reported.count * (reached.count - 1))
        var current: Run = run ?? Run(began: now)
        current.score = min(current.score + Double(late.count) - weight * Double(reported.values.reduce(0, +)), Self.highestScore)
        current.toFollower.merge(late.mapValues { _ in 1 }, uniquingKeysWith: +)
        current.ofFollower.merge(reported, uniquingKeysWith: +)
        run = current.score > Self.lowestScore ? current : nil
        let duration: Instant.Span = now - current.began
        guard current.score >= Self.requiredScore, duration >= SlowLeaderDetector.requiredDuration, let wait = last?.roundTrip
        else { return nil }
        var latencies: [MemberID: Instant.Span] = [:]
        for follower in reached where reported[follower.id] != nil && current.favours(follower.id) {
            guard let links = follower.report.links, links.reachedFollowers >= reached.count - 1 else { continue }
            // A follower that was always distant has no late probes, but would be no better.
            if links.farthestRoundTrip < wait { latencies[follower.id] = links.farthestRoundTrip }
        }
        guard !latencies.isEmpty else { return nil }
        return SlowLeaderDetector.Evidence(cause: .slowLink, wait: wait, latencies: latencies, slowFor: duration, needed: 1)
    }

    /// Returns the new late probes of each follower that counts them.
    private mutating func takeReports(of followers: [LinkReview.Follower]) -> [MemberID: Int] {
        var reported: [MemberID: Int] = [:]
        for follower in followers {
            guard let counter = follower.report.links?.lateProbes else { continue }
            reported[follower.id] = counter.increase(since: counters.updateValue(counter, forKey: follower.id) ?? counter)
        }
        return reported
    }
}

/// A follower's count of its late probes to the other followers. It wraps, because a ``FollowerReport`` has only four bits for it.
struct LateProbeCounter: Equatable, Sendable {
    private static let mask: UInt64 = 15
    private static let period: Int = 15

    private var value: Int = 0

    init() {}

    /// Zero comes from a follower that does not count, such as one of release 0.7.0.
    init?(bits: UInt64) {
        guard bits & Self.mask != 0 else { return nil }
        value = Int(bits & Self.mask) - 1
    }

    var bits: UInt64 { UInt64(value + 1) }

    mutating func add(_ count: Int) { value = (value + count) % Self.period }

    func increase(since earlier: LateProbeCounter) -> Int { (value - earlier.value + Self.period) % Self.period }
}
