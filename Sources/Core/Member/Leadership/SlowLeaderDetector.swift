import Host
import Raft

/// The one rule by which a leader gives way: clients wait for it much longer than they would for another member, and they keep doing so.
///
/// Its input is comparisons of the same work at the same time, so a trouble that all members share is no evidence. For the WAL, the leader
/// sends each batch to its followers and then syncs it. For the network, all voters probe each other (``LinkReview``).
public struct SlowLeaderDetector: Sendable {
    struct Comparison: Equatable, Sendable {
        var cause: TransferReason = .slowWAL
        /// The stretch of time that it stands for.
        let began: Instant
        let duration: Instant.Span
        /// The leader's wait, and the same for the followers that it is known of.
        let wait: Instant.Span
        let followerWaits: [MemberID: Instant.Span]
        /// How many followers have to be faster.
        let needed: Int

        var ended: Instant { began + duration }

        var fastFollowers: [MemberID: Instant.Span] {
            followerWaits.filter { $0.value.nanoseconds <= wait.nanoseconds / SlowLeaderDetector.speedFactor }
        }
    }

    /// The figures of an episode that has lasted long enough.
    public struct Evidence: Equatable, Sendable {
        public let cause: TransferReason
        /// The leader's, in the last comparison.
        public let wait: Instant.Span
        /// The fast followers' waits.
        public let latencies: [MemberID: Instant.Span]
        /// How long the leader has been outpaced.
        public let slowFor: Instant.Span
        let needed: Int
    }

    /// Lasts while the leader is outpaced in most comparisons, as on a slow disk, or for much of the time, as on a disk that stalls in bursts.
    private struct Episode {
        let began: Instant
        var lastOutpaced: Instant
        var score: Int = 0
        var outpacedCount: Int = 0
        /// The time in which it was outpaced, less the penalty for time in which the followers were slow too.
        var nanoseconds: Int64 = 0

        func takesMuchTime(until now: Instant) -> Bool {
            now - lastOutpaced <= SlowLeaderDetector.longestLull && SlowLeaderDetector.isLargeShare(nanoseconds, of: now - began)
        }
    }

    /// A shorter wait is never slow.
    static let slowWait: Instant.Span = .milliseconds(100)
    static let requiredDuration: Instant.Span = .seconds(5)
    static let speedFactor: Int64 = 4
    /// An outpaced comparison adds one to the score, and any other subtracts `penalty`. The cap lets a few normal ones end a long run.
    private static let requiredScore: Int = 4
    private static let highestScore: Int = 8
    private static let penalty: Int = 2
    private static let largeSharePercent: Int64 = 25
    /// Bursts that are further apart do not add up.
    private static let longestLull: Instant.Span = .seconds(2)
    /// An episode ends after this long without an outpaced comparison.
    private static let longestGap: Instant.Span = .seconds(60)

    /// One outpaced wait that is longer than this is evidence enough.
    private let electionTimeout: Instant.Span
    private var episode: Episode?

    init(electionTimeout: Instant.Span) { self.electionTimeout = electionTimeout }

    var hasEpisode: Bool { episode != nil }

    static func isLargeShare(_ nanoseconds: Int64, of whole: Instant.Span) -> Bool {
        nanoseconds >= whole.nanoseconds / 100 * largeSharePercent
    }

    mutating func record(_ comparison: Comparison) -> Evidence? {
        if let episode, comparison.began - episode.lastOutpaced > Self.longestGap { self.episode = nil }
        guard comparison.wait >= Self.slowWait, comparison.fastFollowers.count >= comparison.needed else {
            recordNotOutpaced(comparison)
            return nil
        }
        var current = episode ?? Episode(began: comparison.began, lastOutpaced: comparison.ended)
        current.score = min(current.score + 1, Self.highestScore)
        current.outpacedCount += 1
        current.nanoseconds += comparison.duration.nanoseconds
        current.lastOutpaced = comparison.ended
        episode = current
        let slowFor = comparison.ended - current.began
        let isBursty: Bool = current.outpacedCount >= Self.requiredScore && current.takesMuchTime(until: comparison.ended)
        let hasLasted: Bool = slowFor >= Self.requiredDuration && (current.score >= Self.requiredScore || isBursty)
        guard hasLasted || comparison.wait > electionTimeout else { return nil }
        return Evidence(
            cause: comparison.cause, wait: comparison.wait, latencies: comparison.fastFollowers, slowFor: slowFor,
            needed: comparison.needed)
    }

    private mutating func recordNotOutpaced(_ comparison: Comparison) {
        guard var current = episode.take() else { return }
        current.score = max(0, current.score - Self.penalty)
        if comparison.wait >= Self.slowWait { current.nanoseconds -= Int64(Self.penalty) * comparison.duration.nanoseconds }
        // The share of a young episode is taken at its next burst.
        let isYoung: Bool = comparison.ended - current.began <= Self.longestLull && current.nanoseconds > 0
        if current.score > 0 || isYoung || current.takesMuchTime(until: comparison.ended) { episode = current }
    }

    /// Each term needs its own evidence.
    mutating func reset() { episode = nil }
}
