import Backup
import ClusterAccess
import CommandLine
import EtcdAPI

/// `compaction`: at a revision that is given, or at one that follows from a count or an age.
extension ControlCommand {
    static let compactionCommand: Command = command(
        "compaction [REVISION]", "Discard the history before a revision.",
        [
            Flag("physical", "Wait until the old revisions are removed from the database file."),
            Flag("keep", "COUNT", "Instead of REVISION, keep this many recent revisions.").once,
            Flag(
                "older-than", "DURATION",
                "Instead of REVISION, discard history older than this, using the timestamps in the backups."
            ).once,
            Flag("backups", "URL", "Backup location for --older-than. Default: that of quorate backup.").once,
            Flag("wait", "Without backups, record the current revision and wait until it reaches that age."),
        ], run: compact)

    private static func compact(_ run: Invocation) throws(CommandFailure) {
        guard run.words.values["keep"] != nil || run.words.values["older-than"] != nil else {
            let text = try run.operands(1...1, "compaction command needs 1 argument")[0]
            return try forget(before: try Numbers.decimal(text, "", exitCode: 1), run)
        }
        let revision = run.words.values["keep"] != nil ? try revisionByCount(run) : try revisionByAge(run)
        guard revision > 0 else { return run.output.line("there is nothing to compact yet") }
        do throws(CommandFailure) { try forget(before: revision, run) } catch {
            // What was wanted holds, and a timer that runs this on a quiet cluster must not fail.
            guard error.description == EtcdError.compacted.message else { throw error }
            run.output.line("revision \(revision) is already compacted")
        }
    }

    private static func forget(before revision: Int64, _ run: Invocation) throws(CommandFailure) {
        _ = try run.ask(CompactionRequest(revision: revision, physical: run.isOn("physical")))
        run.output.line("compacted revision \(revision)")
    }

    private static func newestHeader(_ run: Invocation) throws(CommandFailure) -> ResponseHeader {
        try run.ask(RangeRequest(key: [0], countOnly: true)).header ?? ResponseHeader()
    }

    private static func revisionByCount(_ run: Invocation) throws(CommandFailure) -> Int64 {
        _ = try run.operands(0...0, "compaction takes either a revision or --keep")
        let count = try run.number("keep")
        guard count >= 0 else { throw .usage("--keep \(count): must be zero or more") }
        return max(0, try newestHeader(run).revision) - count
    }

    private static func revisionByAge(_ run: Invocation) throws(CommandFailure) -> Int64 {
        _ = try run.operands(0...0, "compaction takes either a revision or --older-than")
        let text = run.options.text("older-than")
        guard let age = try run.options.duration("older-than"), age >= .zero else {
            throw .usage("--older-than \(text): expected a duration of zero or more")
        }
        let header = try newestHeader(run)
        if run.isOn("wait") {
            run.output.line("compacting revision \(header.revision) in \(text)")
            run.output.flush()
            run.pause(age)
            return header.revision
        }
        do throws(CommandFailure) {
            return try BackupQueries.revision(
                olderThan: age, cluster: hexadecimal(header.clusterId), in: run.words.values["backups"])
        } catch {
            throw .usage(
                "--older-than \(text): revisions have no timestamps, and the lookup in backups failed (\(error)). Set their location with "
                    + "--backups, or add --wait to record the current revision and compact it when it is that old")
        }
    }
}
