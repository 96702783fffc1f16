import Bytes
import CommandLine
import Configuration
import Daemon
import Glibc
import Host

/// The directory in which a host prepares a full backup. Whoever prepares one holds its lock, so that nobody else removes or overwrites what is
/// half done.
final class BackupWorkplace {
    let path: String
    private let lock: any DiskFile

    private static let busy = "another full backup is in progress"

    /// What an interrupted backup has left goes.
    /// - Parameter whileBusy: called between two attempts to take the lock; without it a lock that is taken is an error.
    init(_ path: String, on disk: any Disk, whileBusy: (() -> Void)? = nil) throws(CommandFailure) {
        self.path = path
        do throws(DiskError) {
            try disk.createDirectory(path, permissions: 0o700)
            lock = try disk.open(path + "/.lock", .readWriteCreating(permissions: 0o600))
            while try !lock.tryLock(.flockExclusive) {
                guard let whileBusy else {
                    lock.close()
                    throw DiskError(operation: "lock", path: path, code: EAGAIN, reason: Self.busy)
                }
                whileBusy()
            }
            for name in try disk.list(path) where name.hasPrefix("full-") && name.hasSuffix(DirectoryStorage.unfinished) {
                try disk.removeTree(path + "/" + name)
            }
        } catch { throw CommandFailure(storage: error) }
    }

    deinit { lock.close() }

    /// Blocks while another full backup is being made, and reports that once.
    /// - Returns: nil if it had to wait: what the caller knew about the cluster may be outdated by then.
    static func acquire(_ path: String, on disk: any Disk, report: @escaping (String) -> Void) throws(CommandFailure)
        -> BackupWorkplace?
    {
        var hasWaited = false
        let workplace = try BackupWorkplace(path, on: disk) {
            if !hasWaited { report("\(path): \(busy); waiting for it") }
            hasWaited = true
            usleep(100_000)
        }
        return hasWaited ? nil : workplace
    }

    static func freeSpace(in path: String) throws(CommandFailure) -> Int64 {
        var room = statvfs()
        guard statvfs(path, &room) == 0 else { throw CommandFailure("\(path): \(String(cString: strerror(errno)))", exitCode: 6) }
        return Int64(clamping: UInt64(room.f_bavail).multipliedReportingOverflow(by: UInt64(room.f_frsize)).partialValue)
    }

    /// Everything else on the disk goes on to work: there has to be room for two copies of the database.
    static func checkRoom(in path: String, for size: Int64, beside member: MemberConfiguration?) throws(CommandFailure) {
        let free = try freeSpace(in: path)
        guard free / 2 >= size else {
            throw CommandFailure(
                "\(path): \(ByteSize.decimal(free)) is free, but a backup of \(ByteSize.decimal(size)) needs twice its size",
                exitCode: 6)
        }
        // The snapshot is deleted once it has been compressed.
        guard let obstacle = DiskReserve(member).obstacle(at: path, permanent: max(1, size), temporary: size) else { return }
        throw CommandFailure(
            "\(path): \(obstacle): enlarge the disk, store backups elsewhere, keep fewer, or lower quota-backend-bytes",
            exitCode: 6)
    }

    /// Where a file stands while it is being made.
    func unfinished(_ name: String) -> String { "\(path)/full-\(name)\(DirectoryStorage.unfinished)" }
}
