import Bytes
import ClusterAccess
import CommandLine
import Configuration
import DataFiles
import EtcdAPI
import EtcdClient
import Glibc
import Lifecycle
import LocalHost
import Member
import Records
import WAL

/// Replaces a stopped member whose log is damaged. It may have forgotten a vote or acknowledged entries, so its id is removed from the
/// cluster before its files are touched, and it comes back as a learner under a new id.
struct MemberReplacement {
    private let run: Invocation
    private let files: ReplacementFiles
    private let previous: ReplacementRecord?
    private let reason: String
    private var directory: DataDirectory { files.directory }

    /// nil if the member needs no replacement. The caller holds the page file's lock.
    init?(_ run: Invocation, _ directory: DataDirectory) throws(CommandFailure) {
        self.run = run
        files = ReplacementFiles(directory: directory)
        previous = try files.record()
        if let previous, files.isUnfinished(previous) {
            reason = "Resuming the replacement of member \(hexadecimal(previous.oldID))."
        } else if ForkRecord.failure(files.disk, directory) != nil {
            reason = "The member went back in time, and its history differs from the cluster's."
        } else if (try? ContradictionRecord.exists(files.disk, directory)) == true, run.words.values["member"] == nil {
            throw CommandFailure(
                "this member has acknowledged writes that its cluster has lost: read runbook/lost-writes.md, "
                    + "and add --member NAME to replace it all the same")
        } else if let damage = LogDamage.find(in: directory) {
            reason = "The WAL is corrupt: \(damage)"
        } else if !files.hasLog, run.words.values["member"] != nil {
            reason = "\(directory.walPath) contains no WAL."
        } else if let name = run.words.values["member"], run.words.values["from"] == nil {
            // An old copy of the directory looks intact. Only the leader knows what the member has acknowledged since.
            reason = "The WAL shows no damage, but --member asks to replace \(name)."
        } else {
            return nil
        }
    }

    func carryOut() throws(CommandFailure) {
        let lock = try files.lock()
        defer { close(lock) }
        guard try files.record() == previous else {
            throw CommandFailure("another repair has changed \(directory.path): try again")
        }
        run.output.line(reason)
        run.output.flush()
        let client = ClusterClient(try clientSettings())
        defer { client.close() }
        var record = try plan(client)
        let seat: RepairSeat = try RepairSeat(checking: record, client)
        let change: String =
            "Member \(hexadecimal(record.oldID)) will be removed from the cluster and re-added as a learner with a new ID."
        guard !run.isOn("dry-run") else { return RepairCommand.showPlan(change, run) }
        try RepairCommand.confirm(change, run)
        if (try? files.disk.exists(directory.pageFilePath)) == true, try LockWaiters.wait(for: directory.pageFilePath) {
            throw CommandFailure("another process is waiting to lock \(directory.pageFilePath): stop it first")
        }
        try files.save(record)
        CommandReport.markChanged()
        do throws(CommandFailure) {
            let (id, members) = try seat.take()
            let kept = try files.moveAside(of: record.oldID)
            record.newID = id
            record.others = members.filter { $0.id != id }
            try files.save(record)
            CommandReport.set("member_id", .string(hexadecimal(id)))
            report(record, id, kept: kept)
        } catch {
            throw CommandFailure("\(error)\nThe replacement is not finished: run the same command again.")
        }
    }

    // MARK: Checks, which change nothing

    /// `--from`, else `--endpoints`, else the members that the directory knows of.
    private func clientSettings() throws(CommandFailure) -> ClientSettings {
        if let source = run.words.values["from"] { return try run.options.settings(endpoints: source) }
        guard run.options.text("endpoints").isEmpty, run.options.text("discovery-srv").isEmpty else {
            return try run.options.settings()
        }
        let own = WriteAheadLog.salvageMetadata(files.disk, directory.walPath)?.member
        let urls = (previous?.others ?? files.storedMembers()).filter { $0.id != own && !$0.isLearner }.flatMap(\.clientURLs)
        guard !urls.isEmpty else {
            throw CommandFailure(
                "\(directory.path) lists no other member: pass a running member's URL with --from. Nothing was changed. "
                    + RecoveryAdvice(directory).withoutOtherMembers)
        }
        var settings = try run.options.settings(endpoints: urls.joined(separator: ","))
        if settings.endpoints[0].isSecure, ["cacert", "cert"].allSatisfy({ run.options.text($0).isEmpty }),
            !settings.security.skipsVerification,
            let host = MemberConfiguration.owning(dataDirectory: directory.path) ?? HostMember.configuration()
        {
            settings.security = HostMember.security(host)
        }
        return settings
    }

    private func plan(_ client: ClusterClient) throws(CommandFailure) -> ReplacementRecord {
        let list: MemberListResponse
        // Without a quorum only this kind of list is answered.
        do throws(ClientFailure) { list = try client.ask(MemberListRequest(linearizable: false)) } catch {
            let advice =
                error.refusal == nil
                ? RepairCommand.adviceWithoutSource(run, otherwise: RecoveryAdvice(directory).withoutOtherMembers) : nil
            throw CommandFailure(RecoveryAdvice.join("cannot list the cluster's members: \(error). Nothing was changed", advice))
        }
        let record = try identify(in: list.members, cluster: list.header?.clusterId ?? 0)
        if let old = list.members.first(where: { $0.id == record.oldID }),
            case .success = status(of: old, client, timeout: .seconds(1))
        {
            throw CommandFailure("member \(old.title) is running: stop it, or check --data-dir and --member. Nothing was changed")
        }
        try requireQuorum(of: list.members, without: record.oldID, client)
        return record
    }

