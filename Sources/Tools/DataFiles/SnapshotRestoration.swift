import CommandLine
import Digests
import Host
import LinuxHost
import MVCC
import PageStore
import Raft
import Records
import StoredCluster
import Synchronization
import WAL

/// Makes the data directory of one member of a new cluster out of a saved database: the keys and leases stay, the membership is
/// the new cluster's, and a log begins that holds nothing but its founding.
public struct SnapshotRestoration {
    let disk: any Disk
    /// The saved database: pages, and behind them the SHA-256 of all of them.
    let source: String
    let directory: DataDirectory
    /// In rising order of ids.
    let founders: [MemberRecord]
    /// Which of the founders this member is.
    let name: String
    /// Takes a file without its digest, or with a wrong one: a database that was copied rather than saved.
    let skipsHashCheck: Bool
    /// Revisions added to the newest one, and everything before counted as compacted, so that clients which saw later revisions
    /// than those saved notice instead of missing changes. Nothing happens for 0.
    let revisionBump: Int64
    /// Makes the cluster id depend on the data. Otherwise it is the one that etcdutl gives.
    let derivesClusterID: Bool

    public init(
        disk: any Disk, source: String, directory: DataDirectory, founders: [MemberRecord], name: String,
        skipsHashCheck: Bool = false, revisionBump: Int64 = 0, derivesClusterID: Bool = false
    ) {
        (self.disk, self.source, self.directory, self.founders, self.name) = (disk, source, directory, founders, name)
        (self.skipsHashCheck, self.revisionBump, self.derivesClusterID) = (skipsHashCheck, revisionBump, derivesClusterID)
    }

    private static let digestSize = 32
    private static let permissions: UInt32 = 0o700
    /// Bytes after which the disk is given them. One that begins at the final sync only makes a restoration a third longer.
    private static let writtenBackTogether = 64 << 20

    /// Creates the directory, which must not exist, and leaves nothing behind where it fails.
    /// - Returns: the cluster id.
    @discardableResult
    public func run() throws(CommandFailure) -> UInt64 {
        guard let own = founders.first(where: { $0.name == name }) else {
            throw CommandFailure("couldn't find local name \"\(name)\" in the initial cluster configuration")
        }
        do {
            let file = try disk.open(source, .readOnly)
            defer { file.close() }
            let (pages, hasDigest) = try Self.layout(of: file, skipsHashCheck: skipsHashCheck)
            for path in [directory.path, directory.walPath] where try disk.exists(path) {
                throw CommandFailure("\(path) already exists")
            }
            do {
                try disk.createDirectory(directory.snapshotPath, permissions: Self.permissions)
                try Self.copy(file, pages, to: directory.pageFilePath, on: disk, checksDigest: hasDigest && !skipsHashCheck)
                try disk.syncDirectory(directory.snapshotPath)
                let cluster = try adapt(raisingRevisionTo: nil)
                try writeLog(LogMetadata(member: own.id, cluster: cluster))
                return cluster
            } catch {
                // A half-made directory would be taken for a member's, and refuse the next attempt. None of it was there before.
                try? disk.removeTree(directory.path)
                try? disk.removeTree(directory.walPath)
                throw error
            }
        } catch let error as CommandFailure {
            throw error
        } catch {
            throw CommandFailure("\(error)")
        }
    }

    /// Makes a cluster of one member out of a directory that holds nothing but a page file.
    /// - Parameter revision: if given, the cluster starts there, and all earlier revisions count as compacted.
    public static func adopt(_ directory: DataDirectory, on disk: any Disk, as member: MemberRecord, revision: Int64?) throws {
        let restoration = SnapshotRestoration(
            disk: disk, source: directory.pageFilePath, directory: directory, founders: [member], name: member.name)
        try restoration.writeLog(LogMetadata(member: member.id, cluster: restoration.adapt(raisingRevisionTo: revision)))
    }

    // MARK: the saved file

    /// Makes a page file out of a saved database, whose digest is checked if it has one.
    public static func copyPages(of source: String, to path: String, on disk: any Disk) throws {
        let file: any DiskFile = try disk.open(source, .readOnly)
        defer { file.close() }
        let (pages, hasDigest) = try layout(of: file, skipsHashCheck: true)
        try copy(file, pages, to: path, on: disk, checksDigest: hasDigest)
    }

    /// How many bytes of pages the file has, and whether their digest follows.
    private static func layout(of file: any DiskFile, skipsHashCheck: Bool) throws -> (pages: Int, hasDigest: Bool) {
        let size = try file.size()
        try PageFile.judge(file, path: file.path)
        // Pages are multiples of a disk's sectors, so what is over is a digest.
        guard size % 512 == Self.digestSize else {
            guard skipsHashCheck else { throw CommandFailure("snapshot missing hash but --skip-hash-check=false") }
            return (size, false)
        }
        return (size - Self.digestSize, true)
    }

    private static func checkDigest(_ found: [UInt8], of file: any DiskFile, at pages: Int) throws {
        var told = [UInt8](repeating: 0, count: Self.digestSize)
        _ = try told.withUnsafeMutableBytes { try file.read(at: pages, into: $0) }
        guard told == found else {
            throw CommandFailure("expected sha256 [\(Self.list(told))], got [\(Self.list(found))]")
        }
    }

