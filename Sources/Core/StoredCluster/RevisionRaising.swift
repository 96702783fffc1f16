import Bytes
import MVCC
import PageStore

/// The newest revision cannot be raised so far.
public struct RevisionOverflowError: Error, CustomStringConvertible {
    let bump: Int64

    public var description: String { "--bump-revision \(bump) exceeds the maximum revision" }
}

extension PageStore.WriteTransaction {
    /// More than the writes that can be lost with the end of a log or with a few pages.
    public static let revisionsAfterLoss: Int64 = 1_000_000_000

    /// Adds `bump` to the newest revision, or to `least` if that is higher. All earlier revisions count as compacted.
    public func raiseRevision(by bump: Int64, from least: Int64?) throws {
        let keys: WritableBucket = try createBucketIfMissing(BucketName.key.name)
        var cursor: WritableCursor = keys.cursor()
        let newest: Int64 = try cursor.last() ? Revision.decode(cursor.key)?.revision.main ?? 0 : 0
        let (bumped, overflows) = max(newest, least ?? newest).addingReportingOverflow(bump)
        guard !overflows, bumped <= Revision.highestStoredMain else { throw RevisionOverflowError(bump: bump) }
        var writer = ByteWriter()
        Revision(main: bumped, sub: 0).encode(tombstone: false, into: &writer)
        try keys.put(writer.array(), [])
        try createBucketIfMissing(BucketName.meta.name).put(MetaKey.scheduledCompactRevision, writer.array())
    }
}
