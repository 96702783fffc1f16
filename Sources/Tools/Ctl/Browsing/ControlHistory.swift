import Backup
import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import LinuxHost

extension ControlCommand {
    static let historyCommands: [Command] = [
        command(
            "history KEY", "Show every uncompacted version of a key, or search backups for a key or prefix.",
            [Flag("keys-only", "Omit values.")] + ArchivedHistory.flags,
            notes:
                "A search of backups needs no running cluster. It ends with the largest deletions, and the command that undoes each.",
            examples: [
                "See at which revisions a key changed": "/app/config",
                "Find out when a prefix was deleted": "/app/ --prefix --keys-only --from /var/lib/quorate/backup",
            ], handlesSignals: true, run: history),
        command(
            "diff A B", "List the keys that differ between two prefixes, snapshot files or cluster URLs.",
            [
                Flag("prefix", "PREFIX", "For files and clusters, compare only keys with this prefix.").once,
                Flag("values", "Also show the values."),
            ],
            notes:
                "Append @REVISION to compare an earlier state: quorate ctl diff /app/@1200 /app/. Exit status: 0 if identical, 1 if different.",
            examples: ["See what has changed under /app/ since revision 1200": "/app/@1200 /app/"],
            run: compare
        ).reporting(),
        command(
            "revert PREFIX", "Revert the keys under a prefix to an earlier revision.",
            [Flag("rev", "REVISION", "Revision to revert to.").once, Flag("dry-run", "Show what would change.")],
            notes:
                "Keys attached to a lease, now or at that revision, are skipped and counted. Keys modified concurrently are also skipped.",
            examples: ["Show what undoing all changes after revision 1200 would do": "/app/ --rev 1200 --dry-run"],
            run: revert
        ).reporting(canChange: true),
    ]

    // MARK: One key

    private static func history(_ run: Invocation) throws(CommandFailure) {
        let key = try run.operands(1...1, "history takes one key")[0].argumentBytes
        if let archived = try ArchivedHistory(key, run) { return try archived.show() }
        ProcessSignals.unblock()
        var history = try KeyHistory(key, run)
        try history.show()
    }

    // MARK: Two states

    /// Which keys differ. Exit status 1 when some do, as with `diff`.
    private static func compare(_ run: Invocation) throws(CommandFailure) {
        let words = try run.operands(
            2...2, "diff takes two of: a prefix, a snapshot file, a cluster's URL; each may end in @REVISION")
        let prefix = (run.words.values["prefix"] ?? "").argumentBytes
        let names = words.map { KeySourceName($0, prefix: prefix) }
        try refuseMissingFiles(names, run)
        let (left, right) = (try names[0].open(run), try names[1].open(run))
        var isEqual = true
        CommandReport.set("differences", .array([]))
        var difference = KeyDifference(left, right, dropping: (names[0].prefixLength, names[1].prefixLength))
        while let (old, new) = try difference.next() {
            isEqual = false
            if CommandReport.isSelected {
                KeyDifference.report((new ?? old)?.key ?? [], from: old?.value, to: new?.value, withValues: run.isOn("values"))
                continue
            }
            let sign = old == nil ? "+ " : new == nil ? "- " : "~ "
            run.output.keyLine(Array(sign.utf8) + (new ?? old ?? KeyValue()).key)
            guard run.isOn("values") else { continue }
            if let old { run.output.line(Array("  < ".utf8) + old.value) }
            if let new { run.output.line(Array("  > ".utf8) + new.value) }
        }
        if !isEqual { throw CommandFailure.alreadyTold(1) }
    }

    /// Two files that are not there must not pass for equal ones.
    private static func refuseMissingFiles(_ names: [KeySourceName], _ run: Invocation) throws(CommandFailure) {
        var found: Set<String> = []
        for name in names where try !name.namesNothing(run) { found.insert(name.text) }
        for name in names where !found.contains(name.text) && FileWord.looksLikeFile(name.text) {
            throw FileWord.missing(name.text)
        }
        if found.isEmpty { run.warn("neither \(names[0].text) nor \(names[1].text) is a file or the prefix of any key") }
    }

    /// Brings a prefix back to what it was. Each key is changed only if nobody else has changed it meanwhile.
    private static func revert(_ run: Invocation) throws(CommandFailure) {
        let prefix = try run.operands(1...1, "revert takes one prefix")[0].argumentBytes
        let revision = try run.number("rev")
        guard revision > 0 else { throw .usage("--rev is missing: the revision to revert to") }
        let client = try run.cluster()
        let before = ClusterKeys(client, prefix: prefix, revision: revision)
        var changes = KeyChanges(run)
        let leased: Int
        do throws(CommandFailure) {
            let reversion: KeyReversion = KeyReversion(
                ClusterKeys(client, prefix: prefix), { key throws(CommandFailure) in try run.storedValue(of: key) }, to: before,
                { key throws(CommandFailure) in try run.storedValue(of: key, at: revision) })
            leased = try changes.add(reversion, of: [prefix]) { $0.starts(with: prefix) }
        } catch {
            guard error.description == EtcdError.compacted.message else { throw error }
            throw CommandFailure(
                "\(error)\nA backup may have it: quorate backup restore --revision \(revision) --prefix PREFIX --into-cluster --dry-run"
            )
        }
        try changes.finish()
        if leased > 0 { run.output.line("\(leased) skipped: attached to a lease, now or at that revision") }
    }
}
