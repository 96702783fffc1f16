import Backup
import CommandLine
import DataFiles
import Enrolment
import LinuxHost

/// `quorate restore`: point-in-time recovery of the whole cluster.
public enum RestoreCommand {
    /// Passed on to the selection of the backup.
    private static let selection: [Flag] = [
        Flag("at", "TIME", "Restore to this time: RFC 3339, such as 2026-12-18T03:40:00Z, or relative, such as '15m ago'.").once,
        Flag("revision", "REVISION", "Restore to this revision.").once,
        Flag("from", "URL", "Backup location, such as s3://BUCKET/PREFIX. Default: that of this host's backup.yaml.").once,
        Flag("cluster-id", "ID", "The cluster to restore, if there are backups of several.").once,
        Flag("identity", "FILE", "Private keys that decrypt the backups.").once,
    ]

    public static let command: Command = Command(
        "restore [ID|latest]", "Restore the whole cluster from its backups, to a point in time.",
        selection + ClusterRebuild.flags,
        notes: """
            Run it on one voter's host. It verifies the backup, stops all members, and starts them as a new cluster. All later writes \
            are lost; the old data is kept. To restore only some keys, use quorate backup restore.
            """, operands: 0...1, action: run)

    private static func run(_ words: CommandWords, _ layout: HostLayout) throws {
        guard words.isOn("cancel") || !words.others.isEmpty || words.values["at"] != nil || words.values["revision"] != nil else {
            throw CommandFailure.usage("pass --at TIME, --revision REVISION, a backup's ID, or latest")
        }
        let given: [(name: String, value: String)] = selection.compactMap { flag in
            words.values[flag.name].map { (flag.name, $0) }
        }
        let rebuild = try ClusterRebuild(
            .restore, words, layout, arguments: words.others + given.flatMap { ["--" + $0.name, $0.value] })
        guard try !rebuild.handlesEarlierRun() else { return }
        let (plan, own) = try rebuild.plan()
        // With --dir, the package's settings belong to another member.
        let file: String =
            layout.usesUnits || PrivateFile.exists(layout.backupConfiguration) ? layout.backupConfiguration : "/dev/null"
        guard file != "/dev/null" || words.values["from"] != nil else {
            throw CommandFailure("\(layout.backupConfiguration) does not exist: pass --from")
        }
        let flags: [String] = try given.map { name, value in
            name != "from" ? "--\(name)=\(value)" : try "--to=" + (value.contains(":") ? value : HostLayout.absolute(value))
        }
        let backup = try SelectedBackup(arguments: words.others + flags + (layout.usesUnits ? [] : ["--config-file", file]))
        let revision: Int64 = backup.startingRevision(above: plan.highestRevision)
        let summary: [String] = [
            "It holds \(backup.state). All later writes are lost; the cluster is at revision \(plan.highestRevision) now.",
            "It starts at revision \(revision), so that clients list again. Stop every kube-apiserver first.",
        ]
        try rebuild.run(plan, own, summary: summary, question: "Discard all later writes?", buildsFirst: true) {
            directory, founder, _ in
            try LinuxDisk().createDirectory(directory.snapshotPath, permissions: 0o700)
            try backup.assemble(at: directory.pageFilePath)
            try SnapshotRestoration.adopt(directory, on: LinuxDisk(), as: founder, revision: revision)
        }
    }
}
