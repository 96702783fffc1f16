import Bytes
import MVCC
import PageStore
import Raft
import Records

/// Reads a page file's position in the log, and its members.
public enum SmallBuckets {
    public static func consistentIndex(_ pages: ReadTransaction) throws -> UInt64 {
        try number(pages.bucket(BucketName.meta.name)?.value(MetaKey.consistentIndex))
    }

    /// Of the newest entry applied; 0 where etcd before 3.5 wrote the file last.
    public static func term(_ pages: ReadTransaction) throws -> UInt64 {
        try number(pages.bucket(BucketName.meta.name)?.value(MetaKey.term))
    }

    /// Of the newest compaction that was requested; 0 if there was none.
    public static func compactRevision(_ pages: ReadTransaction) throws -> Int64 {
        try pages.bucket(BucketName.meta.name)?.value(MetaKey.scheduledCompactRevision).flatMap(Revision.decode)?.revision.main
            ?? 0
    }

    public static func hasConfState(_ state: ConfState, _ pages: ReadTransaction) throws -> Bool {
        try pages.bucket(BucketName.meta.name)?.value(MetaKey.confState)?.elementsEqual(state.metaJSON) ?? false
    }

    /// A counter: an index, a term or a revision. None gets near the limit, and counting on from above it could overflow.
    public static func number(_ bytes: UnsafeRawBufferPointer?) throws(DecodeError) -> UInt64 {
        guard let bytes else { return 0 }
        var reader = ByteReader(bytes)
        let number = try reader.bigEndian(UInt64.self)
        guard number < 1 << 62 else { throw .invalid("a counter of \(number) is out of range") }
        return number
    }

    public static func members(_ pages: ReadTransaction) throws -> [MemberRecord] {
        var members: [MemberRecord] = []
        try forEach(pages, .members) { _, value in members.append(try MemberRecord(decodingJSON: [UInt8](value))) }
        return members.sorted { $0.id < $1.id }
    }

    static func removedMembers(_ pages: ReadTransaction) throws -> [MemberID] {
        var removed: [MemberID] = []
        try forEach(pages, .membersRemoved) { key, _ in
            if let id = MemberIdentity.parse(String(decoding: key, as: UTF8.self)) { removed.append(id) }
        }
        return removed
    }

    public static func forEach(
        _ pages: ReadTransaction, _ name: BucketName, _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws -> Void
    ) throws {
        guard var cursor = try pages.bucket(name.name)?.cursor() else { return }
        var isValid = try cursor.first()
        while isValid {
            try body(cursor.key, cursor.value)
            isValid = try cursor.next()
        }
    }
}

extension MembershipRecord {
    public var confState: ConfState {
        ConfState(voters: members.filter { !$0.isLearner }.map(\.id), learners: members.filter(\.isLearner).map(\.id))
    }

    public init(storedIn pages: ReadTransaction) throws {
        self.init(
            members: try SmallBuckets.members(pages), removed: try SmallBuckets.removedMembers(pages),
            clusterVersion: try pages.storedClusterVersion().map(ClusterVersion.init(parsing:)))
    }
}

extension ReadTransaction {
    fileprivate func storedClusterVersion() throws(PageFileError) -> String? {
        try bucket(BucketName.cluster.name)?.value(Array("clusterVersion".utf8)).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Nil in files of etcd before 3.6.
    public func storageVersion() throws(PageFileError) -> String? {
        try bucket(BucketName.meta.name)?.value(MetaKey.storageVersion).map { String(decoding: $0, as: UTF8.self) }
    }

    /// nil unless an unknown release of etcd has written the file.
    /// - Parameter name: of the file, for the message.
    public func refusalOfRelease(_ name: String) throws(PageFileError) -> String? {
        try [storageVersion(), storedClusterVersion()].compactMap { try? ClusterVersion(parsing: $0 ?? "") }.max()?
            .refusalAsUnknown(name).map { $0 + ": downgrade it with etcd first" }
    }
}
