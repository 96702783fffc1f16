/// How much of a compaction one page file commit carries out.
public struct CompactionBudget: Equatable, Sendable {
    /// A change counts as at least this many bytes, for its index lookup and the pages around it.
    public static let smallestCost: Int = 512

    /// Revisions deleted.
    public var revisions: Int
    /// Revisions found in the index, at least. Each search adds a sorted run, whose position every later commit copies.
    public var leastSearched: Int = 0
    /// Bytes read for the hash.
    public var readBytes: Int = 16 << 20
    /// Bytes deleted, which bounds the memory of the transaction.
    public var deletedBytes: Int = 4 << 20
    /// Reads from the disk, and leaves that have to be rewritten.
    public var diskOperations: Int = .max
    /// To keep up with the writes, this many bytes are deleted even if that takes up to `mostDiskOperations`.
    public var requiredBytes: Int = 0
    public var mostDiskOperations: Int = .max
    /// For a compaction that starts with this commit. etcd's hash covers every value, so the compaction then reads the whole file.
    public var computesHash: Bool = true

    public init(revisions: Int = RevisionBatch.slotLimit) { self.revisions = revisions }
}
