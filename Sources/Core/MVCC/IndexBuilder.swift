import Bytes
import PageStore

/// Builds the key index from the entries of the `key` bucket, in ascending order of revision.
public final class IndexBuilder: BucketVisitor {
    public let bucketName: [UInt8] = BucketName.key.name
    private let progress: (Int) -> Void
    private let index: KeyIndex = KeyIndex()
    private var leases: [[UInt8]: Int64] = [:]
    private var newest: Int64 = 1
    private var count: Int = 0
    private var rowBytes: Int = 0
    private var bytesSinceProgress: Int = 0
    private var failure: StoreError?

    /// `progress` is called with the number of revisions read, every 100,000 or 512 MiB.
    public init(progress: @escaping (Int) -> Void) { self.progress = progress }

    // Here and below, the pointers borrow the page file; what is kept is copied.
    public func visit(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) {
        guard failure == nil else { return }
        guard let (revision, tombstone) = Revision.decode(key) else { return failure = .corrupt(PageValues.malformed) }
        _ = add(revision, tombstone: tombstone, value)
    }

    /// Returns false if the entry is corrupt.
    private func add(_ revision: Revision, tombstone: Bool, _ stored: UnsafeRawBufferPointer) -> Bool {
        let row: StoredKeyValue
        do throws(DecodeError) { row = try StoredKeyValue(stored) } catch {
            failure = .corrupt("the key-value at revision \(revision.main).\(revision.sub): \(error)")
            return false
        }
        let (created, version): (Int64, Int64) = tombstone ? (0, 0) : (row.createRevision, row.version)
        guard
            index.restore(
                row.key, at: revision, created: created, version: version, tombstone: tombstone, hasLease: row.lease != 0)
                != .invalid
        else {
            failure = .corrupt("revision \(revision.main).\(revision.sub) is out of order")
            return false
        }
        if row.lease != 0 || !leases.isEmpty { leases[[UInt8](row.key)] = tombstone || row.lease == 0 ? nil : row.lease }
        newest = max(newest, revision.main)
        count += 1
        rowBytes += Store.rowBytes(valueLength: stored.count, isTombstone: tombstone)
        bytesSinceProgress += stored.count
        if count % 100_000 == 0 || bytesSinceProgress >= 512 << 20 {
            bytesSinceProgress = 0
            progress(count)
        }
        return true
    }

    /// Returns the store, and resumes its compaction if one was interrupted. Reads the bucket, unless it has been visited.
    public func finish(_ pages: ReadTransaction) throws(StoreError) -> Store.Restored {
        var values: PageValues = try PageValues(pages)
        if count == 0, failure == nil { _ = try values.forEach(from: Revision(main: 0), before: nil, prefetches: true, add) }
        if let failure { throw failure }
        let store: Store = Store(index: index, pages: pages)
        store.rowBytes = rowBytes
        try store.restoreRevisions(newest: newest, values: &values)
        let attached: [(key: [UInt8], lease: Int64)] = exchange(&leases, with: [:]).map { ($0.key, $0.value) }
        return Store.Restored(
            store: store, leasedKeys: attached.sorted { $0.key.lexicographicallyPrecedes($1.key) }, revisionCount: count)
    }
}
