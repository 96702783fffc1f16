import Bytes
import CommandLine
import DataFiles
import EtcdAPI
import Host
import Raft
import Records
import WAL

/// What the log and the snapshots of a data directory hold, read without changing anything.
public struct LogFacts: Equatable, Sendable {
    /// Entries after the newest snapshot, by what reads them.
    public struct Entries: Equatable, Sendable {
        var total = 0
        public var requests = 0
        /// Requests of the v2 API that change members or the version, as 3.5 writes them.
        public var bareV2 = 0
        /// Those of users.
        public var userV2 = 0
        public var authentication = 0
        /// Kinds of requests at which members of 3.4 end.
        var since35 = 0
        public var configurationChanges = 0
        /// Numbers of request kinds that no release from 3.4 to 3.7 knows.
        var unknownFields: [Int] = []
        /// Indexes of entries that add a user or role whose name is too long to be stored.
        var namesTooLong: [UInt64] = []
    }

    public var memberID: UInt64 = 0
    public var clusterID: UInt64 = 0
    public var segments = 0
    public var snapshotIndex: UInt64 = 0
    public var snapshotTerm: UInt64 = 0
    /// First to last entry after the snapshot; nil where there is none.
    public var range: ClosedRange<UInt64>?
    public var term: UInt64 = 0
    /// Of the last entry, or of the snapshot where nothing follows it.
    public var lastTerm: UInt64 = 0
    public var commit: UInt64 = 0
    public var entries = Entries()
    /// By the snapshot.
    public var clusterVersion: String?
    /// By the snapshot.
    public var confState = ConfState()
    /// Users' keys in the v2 store.
    public var v2Keys = 0
    /// What a crash left half done, which a start mends.
    public var notes: [String] = []

    /// Everything damaged is named with file and place.
    public init(_ directory: DataDirectory, on disk: any Disk) throws(CommandFailure) {
        do {
            let saved = try SavedLog(directory, on: disk)
            for broken in saved.broken { notes.append("\(directory.snapshotPath)/\(broken.file) is corrupt: \(broken.reason)") }
            var start = SnapshotMarker()
            if let snapshot = saved.snapshot {
                start = SnapshotMarker(index: snapshot.index, term: snapshot.term)
                confState = snapshot.confState
                clusterVersion = try MembershipRecord(decodingV2Store: snapshot.data).clusterVersion?.description
                v2Keys = try MembershipRecord.userKeys(inV2Store: snapshot.data)
            }
            snapshotIndex = start.index
            snapshotTerm = start.term
            segments = try disk.list(directory.walPath).count { $0.hasSuffix(".wal") }
            try read(saved.replay)
        } catch {
            throw CommandFailure(reason: error)
        }
    }

    private mutating func read(_ replay: Replay) throws {
        let metadata = try LogMetadata(decoding: replay.metadata)
        memberID = metadata.member
        clusterID = metadata.cluster
        term = replay.hardState.term
        commit = replay.hardState.commit
        lastTerm = replay.entries.last?.term ?? snapshotTerm
        if let first = replay.entries.first, let last = replay.entries.last { range = first.index...last.index }
        if let tail = replay.tornTail {
            notes.append("\(tail.file) ends in a torn write at offset \(tail.offset): \(tail.reason)")
        }
        for entry in replay.entries { count(entry) }
    }

    private mutating func count(_ entry: Entry) {
        entries.total += 1
        guard entry.kind == .normal else { return entries.configurationChanges += 1 }
        guard !entry.data.isEmpty else { return }
        if let request = try? InternalRaftRequest(outline: entry.data) {
            entries.requests += 1
            let name: ByteText? =
                switch request.request {
                case .authUserAdd(let add): add.name
                case .authRoleAdd(let add): add.name
                default: nil
                }
            if let name, name.bytes.count > longestNameInRecords { entries.namesTooLong.append(entry.index) }
            if request.request?.kind.concern == .users { entries.authentication += 1 }
            switch request.request {
            case .authStatus, .clusterVersionSet, .clusterMemberAttrSet, .downgradeInfoSet, .downgradeVersionTest:
                entries.since35 += 1
            default: break
            }
            if request.request == nil, !entries.unknownFields.contains(request.unknownField) {
                entries.unknownFields.append(request.unknownField)
            }
        } else if let request = try? V2Request(decoding: entry.data), request.writesUserKeys {
            entries.userV2 += 1
        } else {
            entries.bareV2 += 1
        }
    }
}