    /// Which member is to be replaced.
    private func identify(in members: [ClusterMember], cluster: UInt64) throws(CommandFailure) -> ReplacementRecord {
        let metadata = WriteAheadLog.salvageMetadata(files.disk, directory.walPath)
        if let own = metadata?.cluster ?? previous?.cluster, own != cluster {
            throw CommandFailure(
                "the endpoints belong to cluster \(hexadecimal(cluster)), but \(directory.path) to \(hexadecimal(own))")
        }
        if var record = previous, files.isUnfinished(record) {
            // A successor that has run, and lost its log in turn, must not keep its id either.
            if let id = record.newID, members.contains(where: { $0.id == id && !$0.name.isEmpty }) {
                record.oldID = id
            }
            record.newID = nil
            return record
        }
        let stored = files.storedMembers()
        var id = metadata?.member ?? previous?.newID
        if let name = run.words.values["member"] {
            let named = Set(members.filter { $0.name == name || hexadecimal($0.id) == name }.map(\.id))
            guard named.count == 1, let found = named.first else {
                throw CommandFailure("--member \(name): the cluster has \(named.count) members with that name or ID")
            }
            guard id.map({ $0 == found }) ?? mayOwnDirectory(found, members, stored: stored) else {
                throw CommandFailure("--member \(name): \(directory.path) is not that member's directory")
            }
            id = found
        }
        guard let id else {
            throw CommandFailure("cannot read the member ID from the WAL: name the member with --member. Nothing was changed")
        }
        guard let old = members.first(where: { $0.id == id }).map(MemberRecord.init) else {
            throw CommandFailure(
                "member \(hexadecimal(id)) was removed from the cluster: add it again with an empty data directory")
        }
        var record = ReplacementRecord(cluster: cluster, old: old, others: members.filter { $0.id != id }.map(MemberRecord.init))
        // A successor that was damaged before its promotion.
        if let previous, previous.newID == id, previous.promotes { record.promotes = true }
        return record
    }

    /// For a directory whose WAL does not name its member.
    private func mayOwnDirectory(_ id: UInt64, _ members: [ClusterMember], stored: [MemberRecord]) -> Bool {
        let configured: String? = MemberConfiguration.owning(dataDirectory: directory.path)?.name
        let owners: [UInt64] = members.filter { $0.name == configured }.map(\.id)
        return (owners.isEmpty || owners.contains(id)) && (stored.isEmpty || stored.contains { $0.id == id })
    }

    /// The removal is committed by the old quorum, which is also what the addition of a learner asks for.
    private func requireQuorum(of members: [ClusterMember], without old: UInt64, _ client: ClusterClient) throws(CommandFailure) {
        let voters = members.filter { !$0.isLearner }
        let others = voters.filter { $0.id != old }
        let problems = others.compactMap { voter -> String? in
            switch status(of: voter, client) {
            case .success(let status): status.leader == 0 ? "\(voter.title): it has no leader" : nil
            case .failure(let failure): "\(voter.title): \(failure)"
            }
        }
        let (available, needed) = (others.count - problems.count, voters.count / 2 + 1)
        guard available < needed else { return }
        let lines =
            ["the other members have no quorum: \(available) of \(voters.count) voters are available, and \(needed) are needed"]
            + problems.map { "  " + $0 }
            + ["Nothing was changed. Start the other members, or see quorate recover if they are lost."]
            + (available == 0 ? [RecoveryAdvice(directory).withoutOtherMembers] : [])
        throw CommandFailure(lines.joined(separator: "\n"))
    }

    private func status(of member: ClusterMember, _ client: ClusterClient, timeout: Duration? = nil) -> Result<
        StatusResponse, CommandFailure
    > {
        var failure = CommandFailure("it has never started")
        for url in member.clientURLs {
            do {
                let status = try client.ask(
                    StatusRequest(), at: try run.options.addresses(url, isSecure: false)[0], timeout: timeout)
                if status.header?.memberId == member.id { return .success(status) }
                failure = CommandFailure("another member responds at \(url)")
            } catch { failure = CommandFailure("\(error)") }
        }
        return .failure(failure)
    }

    private func report(_ record: ReplacementRecord, _ id: UInt64, kept: [String]) {
        let output = run.output
        let role: String = MemberIdentity.isStandbyID(id) ? "standby" : "learner"
        output.line("Member \(hexadecimal(record.oldID)) was removed. Its replacement \(hexadecimal(id)) was added as a \(role).")
        if !kept.isEmpty {
            output.line(
                "The old files are in \(kept.joined(separator: " and ")). When they are no longer needed: quorate repair --delete-old-data"
            )
        }
        output.line(
            "Start the member with its unchanged configuration."
                + (record.promotes ? " It promotes itself when it has caught up." : ""))
        let cluster =
            record.others.flatMap { other in other.peerURLs.map { "\(other.label)=\($0)" } }
            + record.peerURLs.map { "NAME=\($0)" }
        output.line(
            "If it runs etcd, start it with --initial-cluster-state=existing --initial-cluster=\(cluster.joined(separator: ","))"
                + (record.promotes ? ", then run: etcdctl member promote \(hexadecimal(id))" : ""))
    }
}

extension ClusterMember {
    fileprivate var title: String { name.isEmpty ? hexadecimal(id) : name }
}

extension MemberRecord {
    init(_ member: ClusterMember) {
        self.init(
            id: member.id, name: member.name, peerURLs: member.peerURLs, clientURLs: member.clientURLs,
            isLearner: member.isLearner)
    }
}
