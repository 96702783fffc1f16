import CommandLine
import EtcdAPI
import Host
import MVCC
import PageStore
import Records
import StoredCluster

/// What the page file of a data directory holds, read without changing anything.
public struct PageFileFacts: Equatable, Sendable {
    public var size = 0
    public var sizeInUse = 0
    /// Of the `key` bucket: stored versions, tombstones among them.
    public var storedRevisions = 0
    public var revision: Int64 = 0
    public var compactRevision: Int64 = 0
    public var appliedIndex: UInt64 = 0
    /// Nil where etcd before 3.5 wrote the file last.
    public var term: UInt64?
    /// Nil before 3.6.
    public var storageVersion: String?
    public var clusterVersion: String?
    /// Where a downgrade is under way.
    public var downgradeTarget: String?
    public var isAuthenticationEnabled = false
    public var users = 0
    public var roles = 0
    public var leases = 0
    public var alarms: [AlarmMember] = []
    /// Buckets that etcd 3.4 to 3.7 have no use for, as text.
    public var unknownBuckets: [String] = []

    /// Looks at every page first: what is damaged is named with its page.
    public init(_ path: String, on disk: any Disk) throws(CommandFailure) {
        do {
            let file = try PageFile.openReadOnly(path, on: disk)
            let transaction = try file.beginRead()
            let report = try transaction.check(problemLimit: 3)
            let damage = report.problems.filter { if case .meta = $0.kind { false } else { true } }
            guard damage.isEmpty else {
                throw CommandFailure("\(path): \(damage.map(\.description).joined(separator: "; "))")
            }
            size = transaction.size
            sizeInUse = file.space.inUse
            try read(transaction)
        } catch let error as CommandFailure {
            throw error
        } catch let error as PageFileError {
            if case .lockedByAnotherProcess = error.reason { throw CommandFailure("\(error)", exitCode: CommandFailure.inUse) }
            throw CommandFailure("\(error)")
        } catch {
            throw CommandFailure("\(path): \(error)")
        }
    }

    private mutating func read(_ pages: ReadTransaction) throws {
        try pages.root.forEachEntry { key, _ in
            let name = [UInt8](key)
            if !BucketName.allCases.contains(where: { $0.name == name }) { unknownBuckets.append(text(name)) }
        }
        try pages.bucket(BucketName.key.name)?.forEachEntry { key, _ in
            storedRevisions += 1
            if let main = RevisionKey.main(key) { revision = main }
        }
        func count(_ bucket: BucketName) throws -> Int { try pages.bucket(bucket.name)?.entryCount() ?? 0 }
        func value(_ bucket: BucketName, _ key: String) throws -> [UInt8]? {
            try pages.bucket(bucket.name)?.value(Array(key.utf8)).map { [UInt8]($0) }
        }
        appliedIndex = try number(value(.meta, "consistent_index")) ?? 0
        term = try number(value(.meta, "term"))
        storageVersion = try pages.storageVersion()
        for key in ["finishedCompactRev", "scheduledCompactRev"] {
            if let bytes = try value(.meta, key), let main = bytes.withUnsafeBytes({ RevisionKey.main($0) }) {
                compactRevision = max(compactRevision, main)
            }
        }
        clusterVersion = try value(.cluster, "clusterVersion").map(text)
        if let bytes = try value(.cluster, "downgrade") {
            let record = try DowngradeRecord(decodingJSON: bytes)
            if record.isEnabled { downgradeTarget = record.targetVersion }
        }
        isAuthenticationEnabled = try value(.auth, "authEnabled") == [1]
        users = try count(.authUsers)
        roles = try count(.authRoles)
        leases = try count(.lease)
        try pages.bucket(BucketName.alarm.name)?.forEachEntry { key, _ in alarms.append(try AlarmMember(decoding: [UInt8](key))) }
    }

    private func number(_ bytes: [UInt8]?) throws -> UInt64? {
        guard let bytes else { return nil }
        guard bytes.count == 8 else { throw CommandFailure("invalid \(bytes.count)-byte integer in the meta bucket") }
        return bytes.reduce(0) { $0 << 8 | UInt64($1) }
    }

    private func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }
}
