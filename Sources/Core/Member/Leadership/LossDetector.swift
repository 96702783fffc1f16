import Host
import Raft

/// Finds that a leader's links lose packets and a follower's do not. Most probes of such a link are quick, so ``SlowLeaderDetector`` misses it.
///
/// It counts the leader's late probes for as long as a follower has none. Both send as many, so with equal loss on all links each late
/// probe is the leader's by a chance of about one half, and ``requiredCount`` in a row by one in a million.
struct LossDetector {
    /// The leader's late probes since a follower last had one.
    private struct Run {
        let began: Instant
        var count: Int = 0
        var links: Set<MemberID> = []

        func isConclusive(_ now: Instant) -> Bool {
            count >= LossDetector.requiredCount && now - began >= SlowLeaderDetector.requiredDuration
        }
    }

    private static let requiredCount: Int = 20

    /// For the links of each follower to the other followers, and for all its links.
    private var betweenFollowers: [MemberID: Run] = [:]
    private var toAllVoters: [MemberID: Run] = [:]
    private var last: (time: Instant, roundTrip: Instant.Span)?

    /// Whether more probes may still lead to evidence.
    func isSuspicious(within span: Instant.Span, now: Instant) -> Bool {
        last.map { now - $0.time < span } == true && betweenFollowers.values.contains { $0.count > 0 }
    }

    /// - Parameters:
    ///   - late: the round trips of the leader's late probes since the last call.
    ///   - reached: the followers that the leader has not lost.
    ///   - voters: how many there are, with the leader.
    mutating func record(late: [MemberID: Instant.Span], reached: [LinkReview.Follower], voters: Int, now: Instant)
        -> SlowLeaderDetector.Evidence?
    {
        if let roundTrip = late.values.max() { last = (now, roundTrip) }
        var roundTrips: [MemberID: Instant.Span] = [:]
        for follower in reached {
            guard let links = follower.report.links else { continue }
            let isPrompt: Bool = links.isPromptToFollowers && links.reachedFollowers >= reached.count - 1
            let isPromptToAll: Bool = isPrompt && links.isPromptToLeader && links.reachesLeader && late[follower.id] == nil
            betweenFollowers[follower.id] = isPrompt ? Self.extend(betweenFollowers[follower.id], by: late, now: now) : nil
            toAllVoters[follower.id] = isPromptToAll ? Self.extend(toAllVoters[follower.id], by: late, now: now) : nil
            roundTrips[follower.id] = links.farthestRoundTrip
        }
        var runs: [MemberID: Run] = toAllVoters.filter { $0.value.isConclusive(now) }
        if runs.isEmpty {
            // Where each of the leader's links is lossy, a quorum without it has to be free of loss.
            runs = betweenFollowers.filter { $0.value.isConclusive(now) && $0.value.links.count >= reached.count }
            guard runs.count > voters / 2 else { return nil }
        }
        guard let wait = last?.roundTrip, let began = runs.values.map(\.began).max() else { return nil }
        // A follower that was always distant has no late probes, but would be no better.
        let latencies: [MemberID: Instant.Span] = roundTrips.filter { runs[$0.key] != nil && $0.value < wait }
        guard !latencies.isEmpty else { return nil }
        return SlowLeaderDetector.Evidence(cause: .slowLink, wait: wait, latencies: latencies, slowFor: now - began, needed: 1)
    }

    private static func extend(_ run: Run?, by late: [MemberID: Instant.Span], now: Instant) -> Run {
        var run: Run = run ?? Run(began: now)
        run.count += late.count
        run.links.formUnion(late.keys)
        return run
    }
}
