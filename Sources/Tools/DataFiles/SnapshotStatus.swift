import Bytes
import CommandLine
import MVCC
import PageStore
import StoredCluster

/// What a saved database holds, as `etcdutl snapshot status` counts it.
public struct SnapshotStatus: Equatable, Sendable {
    /// CRC-32C over every bucket's name, keys and values.
    public var hash: UInt32 = 0
    /// The newest revision.
    public var revision: Int64 = 0
    /// Entries of all buckets together.
    public var entries = 0
    /// Keys that were not deleted.
    public var keys = 0
    /// Bytes of all pages, free ones included.
    public var size = 0
    /// The storage's, in files of 3.6 and later; nil before.
    public var version: String?
}

extension SnapshotStatus {
    /// Checks the whole file, then counts. Closes it.
    public init(_ file: PageFile) throws(CommandFailure) {
        self.init()
        defer { file.close() }
        do {
            let transaction = try file.beginRead()
            let report = try transaction.check()
            guard report.isSound else {
                throw CommandFailure("snapshot file integrity check failed. \(report.problemCount) errors found.\n\(report)")
            }
            size = transaction.size
            version = try transaction.storageVersion()
            try count(transaction)
        } catch {
            throw CommandFailure(reason: error)
        }
    }

    private mutating func count(_ transaction: ReadTransaction) throws {
        var living: Set<[UInt8]> = []
        var buckets = transaction.root.cursor()
        var isBucket = try buckets.first()
        while isBucket {
            let name = [UInt8](buckets.key)
            let holdsKeys = name == BucketName.key.name
            hash = CRC32C.update(hash, name)
            try transaction.root.bucket(at: buckets).forEachEntry { row, value in
                hash = CRC32C.update(CRC32C.update(hash, row), value)
                entries += 1
                guard holdsKeys, let main = RevisionKey.main(row) else { return }
                revision = main
                let key = [UInt8](try StoredKeyValue.key(of: value))
                if RevisionKey.isDeletion(row) { living.remove(key) } else { living.insert(key) }
            }
            isBucket = try buckets.next()
        }
        keys = living.count
    }
}

/// Keys of the `key` bucket: a revision's main number in eight bytes, `_`, its sub number, and a mark for deletions.
public enum RevisionKey {
    public static func main(_ key: UnsafeRawBufferPointer) -> Int64? {
        guard key.count >= 17 else { return nil }
        return Int64(bigEndian: key.loadUnaligned(as: Int64.self))
    }

    static func isDeletion(_ key: UnsafeRawBufferPointer) -> Bool { key.count == 18 && key[17] == UInt8(ascii: "t") }

    public static func encode(main: Int64) -> [UInt8] {
        withUnsafeBytes(of: main.bigEndian) { Array($0) } + [UInt8(ascii: "_")] + [UInt8](repeating: 0, count: 8)
    }
}
