import CommandLine
import DataFiles

extension UtilityCommand {
    static let restoreCommand: Command = command(
        "snapshot restore FILE", "Restore a snapshot to a new data directory.",
        [
            Flag("data-dir", "DIRECTORY", "Data directory to create. Default: NAME.etcd."),
            Flag("wal-dir", "DIRECTORY", "WAL directory to create, if outside the data directory."),
            Flag("name", "NAME", "Name of the restored member. Default: default."),
            Flag("initial-cluster", "NAME=URL,...", "Members of the new cluster. Default: default=http://localhost:2380."),
            Flag(
                "initial-cluster-token", "TOKEN", "Token that distinguishes the new cluster from others. Default: etcd-cluster."),
            Flag("initial-advertise-peer-urls", "URL,...", "Peer URLs of the restored member. Default: http://localhost:2380."),
            Flag("skip-hash-check", "Accept a file without a trailing hash, such as one copied from a data directory."),
            Flag("bump-revision", "COUNT", "Increase the latest revision by this amount; requires --mark-compacted."),
            Flag("mark-compacted", "Mark earlier revisions as compacted, so that watchers start over; requires --bump-revision."),
            Flag("initial-memory-map-size", "BYTES", "Accepted for etcdutl compatibility; has no effect."),
        ],
        examples: [
            "Restore a cluster of one member, and make clients list again":
                "etcd.db --data-dir restored --bump-revision 1000000000 --mark-compacted"
        ], isInterruptible: false, run: restoreSnapshot)

    private static func restoreSnapshot(_ call: UtilityCall) throws(CommandFailure) {
        let words = call.words
        let source = try call.operand("snapshot restore requires exactly one argument")
        let text = words.values["bump-revision"] ?? "0"
        guard let bump = Int64(text) else { throw CommandFailure("--bump-revision \(text) exceeds the maximum revision") }
        guard (bump > 0) == words.isOn("mark-compacted") else {
            throw .usage("--mark-compacted required if --revision-bump > 0")
        }
        let member = try RestoredMember(words.values)
        try call.files.require(source, "open")
        try RestoreTarget(member.directory).create { (staged) throws(CommandFailure) in
            try SnapshotRestoration(
                disk: call.files.disk, source: source, directory: staged, founders: member.founders, name: member.name,
                skipsHashCheck: words.isOn("skip-hash-check"), revisionBump: bump
            ).run()
        }
        call.log?.info("restored snapshot", ["path": .string(source), "data-dir": .string(member.directory.path)])
    }
}
