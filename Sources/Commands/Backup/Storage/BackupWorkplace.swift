import Glibc
import Host

/// The directory in which a host prepares a full backup. Whoever prepares one holds its lock, so that nobody else removes or overwrites what is
/// half done.
final class BackupWorkplace {
    let path: String
    private let lock: any DiskFile

    /// What an interrupted backup has left goes.
    init(_ path: String, on disk: any Disk) throws(CommandFailure) {
        self.path = path
        do throws(DiskError) {
            try disk.createDirectory(path, permissions: 0o700)
            lock = try disk.open(path + "/.lock", .readWriteCreating(permissions: 0o600))
            guard try lock.tryLock(.flockExclusive) else {
                lock.close()
                throw DiskError(operation: "lock", path: path, code: EAGAIN, reason: "another full backup is being made there")
            }
            for name in try disk.list(path) where name.hasPrefix("full-") && name.hasSuffix(DirectoryStorage.unfinished) {
                try disk.removeTree(path + "/" + name)
            }
        } catch { throw CommandFailure(storage: error) }
    }

    deinit { lock.close() }

    /// Everything else on the disk goes on to work: there has to be room for two copies of the database.
    static func checkRoom(in path: String, for size: Int64) throws(CommandFailure) {
        var room = statvfs()
        guard statvfs(path, &room) == 0 else { throw CommandFailure("\(path): \(String(cString: strerror(errno)))", exitCode: 6) }
        let free = Int64(clamping: UInt64(room.f_bavail).multipliedReportingOverflow(by: UInt64(room.f_frsize)).partialValue)
        guard free / 2 >= size else {
            throw CommandFailure(
                "\(path): \(decimalSize(free)) are free, and a backup of \(decimalSize(size)) wants twice its size", exitCode: 6)
        }
    }

    /// Where a file stands while it is being made.
    func unfinished(_ name: String) -> String { "\(path)/full-\(name)\(DirectoryStorage.unfinished)" }
}
