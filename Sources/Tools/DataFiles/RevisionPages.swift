import CommandLine
import MVCC
import PageStore

extension PageStore.WriteTransaction {
    /// Adds `bump` to the newest revision, or to `least` if that is higher. All earlier revisions count as compacted.
    public func raiseRevision(by bump: Int64, from least: Int64?) throws {
        let keys: WritableBucket = try createBucketIfMissing(BucketName.key.name)
        var cursor: WritableCursor = keys.cursor()
        let newest: Int64 = try cursor.last() ? RevisionKey.main(cursor.key) ?? 0 : 0
        let (bumped, overflows) = max(newest, least ?? newest).addingReportingOverflow(bump)
        guard !overflows, bumped <= Revision.highestStoredMain else {
            throw CommandFailure("--bump-revision \(bump) exceeds the maximum revision")
        }
        try keys.put(RevisionKey.encode(main: bumped), [])
        try createBucketIfMissing(BucketName.meta.name).put(MetaKey.scheduledCompactRevision, RevisionKey.encode(main: bumped))
    }
}
