import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI

/// An output format of `ctl history --from`.
protocol HistoryPrinter {
    mutating func show(_ event: HistoryEvent)
    /// Follows the last event.
    mutating func showEnd(revision: Int64, time: Int64, deletions: Int)
    /// - Parameter restore: nil if no earlier state can be restored.
    func show(_ suggestion: HistoryFindings.Suggestion, restore: (backup: String, revision: Int64, command: String)?)
}

/// A line for each change, except that a long run of deleted keys is summed up.
struct HistoryText: HistoryPrinter {
    private let output: TextOutput
    private let showsValues: Bool
    /// The consecutive deletions that are not printed yet, and the lines of the first few.
    private var pending: Deletion?
    private var pendingLines: [String] = []

    private static let mostListedKeys: Int = 10

    init(_ output: TextOutput, showsValues: Bool) { (self.output, self.showsValues) = (output, showsValues) }

    mutating func show(_ event: HistoryEvent) {
        switch event {
        case .backup(let full, let keys):
            flush()
            output.line(
                "revision \(full.revision)  \(TimeText.text(full.taken))  BACKUP  \(full.id) of cluster \(full.cluster) has "
                    + (keys == 1 ? "1 matching key" : "\(keys) matching keys"))
        case .gap(let revisions):
            flush()
            output.line("\(Self.text(revisions))  GAP  not in any readable change file")
        case .put(let pair, let span):
            flush()
            let lease: String = pair.lease == 0 ? "" : "  lease \(hexadecimal(UInt64(bitPattern: pair.lease), width: 16))"
            output.line(
                "revision \(pair.modRevision)  \(Self.time(span))  PUT  \(GoText.quoted(pair.key))  version \(pair.version)"
                    + "  \(pair.value.count) bytes" + lease)
            if showsValues { output.line(pair.value) }
        case .deleted(let keys, let span):
            let isLarge: Bool = keys.count > Self.mostListedKeys
            if isLarge || pending?.mayContinue(at: span) == false { flush() }
            if pending == nil { pending = Deletion(keys, span) } else { pending?.add(keys, span) }
            pendingLines += keys.prefix(Self.mostListedKeys - pendingLines.count).map { Self.line(Deletion([$0], span)) }
            if isLarge { flush() }
        }
    }

    mutating func showEnd(revision: Int64, time: Int64, deletions: Int) {
        flush()
        output.line("\nThe backups end at revision \(revision) of \(TimeText.text(time)). Later changes are not stored yet.")
        if deletions == 0 { output.line("No deletion was found. If it was seconds ago, wait and try again.") }
        if deletions > HistoryFindings.mostDeletions {
            output.line("These are the largest of \(deletions) deletions. To find others, use --since or a longer prefix.")
        }
    }

    func show(_ suggestion: HistoryFindings.Suggestion, restore: (backup: String, revision: Int64, command: String)?) {
        var purpose: String = "To add the missing keys as they were before that"
        let preview: String = "To preview a return to the state before that"
        switch suggestion {
        case .deletion(let deletion, let isRecreated):
            output.line("\nDeleted \(Self.keys(deletion)) in \(Self.revisions(deletion.span)), \(Self.time(deletion.span)).")
            if let names = deletion.rewrittenKeys.text {
                output.line("These changed after it began. For their last values, first search for and restore each: \(names)")
            }
            if deletion.leased > 0 {
                output.line("This may have been a lease's expiry. A restored key has no lease.")
                purpose = preview
            }
            if isRecreated { purpose = "Created again since. " + preview }
        case .overwrite(let span):
            output.line("\nThe last overwrite was in \(Self.revisions(span)), \(Self.time(span)).")
            purpose = preview
        case .gap(let before): output.line("\nKeys may have been deleted in the gap after revision \(before.revision).")
        }
        guard let restore else { return output.line("No readable full backup precedes that, so it cannot be undone.") }
        if restore.revision < suggestion.before.revision {
            output.line("Files are missing or unreadable, so the last revision that can be restored is \(restore.revision).")
        }
        output.line("\(purpose):\n  \(restore.command)")
    }

    private mutating func flush() {
        guard let deletion = pending else { return }
        for line in deletion.count > Self.mostListedKeys ? [Self.line(deletion)] : pendingLines { output.line(line) }
        (pending, pendingLines) = (nil, [])
    }

    static func text(_ revisions: ClosedRange<Int64>) -> String {
        let (first, last): (Int64, Int64) = (revisions.lowerBound, revisions.upperBound)
        return first == last ? "revision \(first)" : "revisions \(first) to \(last)"
    }

    private static func line(_ deletion: Deletion) -> String {
        "\(revisions(deletion.span))  \(time(deletion.span))  DELETE  \(keys(deletion))"
    }

    private static func keys(_ deletion: Deletion) -> String {
        let name: String = GoText.quoted(deletion.prefix)
        guard deletion.count > 1 else { return name + (deletion.leased > 0 ? " (leased)" : "") }
        return "\(deletion.count) keys with the prefix \(name)" + (deletion.leased > 0 ? " (\(deletion.leased) leased)" : "")
    }

    /// A restore may have set the revision back within an inferred span.
    private static func revisions(_ span: HistorySpan) -> String {
        span.isInferred || span.before.revision >= span.lastRevision
            ? "the gap after revision \(span.before.revision)" : text((span.before.revision + 1)...span.lastRevision)
    }

    private static func time(_ span: HistorySpan) -> String {
        let latest: String = TimeText.text(span.latest)
        if span.earliest == 0 { return "by " + latest }
        return span.earliest >= span.latest ? latest : "\(TimeText.text(span.earliest)) to \(latest)"
    }
}
