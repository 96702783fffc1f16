import PageStore

/// Looks up values by revision in the `key` bucket of one page-file state.
struct PageValues {
    private let transaction: ReadTransaction
    private var cursor: Cursor?
    /// Values that were found in the page cache since the last batch. Negative within a batch.
    private var hits: Int = 0
    private var batches: Int = 0

    init(_ transaction: ReadTransaction) throws(StoreError) {
        self.transaction = transaction
        do throws(PageFileError) { cursor = try transaction.bucket(BucketName.key.name)?.cursor() } catch {
            throw .corrupt("\(error)")
        }
        onCacheMiss = .readNode
    }

    var diskOperations: Int { cursor?.diskOperations ?? 0 }

    /// It has read a batch from the disk, and has returned all of its values.
    var hasUsedBatch: Bool { batches > 1 || batches == 1 && hits >= -1 }

    mutating func recordBatches(in footprint: ScanFootprint) { cursor?.recordBatches(in: footprint) }

    mutating func skipVerification() { cursor?.verifiesRows = false }

    var onCacheMiss: CacheMissPolicy {
        get { cursor?.onCacheMiss ?? .fault }
        set { cursor?.onCacheMiss = newValue }
    }

    /// The value at a revision that is no tombstone.
    mutating func value(at revision: Revision) throws(StoreError) -> UnsafeRawBufferPointer? {
        do throws(PageFileError) {
            guard cursor != nil,
                try cursor!.findRevision(main: UInt64(bitPattern: revision.main), sub: UInt64(bitPattern: revision.sub))
            else { return nil }
            return cursor!.value
        } catch {
            throw error.reason == .notCached ? .notCached : .corrupt("\(error)")
        }
    }

    /// The same for one of many values. A cache miss reads `upcoming` too, which starts with this revision.
    mutating func value(at revision: Revision, upcoming: () -> [Revision]) throws(StoreError) -> UnsafeRawBufferPointer? {
        let policy: CacheMissPolicy = onCacheMiss
        defer { onCacheMiss = policy }
        // A probe costs as much as reading a cached value, so a long run of hits is only sampled.
        hits += 1
        onCacheMiss = hits <= 32 || hits % 16 == 0 ? .fail : .fault
        // If pages are evicted as fast as they are read, each value of a batch would otherwise start another batch.
        if hits < 0 { onCacheMiss = .readNode }
        do throws(StoreError) {
            let found: UnsafeRawBufferPointer? = try value(at: revision)
            if onCacheMiss == .fault, let found, found.count >= DiskOperations.bytesEach { cursor?.prefetchLeaf() }
            return found
        } catch {
            guard error == .notCached else { throw error }
            hits = -(try fetch(upcoming()))
            batches += 1
            onCacheMiss = .fault
            return try value(at: revision)
        }
    }

    struct Entry {
        let length: Int
        let leaf: (id: UInt64, count: Int)
    }

    /// The first change at or after a revision, which may be a tombstone. A cache miss reads the first of `upcoming` too.
    mutating func entry(at revision: Revision, upcoming: () -> [Revision]) throws(StoreError) -> Entry? {
        var length: Int?
        func seek(_ policy: CacheMissPolicy) throws(StoreError) {
            let usual: CacheMissPolicy = exchange(&onCacheMiss, with: policy)
            defer { onCacheMiss = usual }
            _ = try forEach(from: revision, before: nil, prefetches: false) { _, _, stored in
                length = stored.count
                return false
            }
        }
        do throws(StoreError) { try seek(.fail) } catch {
            guard error == .notCached else { throw error }
            try fetch(upcoming(), runLimit: DiskOperations.queueDepth)
            try seek(.fault)
        }
        guard let length, let leaf = cursor?.currentLeaf else { return nil }
        return Entry(length: length, leaf: leaf)
    }

    /// Reads the pages of as many of the revisions as fit into one batch, and returns their number.
    @discardableResult
    mutating func fetch(_ revisions: [Revision], runLimit: Int = .max) throws(StoreError) -> Int {
        let keys: [(main: UInt64, sub: UInt64)] = revisions.map { (UInt64(bitPattern: $0.main), UInt64(bitPattern: $0.sub)) }
        do throws(PageFileError) { return try cursor?.fetch(revisions: keys, runLimit: runLimit) ?? 0 } catch {
            throw .corrupt("\(error)")
        }
    }

    /// Visits changes from `from` up to but not including the main revision `before`, ascending; false when `body` stopped it.
    /// `before` nil: all of them. `prefetches` suits scans of many pages.
    mutating func forEach(
        from: Revision, before: Int64?, prefetches: Bool,
        _ body: (Revision, _ tombstone: Bool, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) -> Bool {
        guard cursor != nil else { return true }
        do {
            var isValid = try cursor!.seekRevision(main: UInt64(max(from.main, 0)), sub: UInt64(max(from.sub, 0)))
            if prefetches, isValid { cursor?.startPrefetching() }
            while isValid {
                guard let (revision, tombstone) = Revision.decode(cursor!.key) else {
                    throw StoreError.corrupt(PageValues.malformed)
                }
                if let before, revision.main >= before { return true }
                if !body(revision, tombstone, cursor!.value) { return false }
                isValid = try cursor!.next()
            }
        } catch let error as StoreError {
            throw error
        } catch let error as PageFileError where error.reason == .notCached {
            throw .notCached
        } catch {
            throw .corrupt("\(error)")
        }
        return true
    }

    /// A revision kept under a key of the `meta` bucket.
    func metaRevision(_ key: [UInt8]) throws(StoreError) -> Int64? {
        let bytes: UnsafeRawBufferPointer?
        do throws(PageFileError) { bytes = try transaction.bucket(BucketName.meta.name)?.value(key) } catch {
            throw .corrupt("\(error)")
        }
        guard let bytes else { return nil }
        guard let (revision, _) = Revision.decode(bytes) else { throw .corrupt(PageValues.malformed) }
        return revision.main
    }

    static let malformed = "invalid revision in the page file: expected 8 bytes, '_', 8 bytes"
}
