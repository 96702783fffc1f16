/// The part of a compaction that reads the page file: one chunk of the history, in ascending order of revision.
///
/// It travels with a ``CommitGroup``, so that the thread that commits waits for the disk and the member thread does not.
struct CompactionScan: Sendable {
    /// How far the scan of one compaction has got.
    struct Position: Sendable {
        /// The revision that is compacted to.
        let revision: Int64
        var next: Revision = Revision(main: 0)
        var hash: KeyValueHasher
        var isAtEnd: Bool = false
    }

    /// A change that no reader can reach any more.
    struct Obsolete: Sendable {
        let revision: Revision
        let isTombstone: Bool
    }

    /// The result of one scan.
    struct Chunk: Sendable {
        var position: Position
        var obsolete: [Obsolete] = []
        /// The keys to trim in the index, as ranges of ``keyBytes``. One trim drops all of a key's obsolete revisions, so a key is
        /// listed only at the revision that it keeps, and at its deletions.
        var keysToTrim: [Range<Int>] = []
        var keyBytes: [UInt8] = []
    }

    let view: ReadView
    let position: Position
    let budget: CompactionBudget

    func run() throws(StoreError) -> Chunk {
        var chunk = Chunk(position: position)
        var reader = try view.reader()
        var failure: StoreError?
        var (read, deleted) = (0, 0)
        let index = view.index
        chunk.position.isAtEnd = true
        try reader.forEachChange(from: position.next, through: position.revision, prefetches: true) {
            revision, tombstone, stored in
            guard chunk.obsolete.count < budget.revisions, read < budget.readBytes, deleted < budget.deletedBytes else {
                chunk.position.next = revision
                chunk.position.isAtEnd = false
                return false
            }
            let cost = max(stored.count, CompactionBudget.smallestCost)
            read += cost
            guard let key = try? StoredKeyValue.key(of: stored) else {
                failure = .corrupt("the key-value at revision \(revision.main).\(revision.sub) cannot be decoded")
                return false
            }
            let isKept = index.keeper(key, at: position.revision)?.revision == revision
            chunk.position.hash.update(revision, tombstone: tombstone, stored: stored, isKept: isKept)
            if !isKept {
                deleted += cost
                chunk.obsolete.append(Obsolete(revision: revision, isTombstone: tombstone))
            }
            if isKept ? index.hasRevisions(key, beforeKeeperAt: position.revision) : tombstone {
                let start = chunk.keyBytes.count
                chunk.keyBytes.append(contentsOf: key)
                chunk.keysToTrim.append(start..<chunk.keyBytes.count)
            }
            return true
        }
        if let failure { throw failure }
        return chunk
    }
}
