import Host
import MVCC

/// Sizes the steps of a compaction, so that it outpaces the writes but no more than that while clients write. All members compact at once,
/// so no quorum escapes its use of CPU and disk.
struct CompactionPacing {
    /// From the start of one paced chunk to the next, unless a commit is due earlier anyway.
    private static let interval: Instant.Span = .milliseconds(50)
    private static let leastDeletedBytes: Int = 1 << 20
    /// Bounds the duration of a commit, and the memory of its transaction.
    private static let mostDeletedBytes: Int = 32 << 20
    /// Keys trimmed in a turn without writes, which takes well under a millisecond.
    private static let leastTrimmedKeys: Int = 500

    /// When the compaction may start a commit of its own.
    private(set) var nextChunk: Instant = Instant(nanoseconds: 0)
    /// Cost of the revisions that were committed without a chunk since the last one.
    private var unmatchedBytes: Int = 0
    private var revisionsAtLastTurn: Int = 0

    /// The budget of a chunk that is committed together with `writtenBytes` of new revisions.
    mutating func beginChunk(of full: CompactionBudget, writtenBytes: Int, isUrgent: Bool, now: Instant) -> CompactionBudget {
        let written = writtenBytes + exchange(&unmatchedBytes, with: 0)
        let isPaced = written > 0 && !isUrgent
        nextChunk = isPaced ? now + Self.interval : now
        let needed = min(2 * written, Self.mostDeletedBytes)
        var budget = full
        budget.revisions = max(full.revisions, needed / CompactionBudget.smallestCost)
        budget.deletedBytes = max(isPaced ? Self.leastDeletedBytes : full.deletedBytes, needed)
        budget.readBytes = 4 * budget.deletedBytes
        return budget
    }

    /// A commit starts without a chunk. While a compaction runs, the next chunk makes up for it.
    mutating func skipChunk(writtenBytes: Int, isCompacting: Bool) {
        unmatchedBytes = isCompacting ? min(unmatchedBytes + writtenBytes, Self.mostDeletedBytes) : 0
    }

    /// Whether even the largest chunk would not outpace any more writes than `writtenBytes` since the last commit started.
    func isSaturated(writtenBytes: Int) -> Bool { 2 * (unmatchedBytes + writtenBytes) >= Self.mostDeletedBytes }

    /// How many keys this turn may trim. To be called in every turn, with the store's count of appended revisions.
    mutating func trimLimit(appendedRevisions: Int) -> Int {
        // The count starts again with the store of a leader's snapshot.
        let written = max(0, appendedRevisions - exchange(&revisionsAtLastTurn, with: appendedRevisions))
        return Self.leastTrimmedKeys + 4 * written
    }
}
