import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI

/// One object on each line, as `ctl history` prints for a running cluster. Every deleted key has its own.
struct HistoryJSON: HistoryPrinter {
    let output: TextOutput
    let showsValues: Bool

    func show(_ event: HistoryEvent) {
        switch event {
        case .backup(let full, let keys): line("BACKUP", ["backup": full.report(), "keys": .count(keys)])
        case .gap(let revisions):
            line("GAP", ["missing_from": .count(revisions.lowerBound), "missing_to": .count(revisions.upperBound)])
        case .put(var pair, let span):
            if !showsValues { pair.value = [] }
            line("PUT", [:], span, pair)
        case .deleted(let keys, let span):
            for deleted in keys {
                let pair = KeyValue(key: deleted.key, modRevision: span.isInferred ? 0 : span.lastRevision)
                line("DELETE", ["leased": .bool(deleted.version.isLeased)], span, pair)
            }
        }
    }

    func showEnd(revision: Int64, time: Int64, deletions: Int) {
        line("END", ["revision": .count(revision), "time": .string(TimeText.text(time)), "deletions": .count(deletions)])
    }

    func show(_ suggestion: HistoryFindings.Suggestion, restore: (backup: String, revision: Int64, command: String)?) {
        let (cause, span, deletion): (String, HistorySpan?, Deletion?) =
            switch suggestion {
            case .deletion(let deletion, _): ("deletion", deletion.span, deletion)
            case .overwrite(let span): ("overwrite", span, nil)
            case .gap: ("gap", nil, nil)
            }
        line(
            "RESTORE",
            [
                "cause": .string(cause), "keys": deletion.map { .count($0.count) },
                "rewritten": deletion.map { .count($0.rewrittenKeys.count) },
                "after_revision": .count(suggestion.before.revision),
                "backup_id": restore.map { .string($0.backup) }, "revision": restore.map { .count($0.revision) },
                "command": restore.map { .string($0.command) },
            ], span)
    }

    private func line(_ type: String, _ fields: KeyValuePairs<String, JSON?>, _ span: HistorySpan? = nil, _ pair: KeyValue? = nil)
    {
        var all: [JSON.Field] = [JSON.Field("type", .string(type))]
        if let span {
            all.append(JSON.Field("time", .string(TimeText.text(span.latest))))
            if span.earliest < span.latest { all.append(JSON.Field("earliest_time", .string(TimeText.text(span.earliest)))) }
        }
        for case (let name, let value?) in fields { all.append(JSON.Field(name, value)) }
        var bytes: [UInt8] = JSON.object(all).bytes()
        if let pair { bytes.insert(contentsOf: ",\"kv\":\(GoJSON.text(pair))".utf8, at: bytes.count - 1) }
        output.line(bytes)
    }
}
