import Bytes
import ClusterAccess
import CommandLine
import DataFiles
import Digests
import EtcdAPI
import Host
import MVCC
import PageStore

/// Builds the store as it was at a revision: a full backup, and the rows of the changes after it. Checks everything that it reads.
struct BackupRestoration {
    /// Clients that saw later revisions than those that come back must notice, and list again.
    static let bump = 1_000_000_000

    private let collection: BackupCollection
    private let full: BackupManifest
    private let files: ChangeFiles
    private let ranges: [ClosedRange<Int64>]
    private let target: Int64
    private let disk: any Disk

    /// What a key's lease is taken for when nobody knows any more.
    static let lostLeaseSeconds: Int64 = 60
    private static let rowsInTransaction = 20_000
    private static let bytesInTransaction = 16 << 20
    /// Bytes of changes after which they are compacted as the cluster was, unless the store is larger.
    private let compactedTogether: Int

    init(_ point: RestorationPoint, on disk: any Disk, compactedTogether: Int = 64 << 20) {
        self.compactedTogether = compactedTogether
        self.disk = disk
        (collection, full, target) = (point.collection, point.full, point.revision)
        (files, ranges) = (point.files, point.neededFiles)
    }

    /// Writes a page file, and behind it its SHA-256 if that is wanted.
    func assemble(at path: String, withDigest: Bool = false, keepsAlarms: Bool = false) throws(CommandFailure) {
        files.prefetch(ranges)
        defer { files.prefetch([]) }
        try unpack(to: path)
        try apply(to: path, compacted: try checkHash(path), keepsAlarms: keepsAlarms)
        if withDigest { try appendDigest(path) }
    }

    func unpack(to path: String) throws(CommandFailure) {
        var plain = try GrowingFile(path, on: disk)
        defer { plain.close() }
        var progress = TerminalProgress("unpacking backup \(full.id)")
        defer { progress.clear() }
        do throws(CommandFailure) {
            var unpacking = try PackedFile.Unpacking(full.isEncrypted ? collection.keys.identities : nil)
            var hash = SHA256()
            func store(_ piece: UnsafeRawBufferPointer) throws(CommandFailure) {
                guard piece.count <= full.plainBytes - plain.size else {
                    throw CommandFailure("unpacks to more bytes than expected")
                }
                try plain.append(piece)
                progress.show(done: plain.size, of: full.plainBytes)
            }
            try collection.storage.read(full.fileName, of: collection.cluster) { (piece) throws(CommandFailure) in
                hash.update(piece)
                try unpacking.take(piece, store)
            }
            try unpacking.take(UnsafeRawBufferPointer(start: nil, count: 0), isLast: true, store)
            guard FileDigest.hexadecimal(hash.finish()) == full.sha256 else {
                throw CommandFailure("SHA-256 does not match the manifest")
            }
            guard unpacking.isComplete, plain.size == full.plainBytes, plain.size % SnapshotFile.sector == SnapshotFile.digestSize
            else {
                throw CommandFailure("unpacks to \(plain.size) bytes, expected \(full.plainBytes)")
            }
            try plain.finish(size: plain.size - SnapshotFile.digestSize)
        } catch { throw CommandFailure("backup \(full.id): \(error)", exitCode: error.exitCode) }
    }

    /// Returns how far the backup is compacted.
    private func checkHash(_ path: String) throws(CommandFailure) -> Int64 {
        var progress = TerminalProgress("backup \(full.id)")
        progress.show("checking the KV hash")
        defer { progress.clear() }
        let found = try KeyHistoryHash(StoppedFiles(disk: disk, patience: .seconds(0)).open(path), at: full.revision).hash
        guard let hash = full.hash, found.compactRevision == full.compactRevision else { return found.compactRevision }
        guard found.hash == hash else {
            throw CommandFailure("backup \(full.id): KV hash \(found.hash) does not match the cluster's hash \(hash)")
        }
        return found.compactRevision
    }

    /// Changes of several files, committed together because each commit syncs the disk twice.
    private struct Batch {
        var rows: [ChangeSegment.Row] = []
        var bytes = 0
        /// TTLs in seconds, by lease id.
        var leases: [Int64: Int64] = [:]
        var compactRevision: Int64 = 0
    }

