import Bytes
import CommandLine
import DataFiles
import EtcdAPI
import Host
import MVCC
import PageStore
import Raft
import Records
import WAL

/// Copies the directory of a stopped member to one that nobody of the old cluster belongs to. Started with `--force-new-cluster` it begins a
/// new cluster with the same keys.
struct DirectoryBackup {
    let files: StoppedFiles
    let source: DataDirectory
    let target: DataDirectory
    /// Without them the copy holds what users stored through the v2 API, and nothing else.
    let holdsKeys: Bool
    /// The id of the only member that the copy names, which no cluster has.
    let member: MemberID

    private static let permissions: UInt32 = 0o700

    private var members: [MemberRecord] {
        [MemberRecord(id: member, name: "etcdctl-v2-backup", peerURLs: ["http://use-flag--force-new-cluster:2080"])]
    }
    private var confState: ConfState { ConfState(voters: [member]) }

    /// Looks at everything before it writes anything.
    func run() throws(CommandFailure) {
        let disk = files.disk
        do {
            let pages = try holdsKeys ? files.open(source.pageFilePath) : nil
            defer { pages?.close() }
            let log = try SavedLog(source, on: RehearsalDisk(on: disk))
            for path in [target.memberPath, target.walPath] where try disk.exists(path) && !disk.list(path).isEmpty {
                throw CommandFailure("\(path) is not empty")
            }
            do {
                try disk.createDirectory(target.snapshotPath, permissions: Self.permissions)
                _ = try pages?.beginRead().defragment(into: target.pageFilePath, disk: disk)
                try adapt(log.replay.hardState)
                try write(log)
            } catch {
                // A half-made copy would be taken for a whole one. None of it was there before.
                try? disk.removeTree(target.memberPath)
                try? disk.removeTree(target.walPath)
                throw error
            }
        } catch {
            throw CommandFailure(reason: error)
        }
    }

    private func adapt(_ state: HardState) throws {
        var options = PageFileOptions()
        options.growthStep = 0
        let file = try PageFile.open(disk: files.disk, path: target.pageFilePath, options: options)
        defer { file.close() }
        if !holdsKeys { try PageCommitter(file).createBuckets() }
        let transaction = try file.beginWrite()
        // The new cluster agrees on a version of its own.
        if try transaction.bucket(BucketName.cluster.name) != nil { try transaction.deleteBucket(BucketName.cluster.name) }
        _ = try transaction.createBucketIfMissing(BucketName.cluster.name)
        try transaction.replaceMembers(by: members)
        let meta = try transaction.createBucketIfMissing(BucketName.meta.name)
        try meta.put(MetaKey.confState, confState.metaJSON)
        if !holdsKeys {
            try meta.put(MetaKey.consistentIndex, MetaKey.number(state.commit))
            try meta.put(MetaKey.term, MetaKey.number(state.term))
        }
        try transaction.commit()
    }

    private func write(_ saved: SavedLog) throws {
        let parent = target.walPath.split(separator: "/", omittingEmptySubsequences: false).dropLast().joined(separator: "/")
        if !parent.isEmpty { try files.disk.createDirectory(parent, permissions: Self.permissions) }
        if var snapshot = saved.snapshot {
            snapshot.data = try translated(snapshot.data)
            snapshot.confState = confState
            try SnapshotDirectory(files.disk, path: target.snapshotPath).save(snapshot)
        }
        var log = try WriteAheadLog.create(files.disk, target.walPath, metadata: saved.replay.metadata)
        if let snapshot = saved.snapshot {
            _ = try log.saveSnapshotMarker(SnapshotMarker(index: snapshot.index, term: snapshot.term, confState: confState))
        }
        _ = try log.append(saved.replay.hardState, saved.replay.entries.map { kept($0) }, sync: true)
        try log.close()
    }

    /// An entry as the copy has it. What it has no use for becomes an empty entry, so that all others keep their places.
    func kept(_ entry: Entry) -> Entry {
        let nothing = Entry(term: entry.term, index: entry.index)
        guard entry.kind == .normal else { return nothing }
        if entry.data.isEmpty { return entry }
        if let request = try? InternalRaftRequest(outline: entry.data) {
            if case .clusterMemberAttrSet = request.request { return nothing }
            return holdsKeys ? entry : nothing
        }
        guard let request = try? V2Request(decoding: entry.data) else { return entry }
        return request.path.hasPrefix("/0/members/") && request.path.hasSuffix("/attributes") ? nothing : entry
    }

    /// The v2 store with the copy's only member; what users keep in it stays.
    private func translated(_ store: [UInt8]) throws -> [UInt8] {
        let membership = MembershipRecord(
            members: members, clusterVersion: try MembershipRecord(decodingV2Store: store).clusterVersion)
        let depth = 2 * JSON.maximumDepth
        let path = ["Root", "Children", "0"]
        let cluster = try JSON(parsing: membership.v2Store, maximumDepth: depth)
        guard let own = path.reduce(Optional(cluster), { $0?[$1] }) else { return membership.v2Store }
        return try JSON(parsing: store, maximumDepth: depth).replacing(path[...], by: own).bytes()
    }
}

extension JSON {
    /// The same value, but for what stands at the end of a path of names.
    func replacing(_ path: ArraySlice<String>, by value: JSON) -> JSON {
        guard let name = path.first else { return value }
        guard case .object(let fields) = self else { return self }
        return .object(fields.map { $0.name == name ? Field(name, $0.value.replacing(path.dropFirst(), by: value)) : $0 })
    }
}
