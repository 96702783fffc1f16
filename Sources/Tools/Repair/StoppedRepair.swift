import Bytes
import ClusterAccess
import CommandLine
import DataFiles
import EtcdAPI
import EtcdClient
import Host
import LinuxHost
import MVCC
import Member
import OfflineMember
import Records
import WAL

/// Gives a stopped member, of Quorate or of etcd, the data of a running one. It keeps its log, its vote and its identity.
struct StoppedRepair {
    private let call: Invocation
    private let source: String
    private let disk = LinuxDisk()
    private let directory: DataDirectory
    /// What it asks with: the flags are those of every command, the endpoint is the source.
    private let client: ClusterClient

    init(_ run: Invocation, directory: DataDirectory, source: String) throws(CommandFailure) {
        call = run
        self.source = source
        self.directory = directory
        client = ClusterClient(try run.options.settings(endpoints: source))
    }

    /// The caller holds the lock of ``lockPageFile(of:)``.
    func carryOut(hasPageFile: Bool) throws(CommandFailure) {
        defer { client.close() }
        let own = try identity()
        let data = try judgeCluster(own)
        let change: String =
            "The data in \(directory.pageFilePath) will be replaced with that of \(source). The old file will be kept."
        guard !call.isOn("dry-run") else {
            if data.majority == nil { try showDifferences { ClusterKeys(client, prefix: [], revision: $0) } }
            return RepairCommand.showPlan(change, call)
        }
        // Members remove what begins so when they start.
        let arrived = directory.snapshotPath + "/tmp-repair"
        defer { try? disk.remove(arrived) }
        try fetch(to: arrived)
        let index = try check(arrived, own)
        if data.majority == nil {
            try showDifferences { (revision) throws(CommandFailure) in try SnapshotKeys(arrived, prefix: [], revision: revision) }
        }
        try RepairCommand.confirm(change, call)
        try FileOwner.give(arrived, like: hasPageFile ? directory.pageFilePath : own.logFile)
        if hasPageFile, try LockWaiters.wait(for: directory.pageFilePath) {
            throw CommandFailure("another process is waiting to lock \(directory.pageFilePath): stop it first")
        }
        do throws(DiskError) { try PageFileOrigin(repairedThrough: index).write(disk, directory) } catch {
            throw CommandFailure("\(error)")
        }
        try FileOwner.give(directory.originPath, like: arrived)
        let kept: String?
        do throws(DiskError) { kept = try PageFileReplacement(disk, directory).install(arrived, keeping: .numbered) } catch {
            throw CommandFailure("\(error)")
        }
        CommandReport.markChanged()
        CommandReport.merge(.fields(["source": .string(source), "kept": kept.map(JSON.string)]))
        call.output.line("\(directory.pageFilePath) now has the data of \(source).")
        if let kept { call.output.line("The old file is \(kept). When it is no longer needed: quorate repair --delete-old-data") }
        call.output.line(
            "Start the member. If it runs etcd, restart its clients: their watches do not detect the repair. Then run quorate repair "
                + "to compare the members.")
    }

    // MARK: Whose directory this is

    private struct Identity {
        let member: UInt64
        let cluster: UInt64
        /// The member starts from here, and needs a page file that is not older.
        let snapshot: UInt64
        let logFile: String
    }

    /// Nobody can start the member as long as this is open. nil where there is no page file.
    static func lockPageFile(of directory: DataDirectory) throws(CommandFailure) -> (any DiskFile)? {
        let disk = LinuxDisk()
        do throws(DiskError) {
            guard try disk.exists(directory.pageFilePath) else { return nil }
            let file = try disk.open(directory.pageFilePath, .readOnly)
            if try file.tryLock(.flockShared) { return file }
            file.close()
        } catch { throw CommandFailure("\(error)") }
        throw CommandFailure(
            "\(directory.pageFilePath) is in use by another process: stop the member first", exitCode: CommandFailure.inUse)
    }

    private func identity() throws(CommandFailure) -> Identity {
        do {
            let names = try disk.exists(directory.walPath) ? disk.list(directory.walPath) : []
            guard let segment = names.last(where: { $0.hasSuffix(".wal") }) else {
                throw CommandFailure(
                    "\(directory.walPath) contains no WAL: check --wal-dir. If the WAL is lost, --member NAME replaces the member"
                )
            }
            let log = try SoundLog(directory, on: RehearsalDisk(on: disk))
            let newest = (try? WriteAheadLog.snapshotMarkers(disk, directory.walPath))?.map(\.index).max() ?? 0
            return Identity(
                member: log.memberID, cluster: log.clusterID, snapshot: max(newest, log.snapshotIndex),
                logFile: directory.walPath + "/" + segment)
        } catch { throw CommandFailure(reason: error) }
    }

    // MARK: The cluster

