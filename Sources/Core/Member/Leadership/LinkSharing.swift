import Host
import Raft

/// Lets a leader's stream to its quorum run empty after each batch, while another follower falls behind on the link that the entries fill.
///
/// Under BBR, a connection that always has data keeps whatever share of a link it has gained. The quorum needs only that connection, so
/// the other follower would fall ever further behind, and its clients with it. The leader never waits for that follower, so one that is
/// slow for its own reasons costs each batch only a round trip.
struct LinkSharing {
    private struct Batch {
        let lastIndex: LogIndex
        let overdueAt: Instant
    }

    private static let toleratedLag: Instant.Span = .milliseconds(500)
    /// Heartbeats wait behind the entries, so a follower that is behind responds only once for each append.
    private static let longestSilence: Instant.Span = .seconds(5)
    /// A follower with less in flight is not waiting for bandwidth.
    private static let leastBacklogBytes: Int = 64 << 10
    /// A batch fills the link if its commit takes this long, and ``slowFactor`` times as long as round trip and sync explain.
    private static let leastLatency: Instant.Span = .milliseconds(20)
    private static let slowFactor: Int64 = 4

    /// To the nearest quorum; nil unless a follower is behind.
    private var roundTrip: Instant.Span?
    private var watched: Batch?
    private var lastIndex: LogIndex = 0
    /// Only a follower's response or a review ends this.
    private(set) var isDraining: Bool = false

    mutating func review(_ followers: [LinkReview.Follower], now: Instant) {
        guard followers.contains(where: { Self.isBehind($0, now: now) }) else {
            self = LinkSharing()
            return
        }
        roundTrip = SurveyTimes.quorumTime(followers.map { $0.link.shortest ?? LinkTimes.failure })
    }

    /// The leader has synced its log up to `index`.
    mutating func synced(through index: LogIndex, duration: Instant.Span, now: Instant) {
        guard let roundTrip else { return }
        lastIndex = index
        let usual = Instant.Span(nanoseconds: Self.slowFactor * (roundTrip.nanoseconds + duration.nanoseconds))
        watched = watched ?? Batch(lastIndex: index, overdueAt: now + max(usual, Self.leastLatency))
    }

    /// Whether new entries wait until all earlier ones are committed.
    mutating func holdsEntries(commit: LogIndex, now: Instant) -> Bool {
        guard let batch = watched else { return false }
        if now >= batch.overdueAt { isDraining = true }
        if commit >= (isDraining ? lastIndex : batch.lastIndex) {
            watched = nil
            isDraining = false
        }
        return isDraining
    }

    private static func isBehind(_ follower: LinkReview.Follower, now: Instant) -> Bool {
        let contact: FollowerContact = follower.contact
        guard contact.unacknowledgedBytes >= leastBacklogBytes, let respondedAt = contact.respondedAt else { return false }
        // A follower's measured lag is up to twice its distance.
        let limit = Instant.Span(nanoseconds: toleratedLag.nanoseconds + 2 * (follower.link.shortest?.nanoseconds ?? 0))
        return now - respondedAt < longestSilence && contact.caughtUpAt.map { now - $0 >= limit } ?? true
    }
}
