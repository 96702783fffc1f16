import PageStore
import Synchronization

/// The multi-version store: every key at every revision since the last compaction.
///
/// Confined to the member thread, the only writer. Others read through a ``ReadView``.
public final class Store {
    let index: KeyIndex
    public internal(set) var buffer = WriteBuffer()
    var pages: ReadTransaction { didSet { pageValues = nil } }
    /// Saves each transaction the search for the `key` bucket.
    private var pageValues: PageValues?
    /// Revision of the newest transaction that changed something; an empty store stands at 1.
    public internal(set) var currentRevision: Int64 = 1
    /// Everything before this revision is gone; -1 before the first compaction.
    public internal(set) var compactRevision: Int64 = -1
    var compaction: Compaction?
    let subscribers = CompactionSubscribers()
    /// Revisions removed by compactions since the start.
    public internal(set) var removedRevisions = 0
    /// What the committed revisions take in the leaves of the page file, without the unused space around them.
    public internal(set) var rowBytes: Int = 0
    /// To be replaced with that of the lease table.
    public var keyLeases: KeyLeases = KeyLeases()
    /// Hashes stored by finished compactions, newest last.
    public internal(set) var storedHashes: [KeyValueHash] = []

    /// Tells the stores of a process apart: views of different ones do not follow from each other.
    let generation = Store.generations.wrappingAdd(1, ordering: .relaxed).newValue
    private static let generations = Atomic<UInt64>(0)
    /// Another number than that of the store before this one if what that one showed may have been wrong.
    public var history: UInt64 = 0

    init(index: KeyIndex, pages: ReadTransaction) {
        self.index = index
        self.pages = pages
    }

    /// With its key, its element and its checksum in the leaf.
    static func rowBytes(valueLength: Int, isTombstone: Bool) -> Int {
        20 + Revision.encodedLength + (isTombstone ? 1 : 0) + valueLength
    }

    /// The live state, the open transaction's changes included. Made anew after every change.
    public func liveReader() throws(StoreError) -> Reader {
        Reader(
            index: index, recent: buffer.recent, pages: try currentPageValues(), currentRevision: currentRevision,
            compactRevision: compactRevision, leases: keyLeases)
    }

    private func currentPageValues() throws(StoreError) -> PageValues {
        if let pageValues { return pageValues }
        let found: PageValues = try PageValues(pages)
        pageValues = found
        return found
    }

    /// An immutable view for readers on other threads, as of the last finished transaction.
    public func publish() -> ReadView {
        ReadView(
            index: index.snapshot(), recent: buffer.recent, pages: pages, currentRevision: currentRevision,
            compactRevision: compactRevision, generation: generation, history: history, subscribers: subscribers,
            leases: keyLeases)
    }

    /// The page file holds a group now: readers made from here on look into the pages opened after that commit.
    public func committed(_ commit: PageCommit) {
        buffer.committed(commit.group)
        pages = commit.pages
        rowBytes += commit.addedRowBytes
        if let scanned = commit.scanned { compaction?.scanned = scanned }
    }

    /// Changes of the small buckets go into the same page-file transaction as the keys of their turn.
    public func put(_ bucket: BucketName, key: [UInt8], value: [UInt8]) { buffer.put(bucket, key: key, value: value) }
    public func delete(_ bucket: BucketName, key: [UInt8]) { buffer.delete(bucket, key: key) }

    /// Hands out what has to be committed next; nil when there is nothing. A running compaction uses up to `budget` with it.
    public func sealGroup(compacting budget: CompactionBudget = CompactionBudget()) -> CommitGroup? {
        let scan = nextCompactionScan(budget)
        guard buffer.hasChanges || scan != nil else { return nil }
        var group = buffer.seal()
        group.scan = scan
        return group
    }

    /// Frees index memory that no view can reach any more, a bounded portion at a time.
    public func reclaim() { _ = index.reclaim() }

    /// Checksums cover the whole page file.
    public var isSealed: Bool { pages.isSealed }
    public var hasChanges: Bool { buffer.hasChanges }
    public var openChangeCount: Int { buffer.openChangeCount }
    public var openByteCount: Int { buffer.openByteCount }
    public var groupsInFlight: Int { buffer.groupsInFlight }
    public var keyCount: Int { index.liveKeys }
}
