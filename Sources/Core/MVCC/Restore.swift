import PageStore

extension Store {
    /// What opening a store found beside the keys themselves.
    public struct Restored {
        public let store: Store
        /// Keys attached to a lease, in key order.
        public let leasedKeys: [(key: [UInt8], lease: Int64)]
        /// Revisions read.
        public let revisionCount: Int
    }

    /// Builds the index from the `key` bucket of a page file's last commit, and resumes a compaction that was interrupted.
    public static func restore(from pages: ReadTransaction, progress: @escaping (Int) -> Void) throws(StoreError) -> Restored {
        try IndexBuilder(progress: progress).finish(pages)
    }

    func restoreRevisions(newest: Int64, values: inout PageValues) throws(StoreError) {
        let finished = try values.metaRevision(MetaKey.finishedCompactRevision)
        let scheduled = try values.metaRevision(MetaKey.scheduledCompactRevision)
        let stored: [Int64] = [newest, finished ?? 0, scheduled ?? 0]
        for revision in stored where !(-1...Revision.highestStoredMain).contains(revision) {
            throw .corrupt("revision \(revision) is out of range")
        }
        compactRevision = finished ?? -1
        // Compaction may have removed the newest revisions of all: the store never goes back behind it.
        currentRevision = max(newest, compactRevision, scheduled ?? 0)
        if let scheduled, scheduled > compactRevision {
            scheduleCompaction(at: scheduled, previousFinished: false)
        }
    }
}
