import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient
import Glibc

extension ControlCommand {
    static let rangeFlags = [
        Flag("prefix", "Select all keys with the prefix KEY."), Flag("from-key", "Select KEY and all keys that sort after it."),
    ]
    static let consistencyFlag = Flag("consistency", "l|s", "Read consistency: l for linearizable (default), s for serializable.")

    static let keyCommands: [Command] = [
        command(
            "get KEY [END]", "Print keys and their values.",
            rangeFlags + [
                Flag("limit", "COUNT", "Maximum number of keys to print."), Flag("rev", "REVISION", "Read at this revision."),
                consistencyFlag,
                Flag("order", "ASCEND|DESCEND", "Sort order."),
                Flag("sort-by", "KEY|VERSION|CREATE|MODIFY|VALUE", "Field to sort by. Default: KEY."),
                Flag("keys-only", "Omit values."), Flag("print-value-only", "Omit keys."),
                Flag("count-only", "Print only the number of keys."),
                Flag("stream", "Stream the response in chunks; requires Quorate or etcd 3.7."),
                Flag("output", letter: "o", "yaml", "Show JSON values and Kubernetes objects as YAML."),
                Flag("min-create-rev", "REVISION", "Select keys created at or after this revision."),
                Flag("max-create-rev", "REVISION", "Select keys created at or before this revision."),
                Flag("min-mod-rev", "REVISION", "Select keys last modified at or after this revision."),
                Flag("max-mod-rev", "REVISION", "Select keys last modified at or before this revision."),
            ], run: get),
        command(
            "put KEY [VALUE]", "Set a key; without VALUE, the value is read from standard input.",
            [
                Flag("lease", "ID", "Attach the key to this lease (hexadecimal ID)."),
                Flag("prev-kv", "Print the previous key and value."),
                Flag("ignore-value", "Keep the current value and change only the lease."),
                Flag("ignore-lease", "Keep the current lease and change only the value."),
            ], run: put),
        command(
            "del KEY [END]", "Delete keys and print the number deleted.",
            rangeFlags + [
                Flag("prev-kv", "Print the deleted keys and values."),
                Flag("dry-run", "Print the number of matching keys without deleting them."),
                Flag("yes", "Skip the confirmation prompt, which appears only on a terminal and for multiple keys."),
                Flag("range", "Same as --yes, under etcdctl's name."),
            ], run: delete),
    ]

    private static func get(_ run: Invocation) throws(CommandFailure) {
        let request = try KeyRequests.get(run.words)
        let valueOnly = run.isOn("print-value-only")
        guard !valueOnly || run.layout == .simple else {
            throw .usage("print-value-only is only for `--write-out=simple`")
        }
        if run.isOn("stream") { return try stream(request, run, valueOnly: valueOnly) }
        let response = try run.ask(request)
        if let form = run.words.values["output"] {
            guard form == "yaml" else { throw CommandFailure("--output \(form): expected yaml", exitCode: 4) }
            for found in response.kvs { ObjectYAML.show(found, run.output) }
            return
        }
        if request.countOnly, run.layout == .simple { return run.output.line("\(response.count)") }
        try show(response, run, valueOnly: valueOnly)
    }

    /// A range in parts, each of which is printed as it comes. etcd has this call since 3.7.
    private static func stream(_ request: RangeRequest, _ run: Invocation, valueOnly: Bool) throws(CommandFailure) {
        let timeout = try run.cluster().settings.timeout
        let failure = try run.follow(request, .kvRangeStream, timeout: timeout) { (message) throws(CommandFailure) in
            guard let part = try? RangeStreamResponse(decoding: message) else {
                throw CommandFailure("cannot decode part of the response")
            }
            try show(part.rangeResponse ?? RangeResponse(), run, valueOnly: valueOnly)
        }
        if let failure { throw CommandFailure(failure) }
    }

    /// Also what a lock or an election has to show.
    static func show(_ response: RangeResponse, _ run: Invocation, valueOnly: Bool = false) throws(CommandFailure) {
        try run.show(response, fields: { AnswerFields.range(response, $0) }) { _ in
            for found in response.kvs { run.printPair(found, valueOnly: valueOnly) }
        }
    }

    private static func put(_ run: Invocation) throws(CommandFailure) {
        let request = try KeyRequests.put(run.words) { () throws(CommandFailure) in
            // A password on standard input precedes the value.
            _ = try run.cluster()
            return try StandardStreams.readToEnd()
        }
        let response = try run.ask(request)
        try run.show(response, fields: { AnswerFields.put(response, $0) }) { output in
            output.line("OK")
            if let before = response.prevKv { run.printPair(before) }
        }
    }

    private static func delete(_ run: Invocation) throws(CommandFailure) {
        let request = try KeyRequests.delete(run.words)
        if !request.rangeEnd.isEmpty || run.isOn("dry-run") {
            guard try isMeant(request, run) else { return }
        }
        let response = try run.ask(request)
        try run.show(response, fields: { AnswerFields.delete(response, $0) }) { output in
            output.line("\(response.deleted)")
            for found in response.prevKvs { run.printPair(found) }
        }
    }

    /// Somebody at a terminal is told how many keys go, and asked. Scripts see no difference.
    private static func isMeant(_ request: DeleteRangeRequest, _ run: Invocation) throws(CommandFailure) -> Bool {
        let isDryRun = run.isOn("dry-run")
        let canAsk = !run.isEtcdctl && isatty(0) != 0 && isatty(2) != 0
        guard isDryRun || (canAsk && !run.isOn("yes") && !run.isOn("range")) else { return true }
        let count = try run.ask(RangeRequest(key: request.key, rangeEnd: request.rangeEnd, countOnly: true)).count
        if isDryRun {
            run.output.line("\(count)")
            return false
        }
        guard count > 0 else { return true }
        _ = fail("This deletes \(count) \(count == 1 ? "key" : "keys"). Continue? [y/N] ", 0)
        let answer = ArgumentBytes.text(try InputLines.single() ?? []).lowercased()
        guard answer == "y" || answer == "yes" else {
            throw CommandFailure("nothing was deleted", exitCode: 5)
        }
        return true
    }
}
