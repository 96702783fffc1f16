import Backup
import Bytes
import ClusterIdentity
import CommandLine
import Enrolment
import Glibc
import Rebuild
import Records

/// `quorate restore`: point-in-time recovery of the whole cluster.
public enum RestoreCommand {
    private static let selection: [Flag] = [
        Flag("at", "TIME", "Restore to this time: RFC 3339, such as 2026-12-18T03:40:00Z, or relative, such as '15m ago'.").once,
        Flag("revision", "REVISION", "Restore to this revision.").once,
        Flag(
            "from", "SOURCE",
            "Backup location, such as s3://BUCKET/PREFIX, a snapshot file, or a member/before-* directory. Default: that of this host's backup.yaml."
        ).once,
        Flag("cluster-id", "ID", "ID or name of the cluster whose backups are used. Default: this cluster and its predecessors.")
            .once,
        Flag("identity", "FILE", "Private keys that decrypt the backups.").once,
    ]

    public static let command: Command = Command(
        "restore [ID|latest]", "Restore the whole cluster from its backups, to a point in time.",
        selection + ClusterRebuild.flags,
        notes: """
            Run it on one voter's host. It verifies the backup, stops all members, and starts them as a new cluster. All later writes \
            are lost; the old data is kept. To restore only some keys, use quorate backup restore.
            """,
        examples: [
            "Show the plan for going back a quarter of an hour": "--at '15m ago' --dry-run",
            "Go back to a time, with the backups in a bucket": "--at 2026-12-18T03:40Z --from s3://BUCKET/PREFIX",
        ], operands: 0...1, action: run)

    private static func run(_ words: CommandWords, _ layout: HostLayout) throws {
        // A snapshot file holds only one state.
        var status: stat = stat()
        let isFile: Bool = words.values["from"].map { stat($0, &status) == 0 && status.st_mode & S_IFMT == S_IFREG } == true
        let selectsState: Bool = !words.others.isEmpty || words.values["at"] != nil || words.values["revision"] != nil
        guard words.isOn("cancel") || selectsState || isFile else {
            throw CommandFailure.usage("pass --at TIME, --revision REVISION, a backup's ID, or latest")
        }
        let request: RestoreRequest = try RestoreRequest(words)
        let given: [String] = selection.flatMap { flag in words.values[flag.name].map { ["--" + flag.name, $0] } ?? [] }
        let rebuild: ClusterRebuild = try ClusterRebuild(.restore, words, layout, arguments: words.others + given)
        try rebuild.run(BackupData(host: rebuild.host, request: request, words: words))
    }
}

private struct BackupData: RebuildData {
    let host: RebuildHost
    let request: RestoreRequest
    let words: CommandWords
    let question: String = "Discard all later writes?"
    var source: RestoreSource?
    var database: RestoredDatabase?
    /// The newest record in this cluster's backups.
    var stored: ClusterRecord?

    mutating func select(earlier: String?, _ own: RebuildReport) throws -> String {
        let place: String? = words.values["from"]
        if let place, let name = place.split(separator: "/").last, name.hasPrefix("before-"), HostLayout.hasData(place) {
            try RestoreSource.requireLatest(request, place)
            // A WAL on another disk has stayed there.
            let kept: DataDirectory = host.files.kept(by: String(name.dropFirst("before-".count)))
            source = .oldData(
                DataDirectory(place, walPath: PrivateFile.exists(DataDirectory(place).walPath) ? nil : kept.walPath))
            return ""
        }
        let pinned: RestoreRequest? = earlier.flatMap(RestoreRequest.init(pin:))
        if pinned != nil {
            print("Keeping the recovery point of an interrupted run. To choose it anew, first run quorate restore --cancel")
        }
        source = try RestoreSource(
            pinned ?? request, from: place, identity: words.values["identity"], host.layout, owner: host.record(own),
            isCertain: true)
        return source?.backup?.pin ?? ""
    }

    mutating func summary(_ plan: RebuildPlan, _ own: RebuildReport) throws -> [String] {
        guard let source else { return [] }
        let record: ClusterRecord = host.record(own)
        let name: String = record.name.isEmpty ? "the cluster" : GoText.quoted(record.name)
        var lines: [String] = [
            "It holds \(source.description).", "All later writes are lost; \(name) is at revision \(plan.highestRevision) now.",
        ]
        if source.backup?.isForeign == true {
            lines.append("WARNING: this backup is not known to belong to \(name), and may be ANOTHER CLUSTER's.")
        } else {
            stored = try source.recordedCluster()?.record
        }
        if words.isOn("dry-run"), source.backup?.needsIdentity == true {
            return lines + ["The backup is encrypted: to restore it, or to see the changes to users and roles, pass --identity."]
        }
        let database: RestoredDatabase = try RestoredDatabase(source, in: host.directory.memberPath, above: plan.highestRevision)
        self.database = database
        CommandReport.set("start_revision", .count(database.startingRevision))
        lines.append(
            "It has \(database.keys), and starts at revision \(database.startingRevision), so that clients list again. Stop every kube-apiserver first."
        )
        return lines + database.access.changes(from: try host.access())
            + RestoreSource.lines(revoking: stored?.revoked.subtracting(record.revoked) ?? [])
    }

    func build(_ directory: DataDirectory, founder: MemberRecord, _ plan: RebuildPlan) throws {
        try database?.install(in: directory, as: founder)
        try host.catchUp(with: stored)
    }
}
