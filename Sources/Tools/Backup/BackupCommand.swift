import Bytes
import ClusterAccess
import ClusterIdentity
import CommandLine
import Daemon
import DataFiles
import Glibc
import LinuxHost

/// `quorate backup`: full copies of a cluster and all changes between them, of etcd and of Quorate alike.
public enum BackupCommand {
    /// Two settings that the commands which read backups show as their own flags.
    private static let source: Flag = Flag(
        "to", "SOURCE", "Where the backups are: a directory, or a file:// or s3:// URL. Default: as in backup.yaml."
    ).once.renamed("from")
    static let identity: Flag = Flag("identity", "FILE", "Private keys that decrypt the backups.").once

    public static let commands: [Command] = [
        service,
        command(
            "create", "Take a full backup now.",
            [Flag("name", "NAME", "Label of the backup; named backups are never pruned.")],
            examples: ["Take a backup that is never pruned": "--name before-upgrade"], canChange: true, run: create),
        listing,
        command(
            "verify [ID|latest]", "Unpack a backup and verify its pages, its hash and its change log.",
            [Flag("rehearse", "Also run a test restore and open the result as a member would."), source, identity],
            examples: ["Prove that the newest backup can be restored": "latest --rehearse"], run: verify),
        restoration,
        command(
            "prune", "Delete backups that are past their retention.",
            [
                Flag("dry-run", "Show what would be deleted."),
                Flag(
                    "trust-cluster-id",
                    "Treat all backups with one cluster ID as one cluster's, even if their addresses or data differ."),
            ],
            examples: ["Show which backups have expired": "--dry-run"], canChange: true, run: BackupPruning.run
        ),
    ]

    static let service: Command = Command(
        "backup run", "Take scheduled full backups and archive changes continuously.", BackupSettings.flags,
        examples: [
            "Run the service as the systemd unit does": "--config-file /etc/quorate/backup.yaml",
            "Back up any etcd cluster to a bucket": "--endpoints 10.0.8.1:2379 --to s3://BUCKET/PREFIX",
        ]
    ) {
        (call) throws(CommandFailure) in
        let settings: BackupSettings = try settings(call)
        do throws(CommandFailure) { try BackupService(settings).run() } catch {
            ExitNote(in: settings.spool).store(exitCode: error.exitCode, reason: error.description)
            NotifySocket.send(NotifyMessage(.status("FAILED: \(error)")))
            throw error
        }
    }

    static let listing: Command = command(
        "list", "List the backups and the ranges available for point-in-time recovery.", [source],
        examples: [
            "List this host's backups": "",
            "List those in a bucket": "--from s3://BUCKET/PREFIX",
        ], run: list)

    static let restoration: Command = command(
        "restore [ID|latest]", "Restore some keys into the running cluster, or all of them to a snapshot or a data directory.",
        [
            Flag("at", "TIME", "Restore to this time: RFC 3339, such as 2026-12-18T03:40:00Z, or relative, such as '15m ago'.")
                .once,
            Flag("revision", "REVISION", "Restore to this revision.").once, source, identity,
            Flag("output", "FILE", "Write a snapshot file, which etcdutl also accepts.").once,
            Flag("data-dir", "DIRECTORY", "Create the data directory for a member of a new cluster.").once,
            Flag("into-cluster", "Restore the selected keys into the running cluster; other keys are unchanged."),
            Flag("prefix", "PREFIX", "Select the keys with this prefix. May be repeated."),
            Flag("exact-key", "KEY", "Select this key. May be repeated."),
            Flag("only-missing", "Only add keys that do not exist; change and delete none."),
            Flag("kubernetes-namespace", "NAME", "Add the missing objects of this Kubernetes namespace.").once,
            Flag("etcd-prefix", "PREFIX", "The --etcd-prefix of kube-apiserver. Default: found in the backup.").once,
            Flag("with-leased", "Also restore keys that were attached to a lease, without the lease."),
            Flag("dry-run", "Show what would be restored, or which keys or objects would change."),
            Flag("name", "NAME", "Name of the restored member. Default: default."),
            Flag("member-name", "NAME", "Alias of --name."),
            .walDirectory,
            Flag(
                "bump-revision", "COUNT", "Increase the revision by this amount. Default: past every revision in the backups."
            ),
            Flag("mark-compacted", "Mark earlier revisions as compacted. Default: true unless --bump-revision is 0."),
            Flag("skip-hash-check", "Accepted for etcdutl compatibility; backups are always verified."),
            Flag("initial-cluster", "NAME=URL,...", "Members of the new cluster."),
            Flag("initial-cluster-token", "TOKEN", "Token that distinguishes the new cluster from others."),
            Flag("initial-advertise-peer-urls", "URL,...", "Peer URLs of the restored member."),
        ],
        notes:
            "Pass --into-cluster, --output or --data-dir. Without ID, --at or --revision, the latest state is restored. A restored data "
            + "directory starts at a higher revision, so that clients detect the restore. To put a whole running cluster back, "
            + "use quorate restore.",
        examples: [
            "Show what getting a deleted prefix back would change": "--at '15m ago' --prefix /app/ --into-cluster --dry-run",
            "Write the newest state in a bucket to a snapshot file": "--from s3://BUCKET/PREFIX --output etcd.db",
        ],
        canChange: true, run: restore)

