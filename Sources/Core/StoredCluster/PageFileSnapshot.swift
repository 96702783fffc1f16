import Host
import PageStore
import Raft
import Records
import WAL

/// Takes the place of a snapshot without a v2 store. etcd's releases after 3.7 send none and write no `.snap` file, even while the
/// cluster version is 3.7. The membership then comes from the page file, where earlier releases may have left it wrong.
public struct PageFileSnapshot {
    /// The WAL's newest marker, from which it is read.
    public let logStart: SnapshotMarker
    /// With a v2 store. It is at the page file's applied index, since the membership is not known for any earlier one.
    public let snapshot: Snapshot

    /// nil if the `.snap` file is the place to start from, or the page file cannot replace it.
    /// - Parameters:
    ///   - saved: the newest `.snap` file that has a marker.
    ///   - pages: of the page file, if the caller has it open.
    public init?(
        _ directory: DataDirectory, on disk: any Disk, markers: [SnapshotMarker], saved: Snapshot?, pages: ReadTransaction? = nil
    ) throws {
        guard let marker = markers.max(by: { $0.index < $1.index }), let confState = marker.confState, marker.index > 0 else {
            return nil
        }
        func entries(after start: SnapshotMarker) -> [Entry]? {
            try? WriteAheadLog.read(disk, directory.walPath, from: start).entries
        }
        if saved?.lacksMembership != true {
            let start: SnapshotMarker = SnapshotMarker(index: saved?.index ?? 0, term: saved?.term ?? 0)
            if start.index == marker.index || entries(after: start)?.last?.index ?? 0 >= marker.index { return nil }
        }
        var stored: Stored? = try? pages.map(Stored.init) ?? Stored(directory.pageFilePath, on: disk)
        // A crash may have come between a leader's snapshot and the installation of its database.
        if stored?.index ?? 0 < marker.index { stored = try? Stored(receivedAt: marker.index, directory, on: disk) }
        guard let stored, stored.isReliable, let applied = entries(after: marker)?.filter({ $0.index <= stored.index }),
            (applied.last?.index ?? marker.index, applied.last?.term ?? marker.term) == (stored.index, stored.term)
        else { return nil }
        try stored.require(confState, after: applied)
        logStart = marker
        snapshot = Snapshot(index: stored.index, term: stored.term, confState: stored.confState, data: stored.membership.v2Store)
    }

    /// For a leader's snapshot, whose database has been received. nil if that cannot replace the v2 store.
    public static func membership(of snapshot: Snapshot, _ directory: DataDirectory, on disk: any Disk) throws
        -> MembershipRecord?
    {
        guard let stored = try Stored(receivedAt: snapshot.index, directory, on: disk), stored.isReliable else { return nil }
        try stored.require(snapshot.confState, after: [])
        return stored.membership
    }
}

extension Snapshot {
    /// It has no v2 store, or one with nothing in it.
    public var lacksMembership: Bool {
        data.isEmpty
            || (try? MembershipRecord(decodingV2Store: data))?.members.isEmpty == true
                && (try? MembershipRecord.userKeys(inV2Store: data)) == 0
    }
}

private struct MembershipMismatchError: Error, CustomStringConvertible {
    let description: String
}

/// What a page file says of Raft.
private struct Stored {
    let index: LogIndex
    let term: Term
    let membership: MembershipRecord

    init(_ pages: ReadTransaction) throws {
        (index, term, membership) = try (
            SmallBuckets.consistentIndex(pages), SmallBuckets.term(pages), MembershipRecord(storedIn: pages)
        )
    }

    init(_ path: String, on disk: any Disk) throws {
        var options: PageFileOptions = PageFileOptions()
        (options.isReadOnly, options.access) = (true, .read)
        let file: PageFile = try PageFile.open(disk: disk, path: path, options: options)
        defer { file.close() }
        try self.init(file.beginRead())
    }

    init?(receivedAt index: LogIndex, _ directory: DataDirectory, on disk: any Disk) throws {
        guard let path = try SnapshotDirectory(disk, path: directory.snapshotPath).database(at: index) else { return nil }
        try self.init(path, on: disk)
    }

    var isReliable: Bool { membership.clusterVersion.map { $0 >= ClusterVersion(3, 7) } ?? false }

    var confState: ConfState { membership.confState }

    /// Checks the members against Raft's configuration, with the changes among `entries`.
    func require(_ start: ConfState, after entries: [Entry]) throws {
        var (voters, learners): (Set<MemberID>, Set<MemberID>) = (Set(start.voters), Set(start.learners))
        var removed: Set<MemberID> = []
        // An addition that the cluster refused has left no trace.
        let known: Set<MemberID> = Set(membership.members.map(\.id) + membership.removed)
        let changes: [ConfigurationChange] = entries.filter { $0.kind != .normal }.compactMap {
            try? .init(decoding: $0.kind, $0.data)
        }
        for step in changes.flatMap(\.steps) where known.contains(step.member) && !removed.contains(step.member) {
            switch step.kind {
            case .addVoter: voters.insert(step.member)
            case .addLearner: learners.insert(step.member)
            case .remove: removed.insert(step.member)
            case .update: break
            }
        }
        let expected: ConfState = ConfState(
            voters: voters.subtracting(removed).sorted(), learners: learners.subtracting(voters).subtracting(removed).sorted())
        guard expected != confState || !start.votersOutgoing.isEmpty else { return }
        func text(_ state: ConfState) -> String {
            "voters \(state.voters.map(MemberIdentity.text)) and learners \(state.learners.map(MemberIdentity.text))"
        }
        throw MembershipMismatchError(
            description:
                "the snapshot has no v2 store, and the database at index \(index) has \(text(confState)), but Raft has \(text(expected))"
        )
    }
}
