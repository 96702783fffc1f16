import Host
import Raft

/// Decides when a leader's WAL is so much slower than its followers' that the cluster would be faster under another leader.
///
/// The leader sends each batch to its followers and then syncs it, so all disks write the same entries at the same time. A sync is
/// *outpaced* if it is slow, and enough followers for a quorum without the leader acknowledged the batch in a fraction of its duration.
/// Large batches, a shared disk and a slow network delay the acknowledgements too, so they do not count.
public struct SlowLeaderDetector: Sendable {
    /// One sync of new entries by the leader.
    public struct Sync: Equatable, Sendable {
        public let began: Instant
        public let duration: Instant.Span
        /// The time from `began` to each voting follower's acknowledgement, for those that have arrived.
        public let acknowledgedAfter: [MemberID: Instant.Span]
        public let quorum: Int

        public init(began: Instant, duration: Instant.Span, acknowledgedAfter: [MemberID: Instant.Span], quorum: Int) {
            self.began = began
            self.duration = duration
            self.acknowledgedAfter = acknowledgedAfter
            self.quorum = quorum
        }

        var ended: Instant { began + duration }

        var fastFollowers: [MemberID: Instant.Span] {
            acknowledgedAfter.filter { $0.value.nanoseconds <= duration.nanoseconds / SlowLeaderDetector.speedFactor }
        }
    }

    /// A decision to transfer leadership, with the figures behind it.
    public struct Handover: Equatable, Sendable {
        public let target: MemberID
        /// Of the leader's last sync.
        public let syncDuration: Instant.Span
        /// The target's time for the same entries, including the network round trip.
        public let targetLatency: Instant.Span
        /// How long the leader's syncs have been outpaced.
        public let slowFor: Instant.Span
    }

    /// Consecutive syncs, of which more than two thirds were outpaced.
    private struct Episode {
        let began: Instant
        var score: Int = 0
        var lastOutpaced: Instant
    }

    /// A shorter sync is never slow.
    public static let slowSync: Instant.Span = .milliseconds(100)
    private static let speedFactor: Int64 = 4
    private static let requiredDuration: Instant.Span = .seconds(5)
    /// An outpaced sync adds one to the score, and any other subtracts `penalty`. The cap lets a few normal syncs end a long episode.
    private static let requiredScore: Int = 4
    private static let highestScore: Int = 8
    private static let penalty: Int = 2
    /// An episode ends after this long without an outpaced sync.
    private static let longestGap: Instant.Span = .seconds(60)
    /// The pause between two handovers doubles, in case it is leadership itself that makes a member's disk slow.
    private static let shortestPause: Instant.Span = .seconds(30)
    private static let longestPause: Instant.Span = .seconds(960)
    /// The pause starts over after this long without a handover.
    private static let pauseLifetime: Instant.Span = .seconds(3600)

    private var episode: Episode?
    /// The last sync, if it was outpaced and completes the evidence.
    private var conclusive: Sync?
    private var lastHandover: (time: Instant, pause: Instant.Span)?

    public init() {}

    public var hasEvidence: Bool { conclusive != nil }

    public mutating func record(_ sync: Sync) {
        conclusive = nil
        if let episode, sync.began - episode.lastOutpaced > Self.longestGap { self.episode = nil }
        guard sync.duration >= Self.slowSync, sync.fastFollowers.count >= sync.quorum else {
            episode?.score -= Self.penalty
            if let episode, episode.score <= 0 { self.episode = nil }
            return
        }
        var current = episode ?? Episode(began: sync.began, lastOutpaced: sync.ended)
        current.score = min(current.score + 1, Self.highestScore)
        current.lastOutpaced = sync.ended
        episode = current
        if current.score >= Self.requiredScore, sync.ended - current.began >= Self.requiredDuration { conclusive = sync }
    }

    /// Each term needs its own evidence. The pause between handovers carries over.
    public mutating func leadershipChanged() {
        episode = nil
        conclusive = nil
    }

    /// The handover to start now, if any. Each sync is considered once.
    ///
    /// - Parameter candidates: the followers that are fit to lead, each with a rank. The lowest rank wins, and then the lowest latency.
    public mutating func handover(among candidates: [MemberID: Int], now: Instant) -> Handover? {
        guard let sync = conclusive, let episode else { return nil }
        conclusive = nil
        if let lastHandover, now - lastHandover.time < lastHandover.pause { return nil }
        let fast = sync.fastFollowers.compactMap { id, latency in candidates[id].map { (rank: $0, latency: latency, id: id) } }
        guard fast.count >= sync.quorum, let best = fast.min(by: <) else { return nil }
        lastHandover = (now, nextPause(now: now))
        return Handover(
            target: best.id, syncDuration: sync.duration, targetLatency: best.latency, slowFor: sync.ended - episode.began)
    }

    private func nextPause(now: Instant) -> Instant.Span {
        guard let lastHandover, now - lastHandover.time < Self.pauseLifetime else { return Self.shortestPause }
        return min(Instant.Span(nanoseconds: 2 * lastHandover.pause.nanoseconds), Self.longestPause)
    }
}
