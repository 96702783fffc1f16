/// How much of a compaction one page file commit carries out.
public struct CompactionBudget: Equatable, Sendable {
    /// A change counts as at least this many bytes, for its index lookup and the pages around it.
    public static let smallestCost: Int = 512

    /// Revisions deleted.
    public var revisions: Int
    /// Bytes read, which bounds how long the commit is delayed.
    public var readBytes: Int = 16 << 20
    /// Bytes deleted, which bounds the page writes that a WAL sync may be queued behind.
    public var deletedBytes: Int = 4 << 20

    public init(revisions: Int = RevisionBatch.slotLimit) { self.revisions = revisions }
}