    private static func command(
        _ usage: String, _ summary: String, _ flags: [Flag] = [], notes: String = "", examples: Command.Examples,
        canChange: Bool = false, run action: @escaping @Sendable (BackupCall) throws(CommandFailure) -> Void
    ) -> Command {
        let settingFlags: [Flag] = BackupSettings.flags.filter { setting in !flags.contains { $0.name == setting.name } }
        return Command("backup " + usage, summary, flags + settingFlags, notes: notes, examples: examples) {
            (typed) throws(CommandFailure) in
            try refuseStrayOperand(typed)
            let call = try BackupCall(settings(typed)) {
                CommandReport.addWarning($0)
                _ = fail($0 + "\n", 0)
            }
            return try call.run.perform { () throws(CommandFailure) in try action(call) }
        }.reporting(canChange: canChange)
    }

    static func removeScratchOnSignal() {
        ProcessSignals.onTermination {
            ScratchDirectory.removeAll()
            _exit(CommandReport.finish(CommandFailure("interrupted", exitCode: 5).report()))
        }
    }

    /// Also arranges that a signal removes the scratch files.
    private static func settings(_ call: CommandCall) throws(CommandFailure) -> BackupSettings {
        removeScratchOnSignal()
        try refuseFlagsAsValues(call)
        let words: CommandWords = try call.words()
        // An empty --to has always meant the default directory.
        guard words.values["to"] != "" || !call.arguments.contains(where: { $0.asFlag?.name == "from" }) else {
            throw .usage("--from must not be empty")
        }
        return try BackupSettings.read(words, command: call.command)
    }

    /// `backup list DIRECTORY` would otherwise list another location, and `backup prune DIRECTORY` would prune it.
    private static func refuseStrayOperand(_ call: CommandCall) throws(CommandFailure) {
        guard call.command.operands.isEmpty, let word = try call.words().others.first else { return }
        let location: String = call.command.flags.contains { $0.isNamed("from") } ? "--from" : "--to"
        throw .usage("unexpected argument \(GoText.quoted(word)): \(call.command.name) takes only flags, such as \(location)")
    }

    /// With an unset variable, `--prefix $PREFIX --dry-run` would be no dry run.
    private static func refuseFlagsAsValues(_ call: CommandCall) throws(CommandFailure) {
        let flags = call.command.flags
        func isSpelled(_ word: some StringProtocol, _ flag: Flag) -> Bool { flag.names.contains { word == "--" + $0 } }
        for (word, next) in zip(call.arguments, call.arguments.dropFirst())
        where flags.contains(where: { $0.value != nil && isSpelled(word, $0) })
            && flags.contains(where: { isSpelled(next.cut(at: "=").head, $0) })
        {
            throw .usage(
                "\(word) needs a value, but is followed by the flag \(next.cut(at: "=").head); if that is the value, join them with ="
            )
        }
    }

    private static func create(_ call: BackupCall) throws(CommandFailure) {
        SnapshotDownload.giveWay()
        let made = try FullBackup(call).make(name: call.run.words.values["name"] ?? "")
        CommandReport.markChanged()
        CommandReport.set("backup", made.report())
        call.run.output.line("\(made.id)  revision \(made.revision)  \(ByteSize.decimal(Int64(made.storedBytes)))")
        call.run.output.flush()
        try call.storeRecord(of: made.cluster, takesBackups: true)
        // The end of the process would free the snapshot's space at once.
        SpaceRelease.finish(slowlyWhile: BackupThrottle(try call.run.cluster()).shouldYield)
    }

