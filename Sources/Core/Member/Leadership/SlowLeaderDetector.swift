import Host
import Raft

/// Detects that a leader's WAL is so much slower than its followers' that the cluster would be faster under another leader.
///
/// The leader sends each batch to its followers and then syncs it, so all disks write the same entries at the same time. A sync is
/// *outpaced* if it is slow, and enough followers for a quorum without the leader acknowledged the batch in a fraction of its duration.
/// Large batches, a shared disk and a slow network delay the acknowledgements too, so they do not count.
public struct SlowLeaderDetector: Sendable {
    /// One sync of new entries by the leader.
    struct Sync: Equatable, Sendable {
        let began: Instant
        let duration: Instant.Span
        /// The time from `began` to each voting follower's acknowledgement, for those that have arrived.
        let acknowledgedAfter: [MemberID: Instant.Span]
        let quorum: Int

        var ended: Instant { began + duration }

        var fastFollowers: [MemberID: Instant.Span] {
            acknowledgedAfter.filter { $0.value.nanoseconds <= duration.nanoseconds / SlowLeaderDetector.speedFactor }
        }
    }

    /// The figures of an episode that has lasted long enough.
    public struct Evidence: Equatable, Sendable {
        /// Of the leader's last sync.
        public let syncDuration: Instant.Span
        /// The fast followers' times for the same entries, including the network round trip.
        public let latencies: [MemberID: Instant.Span]
        /// How long the leader's syncs have been outpaced.
        public let slowFor: Instant.Span
        let quorum: Int
    }

    /// Consecutive syncs, of which more than two thirds were outpaced.
    private struct Episode {
        let began: Instant
        var score: Int = 0
        var lastOutpaced: Instant
    }

    /// A shorter sync is never slow.
    static let slowSync: Instant.Span = .milliseconds(100)
    private static let speedFactor: Int64 = 4
    private static let requiredDuration: Instant.Span = .seconds(5)
    /// An outpaced sync adds one to the score, and any other subtracts `penalty`. The cap lets a few normal syncs end a long episode.
    private static let requiredScore: Int = 4
    private static let highestScore: Int = 8
    private static let penalty: Int = 2
    /// An episode ends after this long without an outpaced sync.
    private static let longestGap: Instant.Span = .seconds(60)

    /// One outpaced sync that takes longer than this is evidence enough.
    private let electionTimeout: Instant.Span
    private var episode: Episode?

    init(electionTimeout: Instant.Span) { self.electionTimeout = electionTimeout }

    mutating func record(_ sync: Sync) -> Evidence? {
        if let episode, sync.began - episode.lastOutpaced > Self.longestGap { self.episode = nil }
        guard sync.duration >= Self.slowSync, sync.fastFollowers.count >= sync.quorum else {
            episode?.score -= Self.penalty
            if let episode, episode.score <= 0 { self.episode = nil }
            return nil
        }
        var current = episode ?? Episode(began: sync.began, lastOutpaced: sync.ended)
        current.score = min(current.score + 1, Self.highestScore)
        current.lastOutpaced = sync.ended
        episode = current
        let slowFor = sync.ended - current.began
        let hasLasted: Bool = current.score >= Self.requiredScore && slowFor >= Self.requiredDuration
        guard hasLasted || sync.duration > electionTimeout else { return nil }
        return Evidence(syncDuration: sync.duration, latencies: sync.fastFollowers, slowFor: slowFor, quorum: sync.quorum)
    }

    /// Each term needs its own evidence.
    mutating func leadershipChanged() { episode = nil }
}
