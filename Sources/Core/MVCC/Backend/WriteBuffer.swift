/// Collects the changes of applied entries until they are committed to the page file, a ``CommitGroup`` at a time.
///
/// Confined to the member thread. It decides what belongs into which transaction; ``PageCommitter`` carries it out.
public struct WriteBuffer {
    private var open: CommitGroup
    private var committing: [CommitGroup] = []
    /// Revisions appended since the start.
    public private(set) var appendedRevisions = 0

    public init() {
        open = CommitGroup(number: 1)
    }

    /// Room for the value of a new revision, the newest so far.
    public mutating func append(main: Int64, sub: Int64, tombstone: Bool, length: Int) -> UnsafeMutableRawBufferPointer {
        if open.batches.last.map(\.isFull) ?? true { open.batches.append(RevisionBatch()) }
        appendedRevisions += 1
        return open.batches[open.batches.count - 1].append(main: main, sub: sub, tombstone: tombstone, length: length)
    }

    public mutating func put(_ bucket: BucketName, key: [UInt8], value: [UInt8]) {
        open.changes.append(.put(bucket, key: key, value: value))
    }

    public mutating func delete(_ bucket: BucketName, key: [UInt8]) {
        open.changes.append(.delete(bucket, key: key))
    }

    public var hasChanges: Bool { !open.isEmpty }
    public var openChangeCount: Int { open.changeCount }
    public var openRevisionCount: Int { open.changeCount - open.changes.count }
    public var openByteCount: Int { open.byteCount }
    /// What the open group's revisions will cost a compaction at most, in the bytes of a ``CompactionBudget``.
    public var openCompactionCost: Int { openByteCount + openRevisionCount * CompactionBudget.smallestCost }
    /// Groups handed out and not reported back.
    public var groupsInFlight: Int { committing.count }
    /// Roughly what the page file will grow by, including the groups in flight.
    public var uncommittedByteCount: Int { committing.reduce(open.storedBytes) { $0 + $1.storedBytes } }

    /// Closes the open group and hands it out for commit; call between turns only, never inside one.
    public mutating func seal() -> CommitGroup {
        let group = open
        committing.append(group)
        open = CommitGroup(number: group.number + 1)
        return group
    }

    /// The page file holds the group now, so readers find its values there.
    public mutating func committed(_ number: UInt64) {
        committing.removeAll { $0.number <= number }
    }

    /// Everything the page file's last commit does not hold.
    public var recent: RecentValues {
        var values: RecentValues = RecentValues()
        for group in committing { values.append(group.batches) }
        values.append(open.batches)
        return values
    }
}
