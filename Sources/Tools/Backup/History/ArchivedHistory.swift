import Bytes
import ClusterAccess
import CommandLine
import LinuxHost

/// `quorate ctl history --from`: the history of a key or prefix in the backups, and the commands that undo its deletions.
public struct ArchivedHistory {
    /// They are passed on to `backup restore`.
    static let sourceFlags: [Flag] = [
        Flag("from", "SOURCE", "Search these backups instead of the cluster: a directory, or a file:// or s3:// URL.").once,
        Flag("config-file", "FILE", "Search the backups of this backup.yaml. Default with --from: /etc/quorate/backup.yaml.")
            .once,
        BackupCommand.identity,
        Flag("cluster-id", "ID", "Cluster whose backups are searched, if the source holds several.").once,
        Flag("spool-dir", "DIRECTORY", "Where a bucket's backups are unpacked. Default: as in backup.yaml.").once,
    ]
    public static let flags: [Flag] =
        sourceFlags + [
            Flag("prefix", "Search the backups for all keys with the prefix KEY."),
            Flag("since", "TIME", "Search the backups from this time on: RFC 3339, or relative, such as '2h ago'.").once,
        ]

    private let selector: KeySelection.Selector
    private let since: Int64
    private let restore: RestoreCommandLine
    private let call: BackupCall
    private let printer: any HistoryPrinter

    /// nil if the command names no backups.
    public init?(_ key: [UInt8], _ run: Invocation) throws(CommandFailure) {
        let words: CommandWords = run.words
        guard words.values["from"] != nil || words.values["config-file"] != nil else {
            guard let flag = Self.flags.first(where: { words.values[$0.name] != nil || words.isOn($0.name) }) else { return nil }
            throw .usage("--\(flag.name) applies to backups: add --from SOURCE, or --config-file /etc/quorate/backup.yaml")
        }
        guard !key.isEmpty else { throw .usage("the key or prefix must not be empty") }
        guard let since = words.values["since"].map({ TimeText.parse($0, now: SystemClock.wallSeconds()) }) ?? 0 else {
            throw .usage("--since: expected a time with its zone, such as 2026-12-18T03:40Z, or a relative one, such as '2h ago'")
        }
        self.since = since
        selector = KeySelection.Selector(bytes: key, isPrefix: words.isOn("prefix"))
        restore = try RestoreCommandLine(words, run.options, selector)
        BackupCommand.removeScratchOnSignal()
        let command: Command = BackupCommand.restoration
        call = try BackupCall(.read(CommandWords(restore.arguments, of: command), command: command)) { _ = fail($0 + "\n", 0) }
        let (output, showsValues): (TextOutput, Bool) = (call.run.output, !words.isOn("keys-only"))
        printer =
            run.layout == .json
            ? HistoryJSON(output: output, showsValues: showsValues) : HistoryText(output, showsValues: showsValues)
    }

    public func show() throws(CommandFailure) {
        _ = try call.run.perform { () throws(CommandFailure) in
            let catalog = try BackupCatalog(call)
            let owner: BackupOwner? =
                BackupOwner.responding(to: call)
                ?? call.settings.localRecord.map { BackupOwner($0, call.settings).newestSuccessor(in: catalog) }
            let selection = try HistorySelection(catalog, named: call.run.options.text("cluster-id"), owner: owner, since: since)
            if selection.timelines.last?.fulls.last?.isEncrypted == true, call.settings.keys.identities.isEmpty {
                throw BackupKeys.isMissing
            }
            let readers: [TimelineReader] = selection.timelines.compactMap { timeline in
                catalog.entries.first { $0.contents.timelines.contains { $0.fulls.last == timeline.fulls.last } }
                    .map { TimelineReader(timeline, in: $0.collection, selector, call) }
            }
            try search(readers, warnings: selection.warnings)
        }
    }

    private func search(_ readers: [TimelineReader], warnings: [String]) throws(CommandFailure) {
        var printer: any HistoryPrinter = printer
        var findings = HistoryFindings()
        var scan = HistoryScan(showsInitialKeys: !selector.isPrefix) { event in
            if case .put(_, let span) = event, span.latest < since { return }
            if case .deleted(_, let span) = event, span.latest < since { return }
            findings.add(event)
            printer.show(event)
        }
        for reader in readers {
            defer { reader.prefetch([]) }
            try scan.scan(reader.usable.timeline, reader)
        }
        if !readers.contains(where: \.hasRead), let failure = readers.last?.firstFailure { throw failure }
        printer.showEnd(revision: scan.position.revision, time: scan.time, deletions: findings.deletionCount)
        // Earlier, a long history would scroll the warnings away.
        call.run.output.flush()
        for warning in warnings + self.warnings(readers, scan, findings) { call.run.warn(warning) }
        for suggestion in findings.suggestions(isPrefix: selector.isPrefix, beforeGap: scan.beforeGap?.position) {
            let before: HistoryPosition = suggestion.before
            printer.show(
                suggestion,
                restore: readers[before.timeline].usable.recoveryPoint(upTo: before.revision).map {
                    ($0.backup, $0.revision, restore.text(backup: $0.backup, revision: $0.revision, for: suggestion))
                })
        }
    }

    private func warnings(_ readers: [TimelineReader], _ scan: HistoryScan, _ findings: HistoryFindings) -> [String] {
        var lines: [String] = readers.compactMap { reader in
            reader.firstFailure.map { "\($0)" + (reader.failures > 1 ? " (and \(reader.failures - 1) more unreadable)" : "") }
        }
        if let gap = findings.lastGap {
            let count: String = findings.gapCount == 1 ? "a gap" : "\(findings.gapCount) gaps, the last"
            lines.append("the history has \(count) at \(HistoryText.text(gap))")
        }
        if scan.hasOverflowed {
            lines.append("too many keys match, so some leases and some changes within gaps are not shown: use a longer prefix")
        }
        if !findings.hasKeys {
            let name: String = GoText.quoted(selector.bytes)
            lines.append(
                selector.isPrefix ? "found no key with the prefix \(name)" : "found no key \(name); for a prefix, add --prefix")
        } else if restore.omitsSecret {
            lines.append("passwords and tokens are not printed: set ETCDCTL_PASSWORD or ETCDCTL_AUTH_JWT_TOKEN for the restore")
        }
        return lines
    }
}
