import Bytes

/// A running compaction. It alternates between two kinds of work: a commit finds obsolete revisions and deletes some from the page
/// file (``CompactionScan``), and the member thread then trims their keys in the index, in short steps.
///
/// The scan starts over after a restart; what was removed before is simply not found again.
struct Compaction {
    /// Whether the compaction before this one had ended when this one was requested. Like etcd, only then is the hash stored.
    let previousFinished: Bool
    /// Of the last compaction that ran to its end.
    let finishedRevision: Int64
    var position: CompactionScan.Position
    /// The last scan's result, until all its keys are trimmed.
    var scanned: Result<CompactionScan.Chunk, StoreError>?
    var trimmedCount: Int = 0
    /// The newest compaction that was requested meanwhile. It waits, because scans that kept starting over might never get past the live
    /// data at the start of the history.
    var successor: CompactionScan.Position?
}

public struct FinishedCompaction: Equatable, Sendable {
    public let revision: Int64
    /// See ``CompactionBudget/computesHash``.
    public let hash: KeyValueHash?
}

extension Store {
    public var isCompacting: Bool { compaction != nil }

    /// Another compaction waits for the running one.
    public var hasQueuedCompaction: Bool { compaction?.successor != nil }

    /// Whether a compaction to `revision`, or to an earlier one, has yet to finish.
    public func isCompacting(to revision: Int64) -> Bool { compaction.map { $0.finishedRevision < revision } ?? false }

    /// The compaction continues with the next commit.
    public var compactionNeedsCommit: Bool { compaction != nil && !hasCompactionStep && groupsInFlight == 0 }

    /// The compaction continues with ``compactionStep(limit:)``.
    public var hasCompactionStep: Bool { compaction?.scanned != nil }

    /// Makes `revision` the oldest readable one at once, and begins to remove what nobody can read any more.
    public func compact(at revision: Int64) throws(StoreError) {
        if revision <= compactRevision { throw .compacted }
        if revision > currentRevision { throw .futureRevision }
        subscribers.willCompact(self)
        scheduleCompaction(at: revision, previousFinished: true)
    }

    func scheduleCompaction(at revision: Int64, previousFinished: Bool) {
        let previous = compactRevision
        compactRevision = revision
        buffer.put(.meta, key: MetaKey.scheduledCompactRevision, value: Store.encodedRevision(revision))
        // Something is kept, so that its hash counts nothing else of what is older: the revision's own change at least.
        let hash = KeyValueHasher(
            compactRevision: previous, revision: revision,
            coversObsolete: index.count(KeyRange(key: [0], rangeEnd: [0]), at: revision) == 0)
        let position = CompactionScan.Position(revision: revision, hash: hash)
        if compaction == nil {
            compaction = Compaction(previousFinished: previousFinished, finishedRevision: previous, position: position)
        } else {
            compaction?.successor = position
        }
    }

    /// The scan that the next commit is to carry out, if any.
    func nextCompactionScan(_ budget: CompactionBudget) -> CompactionScan? {
        guard compactionNeedsCommit, let compaction else { return nil }
        return CompactionScan(view: publish(), position: compaction.position, budget: budget)
    }

    /// Trims at most `limit` keys of the last scan in the index; returns the compaction when this step ended it.
    @discardableResult
    public func compactionStep(limit: Int) throws(StoreError) -> FinishedCompaction? {
        guard var work = compaction, let chunk = try work.scanned?.get() else { return nil }
        let due = chunk.keysToTrim[work.trimmedCount...].prefix(limit)
        chunk.keyBytes.withUnsafeBytes { keys in
            for key in due { index.trim(UnsafeRawBufferPointer(rebasing: keys[key]), at: work.position.revision) }
        }
        work.trimmedCount += due.count
        if work.trimmedCount == chunk.keysToTrim.count {
            removedRevisions += chunk.obsolete.count
            (work.position, work.scanned, work.trimmedCount) = (chunk.position, nil, 0)
        }
        compaction = work
        return work.position.isAtEnd ? finish(work) : nil
    }

    private func finish(_ work: Compaction) -> FinishedCompaction {
        compaction = work.successor.map {
            Compaction(previousFinished: false, finishedRevision: work.position.revision, position: $0)
        }
        buffer.put(.meta, key: MetaKey.finishedCompactRevision, value: Store.encodedRevision(work.position.revision))
        let hash = work.position.hash?.finished
        if work.previousFinished, let hash {
            storedHashes.append(hash)
            storedHashes.sort { $0.revision < $1.revision }
            // etcd keeps the ten newest.
            if storedHashes.count > 10 { storedHashes.removeFirst(storedHashes.count - 10) }
        }
        return FinishedCompaction(revision: work.position.revision, hash: hash)
    }

    static func encodedRevision(_ main: Int64) -> [UInt8] {
        var writer = ByteWriter(capacity: Revision.encodedLength)
        Revision(main: main).encode(tombstone: false, into: &writer)
        return writer.array()
    }
}
