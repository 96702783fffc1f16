import Host
import PageStore

/// A commit as the member thread learns of it.
public struct PageCommit: Sendable {
    /// The group that is durable now, with all before it.
    public let group: UInt64
    /// The state right after it, for readers to come.
    public let pages: ReadTransaction
    public let size: Int64
    public let sizeInUse: Int64
    /// Exceeds ``size`` until the file is truncated, which takes a later commit.
    public internal(set) var fileSize: Int64 = 0
    /// What a round of defragmentation after the group achieved.
    public internal(set) var defragmentation: OnlineDefragmentation?
    /// The bytes that can be reused at once, and the most of them in one piece.
    public internal(set) var freeSpace: (total: Int, longestRun: Int)?
    /// What it has added to ``Store/rowBytes``.
    var addedRowBytes: Int = 0
    /// The disk operations of the transactions that compacted or defragmented.
    public internal(set) var backgroundOperations: Int = 0
    /// Set by the thread that has committed.
    public var cpuTime: Instant.Span = .seconds(0)
    /// The result of the group's compaction scan, if it had one.
    var scanned: Result<CompactionScan.Chunk, StoreError>?
    /// The result of its history scan, if it had one.
    public internal(set) var history: Result<ObsoleteHistory, StoreError>?

    public init(group: UInt64, pages: ReadTransaction, size: Int64, sizeInUse: Int64) {
        self.group = group
        self.pages = pages
        self.size = size
        self.sizeInUse = sizeInUse
    }
}

/// Carries commit groups out on the page file. Confined to one thread at a time.
public final class PageCommitter {
    public private(set) var file: PageFile

    public init(_ file: PageFile) { self.file = file }

    /// Creates the buckets that every etcd member has, and authentication's first revision in them.
    public func createBuckets() throws(PageFileError) {
        let transaction = try file.beginWrite()
        for bucket in BucketName.allCases { _ = try transaction.createBucketIfMissing(bucket.name) }
        let authentication = try transaction.createBucketIfMissing(BucketName.auth.name)
        if try authentication.value(PageCommitter.authRevision) == nil {
            try authentication.put(PageCommitter.authRevision, [0, 0, 0, 0, 0, 0, 0, 1])
        }
        try transaction.commit()
    }

    private static let authRevision = Array("authRevision".utf8)

    /// One page-file transaction for the whole group: two syncs.
    public func commit(_ group: CommitGroup) throws(PageFileError) -> PageCommit {
        let scanned = group.scan.map { scan in Result { () throws(StoreError) in try scan.run() } }
        let measured: Result<(history: ObsoleteHistory, diskOperations: Int), StoreError>? = group.historyScan.map { scan in
            Result { () throws(StoreError) in try scan.run() }
        }
        let transaction = try file.beginWrite()
        // A transaction that is let go without a commit is rolled back; a failed commit has ended it already.
        let addedRowBytes: Int = try write(group, deleting: (try? scanned?.get().obsolete) ?? [], to: transaction)
        try transaction.commit(truncation: group.truncation)
        var operations: Int = (try? scanned?.get().diskReads).map { $0 + transaction.diskOperations } ?? 0
        let defragmentation: OnlineDefragmentation? = try group.defragmentation.map { round throws(PageFileError) in
            var progress: OnlineDefragmentation = round.progress
            operations += try progress.advance(file, maximumPages: round.movedPages, burstBytes: round.burstBytes)
            return progress
        }
        var commit = try outcome(of: group.number)
        commit.defragmentation = defragmentation
        commit.addedRowBytes = addedRowBytes
        if group.measuresFreeSpace { commit.freeSpace = (file.space.freePages * file.pageSize, file.longestFreeRun) }
        commit.fileSize = Int64(file.space.fileSize)
        commit.backgroundOperations = operations + ((try? measured?.get().diskOperations) ?? 0)
        commit.history = measured?.map(\.history)
        commit.scanned = scanned
        return commit
    }

    /// Returns the change of ``Store/rowBytes``.
    private func write(
        _ group: CommitGroup, deleting obsolete: [ObsoleteRevision], to transaction: PageStore.WriteTransaction
    ) throws(PageFileError) -> Int {
        let keys = try transaction.createBucketIfMissing(BucketName.key.name)
        // Revisions only ever grow, so pages may be packed (etcd fills this bucket to nine tenths).
        keys.fillPercent = 0.9
        var rowBytes: Int = 0
        for batch in group.batches { rowBytes += try append(batch, to: keys) }
        rowBytes -= try delete(obsolete, from: keys)
        for change in group.changes {
            switch change {
            case .put(let bucket, let key, let value):
                try transaction.createBucketIfMissing(bucket.name).put(key, value)
            case .delete(let bucket, let key):
                _ = try transaction.createBucketIfMissing(bucket.name).delete(key)
            }
        }
        return rowBytes
    }

    private func delete(_ obsolete: [ObsoleteRevision], from keys: WritableBucket) throws(PageFileError) -> Int {
        let stride = Revision.encodedLength + 1
        // The keys point into this buffer, which outlives their only use.
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: obsolete.count * stride, alignment: 1)
        defer { buffer.deallocate() }
        let encoded = obsolete.enumerated().map { index, item in
            item.revision.withEncoding(tombstone: item.isTombstone) { key in
                let target = UnsafeMutableRawBufferPointer(rebasing: buffer[(index * stride)...].prefix(key.count))
                target.copyMemory(from: key)
                return UnsafeRawBufferPointer(target)
            }
        }
        return try keys.delete(ascending: encoded)
    }

    private func append(_ batch: RevisionBatch, to keys: WritableBucket) throws(PageFileError) -> Int {
        var rowBytes: Int = 0
        for at in 0..<batch.count {
            let slot = batch.slots[at]
            try Revision(main: slot.main, sub: slot.sub).withEncoding(tombstone: slot.isTombstone) {
                (key) throws(PageFileError) in
                try keys.appendPut(key, slot.value)
            }
            rowBytes += Store.rowBytes(valueLength: slot.value.count, isTombstone: slot.isTombstone)
        }
        return rowBytes
    }

    /// The newest state as it would be after a commit of `group`, without writing anything.
    public func outcome(of group: UInt64) throws(PageFileError) -> PageCommit {
        let space = file.space
        return PageCommit(
            group: group, pages: try file.beginRead(), size: Int64(space.size), sizeInUse: Int64(space.inUse))
    }
}
