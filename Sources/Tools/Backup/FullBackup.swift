import Addresses
import Bytes
import ClusterAccess
import CommandLine
import DataFiles
import EtcdAPI
import EtcdClient
import Glibc
import Host
import LinuxHost
import MVCC

/// Makes one full backup: a snapshot of a member that does not lead, looked at as a restore would look at it, packed, and only then named.
struct FullBackup {
    private let call: BackupCall

    init(_ call: BackupCall) { self.call = call }

    /// Makes one as soon as no other is being made in the same directory.
    func make(name: String) throws(CommandFailure) -> BackupManifest {
        while true { if let made = try attempt(name: name, asOwner: true, whileWaiting: call.warn) { return made } }
    }

    /// Returns nil, having made none, after it has waited for another full backup to finish.
    /// - Parameters:
    ///   - timeline: nil where it has to be found.
    ///   - rehearses: whether a member has to begin with it first, even if it is not encrypted.
    ///   - asOwner: whether root writes as the directory's owner, because the service that runs as that user must read the files.
    func attempt(
        name: String = "", timeline: Int64? = nil, rehearses: Bool = false, asOwner: Bool = false,
        whileWaiting: @escaping (String) -> Void
    ) throws(CommandFailure) -> BackupManifest? {
        let (run, settings) = (call.run, call.settings)
        let client = try run.cluster()
        let (endpoint, status) = try self.source(among: client.endpoints)
        let collection = call.collection(of: hexadecimal(status.header?.clusterId ?? 0))
        let path = settings.workplace(of: collection.cluster)
        if asOwner { FileIdentity.assume(ownerOf: access(path, F_OK) == 0 ? path : settings.spool) }
        guard let workplace = try BackupWorkplace.acquire(path, on: LinuxDisk(), report: whileWaiting) else { return nil }
        let scratch = try ScratchDirectory(in: settings.spool)
        defer { scratch.remove() }
        try BackupWorkplace.checkRoom(in: workplace.path, for: status.dbSize, beside: settings.member)
        let owner: BackupOwner = try BackupOwner(queriedBy: call, at: endpoint, comparesData: status.leader != 0)
        let contents: BackupCollection.Contents = try collection.contents()
        let ownership: HistoryOwnership = owner.ownership(collection, contents, current: timeline)
        let timeline: Int64 =
            timeline ?? recordedTimeline(collection, contents.keeping(ownership.owns), owner) ?? BackupTimeline.newID()
        var source: BackupSource = ownership.source
        // The service has watched the cluster throughout a timeline, even if all its members have moved.
        if let earlier = contents.timelines.first(where: { $0.id == timeline })?.source, earlier.history != source.history {
            (source.history, source.parents, source.unrelated) = (earlier.history, earlier.parents, earlier.unrelated)
        }
        let began = Int64(time(nil))
        // Read before the snapshot: a change in between causes one backup too many, never one too few.
        let auth = try? AuthState(of: client)
        // A follower answers this when it has all that has happened so far. One without a leader still gives what it has.
        if status.leader != 0 { _ = try? run.ask(RangeRequest(key: [0], countOnly: true), at: endpoint) }
        let manner: GrowingFile.Manner = .givingWay(while: BackupThrottle(client).shouldYield)
        var file = try SnapshotFile(scratch.database, on: LinuxDisk(), manner)
        _ = try SnapshotDownload.receiveSnapshot(client, endpoint, &file, within: nil)
        try file.finish()
        let taken = Int64(time(nil))
        let keys: KeyHistoryHash = try KeyHistoryHash(
            StoppedFiles(disk: LinuxDisk(), patience: .seconds(0)).open(scratch.database), at: 0)
        let found = keys.hash
        var manifest = BackupManifest(
            id: "", name: name, time: began, taken: taken, cluster: collection.cluster, revision: found.revision,
            plainBytes: file.size,
            storedBytes: 0, sha256: "", compactRevision: found.compactRevision, release: status.version,
            authRevision: auth?.revision ?? 0,
            timeline: timeline, isVerified: settings.verifies, authState: auth?.fingerprint ?? "", keyCount: Int64(keys.keyCount),
            source: source, bootstrapRequest: settings.bootstrapRequest)
        switch HashComparison(found.hash, revision: found.revision, compactRevision: found.compactRevision, client, at: endpoint)
        {
        case .same: manifest.hash = found.hash
        case .different(let told):
            throw CommandFailure("\(endpoint): snapshot KV hash \(found.hash) does not match the member's hash \(told)")
        case .compacted: call.warn("\(endpoint) compacted during the backup, so its hash was not compared with the snapshot's")
        case .unanswered(let reason):
            // It may be the last that this member gives.
            manifest.isVerified = false
            call.warn("\(endpoint) returned no hash, so the backup is stored as not verified: \(reason)")
        }
        // What is encrypted, this host cannot open afterwards.
        if settings.verifies, rehearses || !settings.keys.recipients.isEmpty { try rehearse(scratch) }
        return try Self.store(
            scratch.database, manifest, in: collection, from: workplace, on: LinuxDisk(), reads: settings.verifies, manner)
    }

