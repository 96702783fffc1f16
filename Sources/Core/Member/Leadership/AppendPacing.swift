import Host
import Raft

/// Decides whether a leader's new entries wait until its previous batch is committed.
///
/// A member handles no message while it syncs. A leader that starts its next sync at once misses the acknowledgements that arrive a moment
/// later, and so delays their commit by a whole sync. Waiting for them keeps all members' syncs aligned, and makes batches larger.
struct AppendPacing {
    /// A batch of this size does not wait, so that leader and followers work in parallel under heavy load.
    private static let fullBatchBytes: Int = 64 << 10
    private static let longestWait: Instant.Span = .milliseconds(20)
    /// After so many waits in a row have expired, the followers are too distant or too slow, and pacing is suspended.
    private static let toleratedExpiries: Int = 3
    private static let suspension: Instant.Span = .milliseconds(200)

    private var awaited: (index: LogIndex, deadline: Instant)?
    private var expiries: Int = 0
    private var suspendedUntil: Instant = Instant(nanoseconds: 0)

    var deadline: Instant? { awaited?.deadline }

    /// The leader has synced its log up to `index`.
    mutating func synced(through index: LogIndex, duration: Instant.Span, now: Instant) {
        // A follower may have to finish one sync before it starts the one for this batch.
        let deadline = min(now + duration + duration, now + Self.longestWait)
        awaited = now >= suspendedUntil ? (index, deadline) : nil
    }

    /// Whether the leader holds back `bytes` of new entries.
    mutating func holds(bytes: Int, commit: LogIndex, now: Instant) -> Bool {
        guard let (index, deadline) = awaited else { return false }
        if commit >= index {
            expiries = 0
        } else if now >= deadline {
            expiries += 1
            if expiries >= Self.toleratedExpiries { suspendedUntil = now + Self.suspension }
        } else if bytes < Self.fullBatchBytes {
            return true
        }
        awaited = nil
        return false
    }
}
