import CommandLine
import Glibc
import Host
import LinuxHost
import Member
import Records
import WAL

/// What a replacement reads and changes in a stopped member's directory.
struct ReplacementFiles {
    let directory: DataDirectory
    let disk = LinuxDisk()

    var hasLog: Bool { (try? WriteAheadLog.exists(disk, directory.walPath)) != false }

    /// The old member's WAL remains if an earlier run was given the wrong `--wal-dir`.
    func isUnfinished(_ record: ReplacementRecord) -> Bool {
        record.newID == nil || !hasLog || WriteAheadLog.salvageMetadata(disk, directory.walPath)?.member == record.oldID
    }

    /// Keeps other repairs out until the descriptor is closed.
    func lock() throws(CommandFailure) -> CInt {
        let descriptor = open(directory.memberPath, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw CommandFailure("open \(directory.memberPath): \(String(cString: strerror(errno)))") }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            close(descriptor)
            throw CommandFailure("another repair of \(directory.path) is running", exitCode: CommandFailure.inUse)
        }
        return descriptor
    }

    func record() throws(CommandFailure) -> ReplacementRecord? {
        do throws(MemberFailure) { return try ReplacementRecord.read(disk, directory) } catch { throw CommandFailure("\(error)") }
    }

    /// Atomic and durable. The file belongs to the member's user, who reads and removes it.
    func save(_ record: ReplacementRecord) throws(CommandFailure) {
        let path = ReplacementRecord.path(in: directory)
        do throws(DiskError) {
            try SmallFile.replace(path, with: record.json, permissions: 0o600, ownedLikeDirectory: true)
        } catch { throw CommandFailure("\(error)") }
    }

    func storedMembers() -> [MemberRecord] { directory.storedMembers(on: disk) }

    func moveAside(of member: UInt64) throws(CommandFailure) -> [String] {
        do { return try directory.setAside(of: member, on: disk) } catch { throw CommandFailure("\(error)") }
    }
}
