/// One chunk of a compaction: it searches for obsolete revisions, and chooses those that this commit deletes.
///
/// It travels with a ``CommitGroup``, so that the thread that commits waits for the disk and the member thread does not.
struct CompactionScan: Sendable {
    enum Search: Sendable {
        case notStarted
        /// Reads every change, in ascending order, for the hash.
        case history(next: Revision)
        case index(ObsoleteSearch)
        case finished
    }

    /// How far one compaction has got.
    struct Position: Sendable {
        /// The revision that is compacted to.
        let revision: Int64
        /// nil if the index is searched.
        var hash: KeyValueHasher?
        var search: Search = .notStarted
        /// Deleted in ascending order: if a tombstone went before the put that it hides, a crash would bring the key back.
        var pending: SortedRuns<ObsoleteRevision> = SortedRuns()

        var isAtEnd: Bool { if case .finished = search { pending.isEmpty } else { false } }
    }

    /// The result of one scan.
    struct Chunk: Sendable {
        var position: Position
        /// To be deleted by this commit, in ascending order.
        var obsolete: [ObsoleteRevision] = []
        /// The keys to trim in the index, as ranges of ``keyBytes``. One trim drops all of a key's obsolete revisions.
        var keysToTrim: [Range<Int>] = []
        var keyBytes: [UInt8] = []
        var diskReads: Int = 0

        /// Copies the borrowed key.
        fileprivate mutating func trim(_ key: UnsafeRawBufferPointer) {
            keysToTrim.append(keyBytes.count..<keyBytes.count + key.count)
            keyBytes.append(contentsOf: key)
        }
    }

    /// Revisions whose leaves may be read together. One leaf can hold dozens.
    private static let batchSize: Int = 2_048

    let view: ReadView
    let position: Position
    let budget: CompactionBudget

    func run() throws(StoreError) -> Chunk {
        var chunk = Chunk(position: position)
        if case .notStarted = position.search {
            chunk.position.search =
                budget.computesHash
                ? .history(next: Revision(main: 0)) : .index(ObsoleteSearch(to: position.revision, in: view.index))
            if !budget.computesHash { chunk.position.hash = nil }
        }
        switch chunk.position.search {
        case .history(let next) where position.pending.isEmpty: try searchHistory(from: next, &chunk)
        case .index(var search):
            var found: [ObsoleteRevision] = []
            // Finding a revision costs much less than deleting it.
            let limit: Int = max(4 * min(budget.revisions, 1 << 16), budget.leastSearched)
            let isFinished: Bool = search.advance(in: view.index, limit: limit, found: &found) { chunk.trim($0) }
            chunk.position.pending.add(found)
            chunk.position.search = isFinished ? .finished : .index(search)
            // Any further key may hold the lowest revision.
            guard isFinished else { return chunk }
        default: break
        }
        try chooseDeletions(&chunk)
        return chunk
    }

    private func searchHistory(from next: Revision, _ chunk: inout Chunk) throws(StoreError) {
        var reader = try view.reader()
        var failure: StoreError?
        var found: [ObsoleteRevision] = []
        var read: Int = 0
        let index = view.index
        chunk.position.search = .finished
        try reader.forEachChange(from: next, through: position.revision, prefetches: true) { revision, tombstone, stored in
            guard read < budget.readBytes else {
                chunk.position.search = .history(next: revision)
                return false
            }
            read += max(stored.count, CompactionBudget.smallestCost)
            guard let key = try? StoredKeyValue.key(of: stored) else {
                failure = .corrupt("the key-value at revision \(revision.main).\(revision.sub) cannot be decoded")
                return false
            }
            let isKept = index.keeper(key, at: position.revision)?.revision == revision
            chunk.position.hash?.update(revision, tombstone: tombstone, stored: stored, isKept: isKept)
            if !isKept { found.append(ObsoleteRevision(revision, isTombstone: tombstone)) }
            // A key is listed only at the revision that it keeps, and at its deletions.
            if isKept ? index.hasRevisions(key, beforeKeeperAt: position.revision) : tombstone { chunk.trim(key) }
            return true
        }
        if let failure { throw failure }
        chunk.position.pending.add(found)
        chunk.diskReads += reader.diskOperations
    }

    /// Takes pending revisions until the budget is spent, and reads their leaves for the commit.
    private func chooseDeletions(_ chunk: inout Chunk) throws(StoreError) {
        var pages: PageValues = try PageValues(view.pages)
        defer { chunk.diskReads += pages.diskOperations }
        var (deletedBytes, rewrittenLeaves): (Int, Int) = (0, 0)
        var leaf: (id: UInt64, remaining: Int) = (0, 0)
        while chunk.obsolete.count < budget.revisions, deletedBytes < budget.deletedBytes {
            let operations: Int = deletedBytes < budget.requiredBytes ? budget.mostDiskOperations : budget.diskOperations
            guard pages.diskOperations + rewrittenLeaves < operations, let item = chunk.position.pending.next() else { return }
            let entry: PageValues.Entry? = try pages.entry(at: item.revision) {
                [item.revision] + chunk.position.pending.prefix(Self.batchSize - 1).map(\.revision)
            }
            chunk.obsolete.append(item)
            deletedBytes += max(entry?.length ?? 0, CompactionBudget.smallestCost)
            guard let entry else { continue }
            if entry.leaf.id != leaf.id {
                // A leaf that loses all of its entries is only freed.
                if leaf.remaining > 0 { rewrittenLeaves += 1 }
                leaf = (entry.leaf.id, entry.leaf.count)
            }
            leaf.remaining -= 1
        }
    }
}
