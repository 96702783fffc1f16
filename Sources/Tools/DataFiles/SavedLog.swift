import CommandLine
import Host
import PageStore
import Raft
import Records
import StoredCluster
import WAL

/// The newest snapshot of a member's directory, and the log behind it.
public struct SavedLog {
    public let snapshot: Snapshot?
    /// Snapshots that are newer, and damaged.
    public let broken: [SnapshotDirectory.Broken]
    public private(set) var replay: Replay

    /// - Parameters:
    ///   - disk: damaged snapshots are set aside on it, so where nothing may change it is a ``RehearsalDisk``.
    ///   - pages: of the page file, if the caller has locked it.
    public init(_ directory: DataDirectory, on disk: any Disk, pages: ReadTransaction? = nil) throws {
        let markers = try WriteAheadLog.snapshotMarkers(disk, directory.walPath)
        let loaded = try SnapshotDirectory(disk, path: directory.snapshotPath).loadNewest(matching: markers)
        let derived: PageFileSnapshot? = try PageFileSnapshot(
            directory, on: disk, markers: markers, saved: loaded.snapshot, pages: pages)
        snapshot = derived?.snapshot ?? loaded.snapshot
        broken = loaded.broken
        replay = try WriteAheadLog.read(
            disk, directory.walPath,
            from: derived?.logStart ?? SnapshotMarker(index: snapshot?.index ?? 0, term: snapshot?.term ?? 0))
        replay.dropEntries(through: snapshot?.index ?? 0)
    }
}

/// Whether users have stored keys through the v2 API, by the newest snapshot.
public struct V2StoreCheck {
    public let findsKeysOfUsers: Bool

    public init(_ directory: DataDirectory, on disk: any Disk) throws(CommandFailure) {
        let disk = RehearsalDisk(on: disk)
        do {
            try Self.require(directory.walPath, on: disk)
            // A member that never got to a log has no keys either.
            guard try WriteAheadLog.exists(disk, directory.walPath) else {
                findsKeysOfUsers = false
                return
            }
            try Self.require(directory.snapshotPath, on: disk)
            let markers = try WriteAheadLog.snapshotMarkers(disk, directory.walPath)
            let snapshot = try SnapshotDirectory(disk, path: directory.snapshotPath).loadNewest(matching: markers).snapshot
            findsKeysOfUsers =
                try snapshot.map { try !$0.data.isEmpty && MembershipRecord.userKeys(inV2Store: $0.data) > 0 } ?? false
        } catch {
            throw CommandFailure(reason: error)
        }
    }

    private static func require(_ path: String, on disk: any Disk) throws {
        guard try disk.exists(path) else { throw CommandFailure("open \(path): no such file or directory") }
    }
}