    private static func list(_ bytes: [UInt8]) -> String { bytes.map { "\($0)" }.joined(separator: " ") }

    public static func forEachPiece(
        of file: any DiskFile, _ size: Int, _ body: (UnsafeRawBufferPointer, _ offset: Int) throws -> Void
    ) throws {
        let piece = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 20, alignment: 4096)
        defer { piece.deallocate() }
        var offset = 0
        while offset < size {
            let part = UnsafeMutableRawBufferPointer(rebasing: piece[..<min(piece.count, size - offset)])
            guard try file.read(at: offset, into: part) == part.count else {
                throw CommandFailure("\(file.path) was truncated while being read")
            }
            try body(UnsafeRawBufferPointer(part), offset)
            offset += part.count
        }
    }

    // MARK: the directory

    /// The digest is found on the way: a large file is read once. Another thread finds it, which is a quarter of the work.
    private static func copy(_ file: any DiskFile, _ size: Int, to path: String, on disk: any Disk, checksDigest: Bool) throws {
        let target = try disk.open(path, .createNew(permissions: 0o600))
        defer { target.close() }
        let hash = Mutex(SHA256())
        var writtenBack = 0
        var progress = TerminalProgress("writing the data directory")
        defer { progress.clear() }
        try Self.forEachPiece(of: file, size) { bytes, offset in
            // Both threads only read the bytes, and this one waits for the other before they change.
            nonisolated(unsafe) let shared = bytes
            let update: @Sendable () -> Void = { hash.withLock { $0.update(shared) } }
            let hashing = checksDigest ? DaemonThread.attempt("digest", update) : nil
            if checksDigest, hashing == nil { update() }
            defer { hashing?.join() }
            try target.write(bytes, at: offset)
            let end = offset + bytes.count
            progress.show(done: end, of: size)
            guard end - writtenBack >= Self.writtenBackTogether else { return }
            try target.writeBack(writtenBack..<end, waits: false)
            writtenBack = end
        }
        if checksDigest { try checkDigest(hash.withLock { $0.finish() }, of: file, at: size) }
        try target.sync()
    }

    /// The membership and the place in the log of the old cluster give way to the new one's, in one transaction.
    /// - Returns: the cluster id.
    private func adapt(raisingRevisionTo revision: Int64?) throws -> UInt64 {
        let file = try PageFile.open(disk: disk, path: directory.pageFilePath)
        defer { file.close() }
        if let reason = try file.beginRead().refusalOfRelease(source) { throw CommandFailure(reason) }
        let transaction = try file.beginWrite()
        for bucket in [BucketName.key, .meta] where try transaction.bucket(bucket.name) == nil {
            throw CommandFailure(
                "\(source) is not an etcd database: it has no bucket \"\(String(decoding: bucket.name, as: UTF8.self))\"")
        }
        let meta = try transaction.createBucketIfMissing(BucketName.meta.name)
        var keys = try transaction.createBucketIfMissing(BucketName.key.name).cursor()
        // A start creates such a file where the page file is missing.
        if skipsHashCheck, try meta.value(MetaKey.consistentIndex) == nil, try !keys.last() {
            throw CommandFailure("\(source) is empty: no member has written to it. Restore a backup instead")
        }
        try transaction.replaceMembers(by: founders)
        try transaction.resetLeases()
        try meta.put(MetaKey.consistentIndex, MetaKey.number(UInt64(founders.count)))
        try meta.put(MetaKey.term, MetaKey.number(1))
        try meta.put(MetaKey.confState, confState.metaJSON)
        if revisionBump > 0 || revision != nil { try transaction.raiseRevision(by: revisionBump, from: revision) }
        try transaction.commit()
        let base = MemberIdentity.clusterID(members: founders.map(\.id))
        guard derivesClusterID else { return base }
        return try RestoredClusterID.derive(from: file.beginRead(), base: base, withHistory: revisionBump == 0)
    }

    private var confState: ConfState { ConfState(voters: founders.map(\.id)) }

    /// The founding as every member of the cluster writes it, and a snapshot right behind it: the database begins there.
    private func writeLog(_ metadata: LogMetadata) throws {
        let parent = directory.walPath.split(separator: "/", omittingEmptySubsequences: false).dropLast().joined(separator: "/")
        if !parent.isEmpty { try disk.createDirectory(parent, permissions: Self.permissions) }
        var log = try WriteAheadLog.create(disk, directory.walPath, metadata: metadata.encoded())
        let entries = Founding.entries(of: founders)
        let index = LogIndex(entries.count)
        _ = try log.append(HardState(term: 1, vote: founders[0].id, commit: index), entries, sync: true)
        let snapshot = Snapshot(
            index: index, term: 1, confState: confState, data: MembershipRecord(members: founders).v2Store)
        try SnapshotDirectory(disk, path: directory.snapshotPath).save(snapshot)
        _ = try log.saveSnapshotMarker(SnapshotMarker(index: index, term: 1, confState: confState))
        try log.close()
    }
}
