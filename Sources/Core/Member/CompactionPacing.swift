import Host
import MVCC

/// Spreads a compaction over time while clients write. All members compact at once, so no quorum escapes its use of CPU and disk.
struct CompactionPacing {
    /// From the start of one paced chunk to the next, unless a commit is due earlier anyway.
    private static let interval: Instant.Span = .milliseconds(50)
    private static let leastDeletedBytes: Int = 1 << 20

    /// When the compaction may start a commit of its own.
    private(set) var nextChunk: Instant = Instant(nanoseconds: 0)

    /// The budget of a chunk that is committed together with `writtenBytes` of new revisions.
    mutating func beginChunk(of full: CompactionBudget, writtenBytes: Int, isUrgent: Bool, now: Instant) -> CompactionBudget {
        guard writtenBytes > 0, !isUrgent else {
            nextChunk = now
            return full
        }
        nextChunk = now + Self.interval
        // The compaction has to outpace the writes.
        var paced = full
        paced.deletedBytes = min(full.deletedBytes, max(Self.leastDeletedBytes, 2 * writtenBytes))
        paced.readBytes = min(full.readBytes, 4 * paced.deletedBytes)
        return paced
    }
}