    private static func list(_ call: BackupCall) throws(CommandFailure) {
        CommandReport.merge(.fields(["backups": .array([]), "unreadable": .array([])]))
        let catalog: BackupCatalog = try BackupCatalog(try call.collections())
        guard !catalog.isEmpty else { throw call.noBackups() }
        try catalog.requireFullBackup()
        for (_, contents) in catalog.entries {
            for timeline in contents.timelines {
                for full in timeline.fulls {
                    call.run.output.line(line(of: full, in: timeline))
                    CommandReport.append("backups", full.report(in: timeline))
                }
            }
            for file in contents.unreadable {
                call.run.output.line(file.description)
                CommandReport.append("unreadable", .string(file.name))
            }
        }
    }

    private static func line(of full: BackupManifest, in timeline: BackupTimeline) -> String {
        var parts = [full.id, TimeText.text(full.time), "revision \(full.revision)", ByteSize.decimal(Int64(full.storedBytes))]
        if !full.name.isEmpty { parts.append(full.name) }
        let end = timeline.chain(after: full).last
        if end > full.revision { parts.append("and every revision up to \(end)") }
        parts += full.details + ["cluster \(full.cluster)"]
        if !full.isVerified { parts.append("not verified") }
        if let missing = timeline.missing(after: full) { parts.append("MISSING: \(missing.lowerBound) to \(missing.upperBound)") }
        return parts.joined(separator: "  ")
    }

    private static func verify(_ call: BackupCall) throws(CommandFailure) {
        var catalog: BackupCatalog = try BackupCatalog(try call.collections())
        guard !catalog.isEmpty else { throw call.noBackups() }
        let named: String? = try RestoreRequest(call.run.words).backup
        // Another cluster's intact backup says nothing about this one's.
        let record: ClusterRecord? = call.settings.localRecord
        if named == nil,
            let owner = record.map({ BackupOwner($0, call.settings) }) ?? BackupOwner.responding(to: call, comparesData: false)
        {
            let own: BackupCatalog = catalog.owned(by: owner)
            if !own.points.isEmpty {
                catalog = own
            } else if !catalog.points.isEmpty, call.run.options.text("cluster-id").isEmpty {
                let problem: String = "cluster \(owner.cluster) has no backup of its own here"
                guard record == nil else { throw catalog.refusal(problem + ": to verify another cluster's, pass --cluster-id") }
                call.run.warn(problem)
            }
        }
        let point = try RestorationPoint.find(.newest, from: named, in: catalog)
        for line in catalog.unreadableFiles { call.run.warn(line) }
        let (full, rehearses) = (point.full, call.run.isOn("rehearse"))
        try point.report()
        let changes = "as are all changes up to \(try point.text())"
        if full.isEncrypted, call.settings.keys.identities.isEmpty, !rehearses {
            try point.collection.check(full)
            let ranges = point.neededFiles
            var progress = TerminalProgress("checking changes")
            defer { progress.clear() }
            point.files.prefetch(ranges)
            for (number, range) in ranges.enumerated() {
                progress.show("file \(number + 1) of \(ranges.count)")
                _ = try point.files.segment(range, withRows: false)
            }
            CommandReport.merge(.fields(["contents_verified": .bool(false), "rehearsed": .bool(false)]))
            return call.run.output.line(
                "\(full.id) is unmodified, \(changes); use --identity FILE to decrypt and verify the contents")
        }
        let scratch = try call.scratch(for: point)
        defer { scratch.remove() }
        try BackupRestoration(point, on: LinuxDisk()).assemble(at: scratch.database, withDigest: rehearses)
        if rehearses { try BackupRehearsal.run(scratch.database, in: scratch.path + "/rehearsal", beside: call.settings.member) }
        CommandReport.merge(.fields(["contents_verified": .bool(true), "rehearsed": .bool(rehearses)]))
        call.run.output.line("\(full.id) is intact, \(changes)" + (rehearses ? "; test restore succeeded" : ""))
    }

    private static func restore(_ call: BackupCall) throws(CommandFailure) {
        guard call.run.isOn("into-cluster") else { return try FileRestoration(call).go() }
        guard call.run.words.values["output"] == nil, call.run.words.values["data-dir"] == nil else {
            throw .usage("--into-cluster cannot be used with --output or --data-dir")
        }
        try ClusterRestoration(call).go()
    }
}
