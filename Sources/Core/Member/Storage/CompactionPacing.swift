import MVCC
import PageStore

/// Sizes the chunks of a compaction, so that it outpaces the writes however little the ``BackgroundBudget`` grants.
struct CompactionPacing {
    /// Bounds the duration of a commit, and the memory of its transaction.
    private static let mostDeletedBytes: Int = 32 << 20
    /// Keys trimmed in a turn without writes, which takes well under a millisecond.
    private static let leastTrimmedKeys: Int = 500

    /// Cost of the revisions that were committed without a chunk since the last one.
    private var unmatchedBytes: Int = 0
    private var revisionsAtLastTurn: Int = 0

    /// The budget of a chunk that is committed together with `writtenBytes` of new revisions.
    mutating func beginChunk(of full: CompactionBudget, writtenBytes: Int, diskOperations: Int) -> CompactionBudget {
        let needed = min(2 * (writtenBytes + exchange(&unmatchedBytes, with: 0)), Self.mostDeletedBytes)
        var budget = full
        budget.revisions = max(full.revisions, needed / CompactionBudget.smallestCost)
        budget.deletedBytes = max(full.deletedBytes, needed)
        budget.readBytes = max(min(full.readBytes, diskOperations * DiskOperations.bytesEach), 4 * needed)
        (budget.requiredBytes, budget.diskOperations) = (needed, diskOperations)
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