    /// A snapshot whose pages and hash are right is worth keeping even if there is no space to try it.
    private func rehearse(_ scratch: ScratchDirectory) throws(CommandFailure) {
        do throws(CommandFailure) { try BackupRehearsal.checkSpace(for: scratch.database, beside: call.settings.member) } catch {
            return call.warn("\(call.settings.spool): the backup is stored without a test restore: \(error)")
        }
        try BackupRehearsal.run(scratch.database, in: scratch.path + "/rehearsal", beside: call.settings.member)
        BackupRehearsal.note(at: Int64(time(nil)), in: call.settings.spool)
    }

    /// Never one that is accused of wrong data, whose backups would push the good ones out.
    private func source(among endpoints: [EndpointAddress]) throws(CommandFailure) -> (EndpointAddress, StatusResponse) {
        let endpoint = try SnapshotDownload.bestSource(call.run, endpoints)
        let status = try call.run.ask(StatusRequest(), at: endpoint)
        guard status.errors.contains(where: { $0.contains("CORRUPT") }) else { return (endpoint, status) }
        let accused = try call.run.ask(AlarmRequest(action: .get), at: endpoint).alarms.filter { $0.alarm == .corrupt }
        guard accused.contains(where: { $0.memberID == 0 || $0.memberID == status.header?.memberId }) else {
            return (endpoint, status)
        }
        let others = endpoints.filter { $0 != endpoint }
        guard !others.isEmpty else {
            throw CommandFailure("\(endpoint) has a CORRUPT alarm: run quorate repair to compare the members")
        }
        return try source(among: others)
    }

    /// The one that a service records, if the cluster still has that history.
    private func recordedTimeline(_ collection: BackupCollection, _ own: BackupCollection.Contents, _ owner: BackupOwner)
        -> Int64?
    {
        guard let timeline = own.timelines.last(where: { $0.head != nil }) else { return nil }
        let workplace: String = call.settings.workplace(of: collection.cluster)
        guard let mark = HistoryMark(endOf: timeline, in: collection, workplace: workplace) else {
            if call.settings.isShared, timeline.fulls.last?.isEncrypted == true {
                call.warn(
                    "this host cannot continue the stored encrypted changes. While another host adds to them, a restore uses this "
                        + "backup only if you give its ID. To store a change to users or roles for every restore, run this command "
                        + "on the host whose backup service is not a standby")
            }
            return nil
        }
        return owner.comparison?.evidence(of: mark) == .same ? timeline.id : nil
    }

    /// Packs a snapshot and gives it its name. The manifest comes last.
    /// - Parameter reads: whether the stored file is read again before it counts.
    static func store(
        _ snapshot: String, _ described: BackupManifest, in collection: BackupCollection,
        from workplace: BackupWorkplace,
        on disk: any Disk, reads: Bool, _ manner: GrowingFile.Manner = .fast
    ) throws(CommandFailure) -> BackupManifest {
        var manifest = described
        let packed = workplace.unfinished("packed")
        // The workplace stays locked until the file has its manifest.
        defer { withExtendedLifetime(workplace) { try? disk.remove(packed) } }
        let stored = try PackedFile.pack(snapshot, to: packed, for: collection.keys.recipients, on: disk, manner)
        manifest.isEncrypted = !collection.keys.recipients.isEmpty
        manifest.recipients = collection.keys.fingerprint
        manifest.storedBytes = stored.size
        manifest.sha256 = stored.sha256
        manifest.id = id(described.time, taken: try collection.storage.names(of: collection.cluster))
        try collection.storage.take(packed, as: manifest.fileName, of: collection.cluster)
        if reads { try collection.check(manifest) }
        try collection.store(manifest)
        return manifest
    }

    /// What the names begin with of those that were begun in that second: full-20261223-031500.
    static func name(at time: Int64) -> String {
        let digits = TimeText.text(time).filter(\.isNumber)
        return "full-" + digits.prefix(8) + "-" + digits.dropFirst(8)
    }

    /// A second later where one is taken. The random end tells backups apart that two hosts make in the same second.
    private static func id(_ time: Int64, taken: [String]) -> String {
        var time = time
        while taken.contains(where: { $0.hasPrefix(name(at: time)) }) { time += 1 }
        return name(at: time).dropFirst(5) + "-\(Int.random(in: 100...999))"
    }
}