    private func ask<Request: EtcdClient.ClientRequest>(_ request: Request) throws(CommandFailure) -> Request.Response {
        do throws(ClientFailure) { return try client.ask(request) } catch { throw CommandFailure(error) }
    }

    /// Whether the source may be believed, and the cluster does without this member meanwhile.
    private func judgeCluster(_ own: Identity) throws(CommandFailure) -> MemberData {
        let status: StatusResponse
        do throws(ClientFailure) { status = try client.ask(StatusRequest()) } catch {
            guard error.refusal == nil else { throw CommandFailure(error) }
            let advice: String =
                "Check the URL, and --cacert, --cert and --key. If no other member survives, leave out --from to rebuild the file "
                + "from the WAL and a backup"
            throw CommandFailure(RecoveryAdvice.join("\(error)", RepairCommand.adviceWithoutSource(call, otherwise: advice)))
        }
        guard let header = status.header, header.clusterId == own.cluster else {
            throw CommandFailure(
                "\(source) belongs to cluster \(hexadecimal(status.header?.clusterId ?? 0)), but \(directory.path) to \(hexadecimal(own.cluster))"
            )
        }
        guard header.memberId != own.member else { throw CommandFailure("\(source) is the member being repaired") }
        guard status.leader != 0 else {
            throw CommandFailure("\(source) has no leader: if quorum is permanently lost, see quorate recover")
        }
        let members = try ask(MemberListRequest(linearizable: false)).members
        guard members.contains(where: { $0.id == own.member }) else {
            throw CommandFailure(
                "member \(hexadecimal(own.member)) was removed from the cluster: add it again with an empty data directory")
        }
        let data = try MemberData(client, call.options, without: own.member)
        let others = data.members.filter { $0.id != own.member }
        let answering = others.count { $0.hash != nil }
        guard answering >= min(others.count, data.members.count { !$0.isLearner } / 2 + 1) else {
            let silent = others.filter { $0.hash == nil }.map { "\($0.title): \(data.verdict(on: $0))" }
            throw CommandFailure("too few of the other members are healthy:\n  " + silent.joined(separator: "\n  "))
        }
        if let majority = data.majority, let giver = data.members.first(where: { $0.id == header.memberId }),
            !giver.holdsTheSame(as: majority)
        {
            throw CommandFailure("\(source) itself differs from the majority")
        }
        return data
    }

    // MARK: The snapshot

    private func fetch(to path: String) throws(CommandFailure) {
        var file = try SnapshotFile(path, on: disk)
        do throws(CommandFailure) {
            _ = try SnapshotDownload.receiveSnapshot(client, client.endpoints[0], &file, within: nil)
            try file.finish()
        } catch {
            if let unfinished = file.temporaryPath { try? disk.remove(unfinished) }
            throw error
        }
        do throws(DiskError) {
            let file = try disk.open(path, .readWrite)
            defer { file.close() }
            // A page file ends where the digest begins.
            try file.setSize(try file.size() - SnapshotFile.digestSize)
        } catch { throw CommandFailure("\(error)") }
    }

    /// Returns the index up to which the snapshot has applied entries.
    private func check(_ path: String, _ own: Identity) throws(CommandFailure) -> UInt64 {
        let facts = try PageFileFacts(path, on: disk)
        guard facts.appliedIndex >= own.snapshot else {
            throw CommandFailure(
                """
                \(source) has applied entries up to \(facts.appliedIndex), but this member starts from a snapshot at \(own.snapshot): \
                use a more up-to-date source
                """)
        }
        let found = try KeyHistoryHash(StoppedFiles(disk: disk, patience: .seconds(0)).open(path), at: 0).hash
        switch HashComparison(found.hash, revision: found.revision, compactRevision: found.compactRevision, client) {
        case .same: break
        case .different(let told):
            throw CommandFailure("snapshot KV hash \(found.hash) does not match hash \(told) of \(source)")
        case .compacted:
            call.output.line("\(source) compacted during the transfer, so its hash was not compared with the snapshot's.")
        case .unanswered(let reason): throw CommandFailure("\(source) returned no hash to compare the snapshot with: \(reason)")
        }
        return facts.appliedIndex
    }

    /// Nobody but the operator can say who is right where no majority holds the same.
    private func showDifferences(from sourceKeys: (_ revision: Int64) throws(CommandFailure) -> any KeySource)
        throws(CommandFailure)
    {
        guard let own = try? PageFileFacts(directory.pageFilePath, on: disk) else {
            return call.output.line("\(directory.pageFilePath) cannot be read, so nothing can be compared.")
        }
        call.output.line(
            "No majority agrees. Keys at revision \(own.revision) (+ only on \(source), - only here, ~ different value):"
        )
        var difference = KeyDifference(
            try SnapshotKeys(directory.pageFilePath, prefix: []), try sourceKeys(own.revision))
        try RepairCommand.show(&difference, call)
    }
}
