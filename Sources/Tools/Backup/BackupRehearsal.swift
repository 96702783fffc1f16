import Bytes
import CommandLine
import Configuration
import Daemon
import DataFiles
import Glibc
import LinuxHost
import OfflineMember
import PageStore
import Records
import StateMachine
import WAL

/// Restores a snapshot into a directory of its own and opens that as a member would. Nothing is left of it.
enum BackupRehearsal {
    /// Seconds between two that the service makes by itself.
    static let interval: Int64 = 7 * 86_400
    private static let noteName = "/.rehearsed"

    /// Seconds of the Unix epoch; 0 before the first time.
    static func last(in spool: String) -> Int64 {
        SmallFile.read(spool + noteName).flatMap {
            TimeText.parse(String(decoding: $0, as: UTF8.self).filter { !$0.isWhitespace })
        } ?? 0
    }

    /// Where that fails, the next backup is rehearsed too.
    static func note(at time: Int64, in spool: String) {
        _ = SmallFile.write(Array("\(TimeText.text(time))\n".utf8), to: spool + noteName, permissions: 0o644)
    }

    /// Throws unless the snapshot's file system can hold a copy of it that grows by one step, and a preallocated WAL segment.
    static func checkSpace(for snapshot: String, beside member: MemberConfiguration?) throws(CommandFailure) {
        var status = stat()
        guard stat(snapshot, &status) == 0 else {
            throw CommandFailure("\(snapshot): \(String(cString: strerror(errno)))", exitCode: 6)
        }
        let smallFiles = 1 << 20
        let needed = Int64(status.st_size + PageFileOptions().growthStep + WriteAheadLog.Options().segmentSize + smallFiles)
        let free = try BackupWorkplace.freeSpace(in: snapshot)
        guard free >= needed else {
            throw CommandFailure(
                "a test restore needs \(ByteSize.decimal(needed)), but only \(ByteSize.decimal(free)) is free", exitCode: 6)
        }
        if let obstacle = DiskReserve(member).obstacle(at: snapshot, temporary: needed) {
            throw CommandFailure("a test restore does not fit: \(obstacle)", exitCode: 6)
        }
    }

    /// - Parameter path: of the directory, which is made beside the snapshot.
    static func run(_ snapshot: String, in path: String, beside member: MemberConfiguration?) throws(CommandFailure) {
        try checkSpace(for: snapshot, beside: member)
        let (disk, directory) = (LinuxDisk(), DataDirectory(path + "/default.etcd"))
        defer { try? disk.removeTree(path) }
        do {
            let founder = NamedMember(name: "default", peerURLs: ["http://localhost:2380"])
            try SnapshotRestoration(
                disk: disk, source: snapshot, directory: directory, founders: Bootstrap.founders([founder], token: ""),
                name: founder.name, revisionBump: Int64(BackupRestoration.bump)
            ).run()
            let refusals = try DirectoryCheck(directory, on: disk).refusals
            guard refusals.isEmpty else {
                throw CommandFailure("a member cannot start from this snapshot: \(refusals.joined(separator: "; "))")
            }
        } catch { throw CommandFailure(reason: error) }
    }
}
