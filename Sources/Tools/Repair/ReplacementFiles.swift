import CommandLine
import DataFiles
import Glibc
import Host
import LinuxHost
import MVCC
import Member
import PageStore
import Records
import WAL

/// What a replacement reads and changes in a stopped member's directory.
struct ReplacementFiles {
    let directory: DataDirectory
    let disk = LinuxDisk()

    var hasLog: Bool { (try? WriteAheadLog.exists(disk, directory.walPath)) == true }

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

    /// The members that the page file lists; none if it cannot be read.
    func storedMembers() -> [MemberRecord] {
        do {
            let file = try PageFile.openReadOnly(directory.pageFilePath, on: disk)
            defer { file.close() }
            let pages = try file.beginRead()
            defer { withExtendedLifetime(pages) {} }
            var members: [MemberRecord] = []
            try pages.bucket(BucketName.members.name)?.forEachEntry {
                members.append(try MemberRecord(decodingJSON: [UInt8]($1)))
            }
            return members
        } catch {
            return []
        }
    }

    /// Renames the directories of the log and of the page file. The log goes first: no release starts on a page file without one.
    /// - Returns: their new paths, including those of an interrupted run.
    func moveAside(of member: UInt64) throws(CommandFailure) -> [String] {
        var kept: [String] = []
        do throws(DiskError) {
            for var path in [directory.walPath, directory.snapshotPath] {
                while path.count > 1, path.hasSuffix("/") { path.removeLast() }
                let first = "\(path).damaged-\(hexadecimal(member))"
                kept += try SetAside.move(path, to: first, .numbers { "\(first)-\($0)" }, on: disk)
            }
        } catch { throw CommandFailure("\(error)") }
        return kept
    }
}