    private func apply(to path: String, compacted: Int64, keepsAlarms: Bool) throws(CommandFailure) {
        do {
            let file = try StoppedFiles(disk: disk, patience: .seconds(0)).open(path, forWriting: true)
            defer { file.close() }
            try reset(file, keepsAlarms: keepsAlarms)
            var history = HistoryCompaction(file, on: disk, done: compacted, portion: compactedTogether)
            var progress = TerminalProgress("applying changes")
            defer { progress.clear() }
            var (reached, batch) = (full.revision, Batch())
            for (number, range) in ranges.enumerated() {
                progress.show("file \(number + 1) of \(ranges.count)")
                let segment = try files.segment(range)
                for lease in segment.leases where batch.leases[lease.id] == nil { batch.leases[lease.id] = lease.seconds }
                // Files may overlap, and what is compacted must not come back.
                for row in segment.rows where row.revision > reached && row.revision <= target {
                    batch.rows.append(row)
                    batch.bytes += row.value.count
                }
                reached = min(range.upperBound, target)
                if segment.compactRevision <= target {
                    batch.compactRevision = max(batch.compactRevision, segment.compactRevision)
                }
                let isFull =
                    batch.rows.count >= Self.rowsInTransaction || batch.bytes >= min(Self.bytesInTransaction, compactedTogether)
                guard isFull || number == ranges.count - 1 else { continue }
                var rest = batch.rows[...]
                while !rest.isEmpty { try write(&rest, batch.leases, to: file) }
                try history.wrote(batch.bytes, upTo: reached, compactRevision: batch.compactRevision)
                batch = Batch()
            }
            try history.finish()
        } catch { throw CommandFailure(reason: error) }
    }

    /// Resets the leases here too, because etcdutl may restore the result. A NOSPACE of the old cluster would refuse every write.
    private func reset(_ file: PageFile, keepsAlarms: Bool) throws {
        let transaction = try file.beginWrite()
        try transaction.resetLeases()
        if !keepsAlarms { try transaction.clearAlarms() }
        // The result is not the state at any entry, so a repair must not apply a WAL to it.
        try transaction.bucket(BucketName.meta.name)?.put(MetaKey.consistentIndex, MetaKey.number(0))
        try transaction.commit()
    }

    /// Commits as many of the rows as fit into one transaction, and removes them from `rows`.
    private func write(_ rows: inout ArraySlice<ChangeSegment.Row>, _ ttls: [Int64: Int64], to file: PageFile) throws {
        let transaction = try file.beginWrite()
        let keys = try transaction.createBucketIfMissing(BucketName.key.name)
        let leases = try transaction.createBucketIfMissing(BucketName.lease.name)
        var (count, bytes) = (0, 0)
        while count < Self.rowsInTransaction, bytes < Self.bytesInTransaction, let row = rows.popFirst() {
            (count, bytes) = (count + 1, bytes + row.value.count)
            try keys.put(row.key, row.value)
            guard row.key.count == 17, let lease = try? KeyValue(decoding: row.value).lease, lease != 0 else { continue }
            let name = withUnsafeBytes(of: lease.bigEndian) { Array($0) }
            guard try leases.value(name) == nil else { continue }
            let seconds = ttls[lease] ?? Self.lostLeaseSeconds
            try leases.put(name, LeaseRecord(id: lease, ttl: seconds).encoded())
        }
        try transaction.commit()
    }

    private func appendDigest(_ path: String) throws(CommandFailure) {
        var (hash, size) = (SHA256(), 0)
        var progress = TerminalProgress("computing the checksum")
        defer { progress.clear() }
        try FilePieces.read(path, on: disk) { (piece) throws(CommandFailure) in
            hash.update(piece)
            size += piece.count
            progress.show(ByteSize.decimal(Int64(size)))
        }
        let digest = hash.finish()
        do throws(DiskError) {
            let file = try disk.open(path, .readWrite)
            defer { file.close() }
            try digest.withBytes { (digest) throws(DiskError) in try file.write(digest, at: size) }
            try file.sync()
        } catch { throw CommandFailure(storage: error) }
    }
}
