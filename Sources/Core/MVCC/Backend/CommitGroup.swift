import PageStore

/// What one page-file transaction makes durable: every change of some whole turns, with the applied index that goes with them.
///
/// Index and data travel together always; that is what keeps a crash from skipping or repeating an entry.
public struct CommitGroup: Sendable {
    /// Identifies the group when its commit is reported back; ascending.
    public let number: UInt64
    public internal(set) var batches: [RevisionBatch] = []
    public internal(set) var changes: [BucketChange] = []
    /// The next chunk of a compaction, whose obsolete revisions are deleted in the same transaction.
    var scan: CompactionScan?
    /// A step in measuring the history, which precedes the commit.
    public var historyScan: ObsoleteHistory.Scan?
    /// A round of defragmentation follows the commit.
    public var defragmentation: DefragmentationRound?
    public var truncation: Truncation = .ifWorthwhile
    /// Whether the commit reports ``PageCommit/freeSpace``.
    public var measuresFreeSpace: Bool = false

    init(number: UInt64) { self.number = number }

    public var isEmpty: Bool { batches.allSatisfy { $0.count == 0 } && changes.isEmpty }
    /// Changes of any kind, as `backend-batch-limit` counts them.
    public var changeCount: Int { batches.reduce(0) { $0 + $1.count } + changes.count }
    public var byteCount: Int { batches.reduce(0) { $0 + $1.byteCount } }
    /// With each row's revision and its slot in a page.
    var storedBytes: Int { batches.reduce(0) { $0 + $1.byteCount + 40 * $1.count } }
}

/// The limits of one round of defragmentation. WAL syncs queue behind its writes.
public struct DefragmentationRound: Sendable {
    let progress: OnlineDefragmentation
    let movedPages: Int
    let burstBytes: Int

    public init(_ progress: OnlineDefragmentation, diskOperations: Int, hasWriters: Bool) {
        self.progress = progress
        // Neighbouring pages often share an operation.
        movedPages = 2 * diskOperations
        burstBytes = hasWriters ? 64 << 10 : .max
    }
}
