/// The part of a compaction that reads the page file: one portion of the history, in ascending order of revision.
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
        /// Where its key is in ``Portion/keys``.
        let key: Range<Int>
    }

    /// The result of one scan.
    struct Portion: Sendable {
        var position: Position
        var obsolete: [Obsolete] = []
        var keys: [UInt8] = []
    }

    /// Bytes read for one commit. It bounds the pages that the commit rewrites, which a WAL sync may have to wait behind.
    private static let byteLimit: Int = 4 << 20

    let view: ReadView
    let position: Position
    /// Changes read for one commit.
    let changeLimit: Int

    func run() throws(StoreError) -> Portion {
        var portion = Portion(position: position)
        var reader = try view.reader()
        var failure: StoreError?
        var (changes, bytes) = (0, 0)
        let index = view.index
        portion.position.isAtEnd = true
        try reader.forEachChange(from: position.next, through: position.revision, prefetches: true) {
            revision, tombstone, stored in
            guard changes < changeLimit, bytes < CompactionScan.byteLimit else {
                portion.position.next = revision
                portion.position.isAtEnd = false
                return false
            }
            changes += 1
            bytes += stored.count
            guard let key = try? StoredKeyValue.key(of: stored) else {
                failure = .corrupt("the key-value at revision \(revision.main).\(revision.sub) cannot be decoded")
                return false
            }
            let isKept = index.keeper(key, at: position.revision)?.revision == revision
            portion.position.hash.update(revision, tombstone: tombstone, stored: stored, isKept: isKept)
            if !isKept {
                let start = portion.keys.count
                portion.keys.append(contentsOf: key)
                portion.obsolete.append(Obsolete(revision: revision, isTombstone: tombstone, key: start..<portion.keys.count))
            }
            return true
        }
        if let failure { throw failure }
        return portion
    }
}
