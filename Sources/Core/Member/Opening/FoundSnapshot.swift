import Bytes
import Host
import PageStore
import Raft
import Records
import StoredCluster
import WAL

/// The snapshot that a member starts from; empty if it starts from the beginning of its log.
struct FoundSnapshot {
    var marker = SnapshotMarker()
    var confState = ConfState()
    var membership = MembershipRecord()
    /// Of the v2 store.
    var userKeys = 0
    /// Newer snapshot files that were damaged and have been set aside.
    var broken: [SnapshotDirectory.Broken] = []
    /// Set if it has no file and marker yet.
    var derived: PageFileSnapshot?

    var logStart: SnapshotMarker { derived?.logStart ?? marker }
    var notices: [OpenedMember.Notice] { broken.map { .brokenSnapshot(file: $0.file, reason: $0.reason) } }
}

extension FoundSnapshot {
    init(newestIn directory: DataDirectory, on disk: any Disk, pages: ReadTransaction? = nil, readsWholeLog: Bool = true)
        throws(MemberFailure)
    {
        let files: SnapshotDirectory = SnapshotDirectory(disk, path: directory.snapshotPath)
        func load(_ markers: [SnapshotMarker]) throws(MemberFailure) -> SnapshotDirectory.Loaded {
            do { return try files.loadNewest(matching: markers) } catch { throw .snapshot(error) }
        }
        // Most of the WAL is older than the newest snapshot, and a start needs it only if that snapshot is unusable.
        let newest: LogIndex = readsWholeLog ? 0 : (try? files.newestOwnIndex()) ?? 0
        var markers: [SnapshotMarker] =
            newest == 0 ? [] : (try? WriteAheadLog.snapshotMarkers(disk, directory.walPath, from: newest)) ?? []
        var loaded: SnapshotDirectory.Loaded = try load(markers)
        if loaded.snapshot?.index != newest {
            do throws(WALError) { markers = try WriteAheadLog.snapshotMarkers(disk, directory.walPath) } catch {
                throw .log(error)
            }
            let broken: [SnapshotDirectory.Broken] = loaded.broken
            loaded = try load(markers)
            loaded.broken = broken + loaded.broken
        }
        self.init(broken: loaded.broken)
        do { derived = try PageFileSnapshot(directory, on: disk, markers: markers, saved: loaded.snapshot, pages: pages) } catch {
            throw .directory("\(error)")
        }
        try start(from: derived?.snapshot ?? loaded.snapshot)
    }

    mutating func start(from snapshot: Snapshot?) throws(MemberFailure) {
        guard let snapshot else { return }
        marker = SnapshotMarker(index: snapshot.index, term: snapshot.term, confState: snapshot.confState)
        confState = snapshot.confState
        do throws(DecodeError) {
            membership = try MembershipRecord(decodingV2Store: snapshot.data)
            userKeys = try MembershipRecord.userKeys(inV2Store: snapshot.data)
        } catch {
            throw .directory("the membership in the snapshot at index \(snapshot.index) cannot be read: \(error)")
        }
    }
}

extension LogMetadata {
    init(_ bytes: [UInt8], in directory: DataDirectory) throws(MemberFailure) {
        guard let decoded = try? LogMetadata(decoding: bytes) else {
            throw .directory("\(directory.walPath): the WAL metadata cannot be decoded")
        }
        self = decoded
    }
}

extension PageFileSnapshot {
    /// Writes what later starts, and releases up to 3.7, look for.
    func save(in snapshots: SnapshotDirectory, _ log: inout WriteAheadLog) throws(MemberFailure) {
        do { try snapshots.save(snapshot) } catch { throw .snapshot(error) }
        guard snapshot.index > logStart.index else { return }
        do {
            try log.saveSnapshotMarker(SnapshotMarker(index: snapshot.index, term: snapshot.term, confState: snapshot.confState))
        } catch {
            throw .log(error)
        }
    }
}
