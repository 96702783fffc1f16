import PageStore

/// Looks up values by revision in the `key` bucket of one page-file state.
struct PageValues {
    private let transaction: ReadTransaction
    private var cursor: Cursor?

    init(_ transaction: ReadTransaction) throws(StoreError) {
        self.transaction = transaction
        do throws(PageFileError) { cursor = try transaction.bucket(BucketName.key.name)?.cursor() } catch {
            throw .corrupt("\(error)")
        }
    }

    var onCacheMiss: CacheMissPolicy {
        get { cursor?.onCacheMiss ?? .readAround }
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
