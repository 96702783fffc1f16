import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import LinuxHost

extension ControlCommand {
    static let browsingCommands: [Command] = [
        command(
            "ls [PREFIX]", "List the entries under a prefix, one per line, with one request per directory.",
            examples: ["List what is directly under /app/": "/app/"], run: list),
        command(
            "tree [PREFIX]", "Show the keys under a prefix as a tree.",
            [Flag("depth", "COUNT", "Maximum depth; deeper keys are not fetched.")],
            examples: ["Show two levels under /app/": "/app/ --depth 2"], run: tree
        ).reporting(),
        command(
            "du [FILE] [PREFIX]", "Show the size of each directory in the cluster or in a snapshot file.",
            [
                Flag("depth", "COUNT", "Directory levels to show. Default: 1."),
                Flag(
                    "history", "Include all revisions that are still held. For a cluster, this needs the right to read all keys."),
            ],
            notes: "For a cluster, the size of its history and leases and the use of its limits follow on standard error. With "
                + "authentication, the limits need the root role.",
            examples: ["Find the prefixes that take the space, history included": "/ --depth 2 --history"], run: diskUsage),
    ]

    // MARK: Names

    private static func list(_ run: Invocation) throws(CommandFailure) {
        let prefix = (try run.operands(0...1, "ls takes one prefix").first ?? "").argumentBytes
        var names: [String] = []
        try walk(run, below: prefix, depth: 1) { entry in
            if run.layout == .json {
                names.append(GoJSON.quoted(String(decoding: entry.path, as: UTF8.self)))
            } else {
                run.output.keyLine(entry.path)
            }
        }
        if run.layout == .json { run.output.line("[\(names.joined(separator: ","))]") }
    }

    private static func tree(_ run: Invocation) throws(CommandFailure) {
        let prefix = (try run.operands(0...1, "tree takes one prefix").first ?? "").argumentBytes
        let depth = try run.number("depth", default: Int64.max)
        if !prefix.isEmpty { run.output.keyLine(prefix) }
        let indent = prefix.isEmpty ? 0 : 1
        CommandReport.set("paths", .array([]))
        try walk(run, below: prefix, depth: Int(clamping: depth)) { entry in
            CommandReport.append("paths", .string(String(decoding: entry.path, as: UTF8.self)))
            run.output.keyLine(
                [UInt8](repeating: UInt8(ascii: " "), count: (entry.level - 1 + indent) * 2) + entry.path[entry.nameStart...])
        }
    }

    private static func walk(
        _ run: Invocation, below prefix: [UInt8], depth: Int, _ show: (KeyWalk.Entry) -> Void
    ) throws(CommandFailure) {
        var walk = KeyWalk(below: prefix, depth: depth)
        let end = prefixRange(prefix).end
        var revision: Int64 = 0
        while let next = walk.next, end == [0] || next.lexicographicallyPrecedes(end) {
            let page = try run.ask(RangeRequest(key: next, rangeEnd: end, limit: 1_000, revision: revision, keysOnly: true))
            if revision == 0 { revision = page.header?.revision ?? 0 }
            for entry in walk.take(page.kvs.map(\.key), hasMore: page.more) { show(entry) }
        }
    }

    /// For shells: what may stand where the last word does, one on a line. Says nothing where a cluster does not answer at once.
    static func complete(_ words: [String]) -> Int32 {
        ProcessSignals.unblock()
        let partial = words.last ?? ""
        let match = table.find(Array(words.dropLast()))
        if let candidates = completions(of: partial, after: match) {
            for word in candidates { print(word) }
            return 0
        }
        let settings = words.dropLast().filter { $0.hasPrefix("--") && $0.contains("=") } + ["--command-timeout=1s"]
        guard let run = try? Invocation(CommandWords(settings, of: Command("", "", ControlOptions.flags))) else { return 1 }
        let typed = partial.argumentBytes
        let directory = typed.lastIndex(of: UInt8(ascii: "/")).map { Array(typed[...$0]) } ?? []
        try? walk(run, below: directory, depth: 1) { entry in
            if entry.path.starts(with: typed) { run.output.line(entry.path) }
        }
        try? run.finish()
        return 0
    }

    /// The flags or command names that complete a word; nil where a key is expected.
    static func completions(of partial: String, after match: CommandTable.Match) -> [String]? {
        if partial.hasPrefix("-") {
            return (match.command?.allFlags ?? ControlOptions.flags).map { "--" + $0.name }.filter { $0.hasPrefix(partial) }
        }
        guard let operand = match.command?.operands.drop(while: { $0 == "[" }) else {
            return match.typed.count > match.path.count ? [] : table.words(after: match.path).filter { $0.hasPrefix(partial) }
        }
        return operand.hasPrefix("KEY") || operand.hasPrefix("PREFIX") ? nil : []
    }

    // MARK: Sizes

    /// Bytes of keys and values below each directory; with `--history` of all versions that a snapshot still holds.
    private static func diskUsage(_ run: Invocation) throws(CommandFailure) {
        let words = try run.operands(0...2, "du takes a prefix, or a snapshot file and a prefix")
        let depth = Int(clamping: max(0, try run.number("depth", default: 1)))
        let first = KeySourceName(words.first ?? "", prefix: [])
        let isFile = first.isFile
        guard isFile || words.count < 2 else { throw .usage("\(first.text): no such file, or it is unreadable") }
        let prefix = ((isFile ? words.dropFirst() : words[...]).first ?? "").argumentBytes
        var usage = KeyUsage(below: prefix, depth: depth)
        if run.isOn("history"), !isFile {
            try DatabaseUsage.forEachVersion(run, prefix: prefix) { usage.add($0) }
        } else if run.isOn("history") {
            try first.checkRevision()
            try SnapshotKeys.forEachRow(try SnapshotKeys.open(first.text), first.text) { _, pair, _ in
                if pair.key.starts(with: prefix), first.revision == 0 || pair.modRevision <= first.revision { usage.add(pair) }
            }
        } else {
            var source = try KeySourceName(isFile ? words[0] : "", prefix: prefix).open(run)
            while let pair = try source.next() { usage.add(pair) }
        }
        let rows = usage.rows
        if !isFile, rows.last?.keys == 0, FileWord.looksLikeFile(first.text) { throw FileWord.missing(first.text) }
        let database: DatabaseUsage? =
            isFile || run.isOn("history")
            ? nil : DatabaseUsage(try run.cluster(), prefix: prefix, liveBytes: rows.last?.bytes ?? 0)
        for row in rows {
            if run.layout == .json {
                let more: [JSON.Field] = row.path == prefix ? database?.fields ?? [] : []
                run.output.line(
                    "{\"path\":\(GoJSON.quoted(String(decoding: row.path, as: UTF8.self))),\"bytes\":\(row.bytes),\"keys\":\(row.keys)"
                        + (more.isEmpty ? "}" : "," + JSON.object(more).text().dropFirst())
                )
            } else {
                let (size, keys) = (ByteSize.decimal(Int64(row.bytes)), "\(row.keys)")
                func padded(_ text: String, _ width: Int) -> String {
                    String(repeating: " ", count: max(0, width - text.count)) + text
                }
                run.output.keyLine(Array("\(padded(size, 8)) \(padded(keys, 9))  ".utf8) + row.path)
            }
        }
        guard run.layout != .json, let database else { return }
        // Scripts take the last line of the output for the total.
        try run.deliver()
        _ = fail(database.text, 0)
    }
}

/// Adds up what lies below each directory, down to a depth.
struct KeyUsage {
    struct Row: Equatable {
        let path: [UInt8]
        var bytes = 0
        var keys = 0
    }

    private let prefix: [UInt8]
    private let depth: Int
    private var sums: [[UInt8]: Row] = [:]

    init(below prefix: [UInt8], depth: Int) {
        self.prefix = prefix
        self.depth = depth
    }

    mutating func add(_ pair: KeyValue) {
        var level = 0
        add(pair, to: prefix)
        for index in pair.key.indices.dropFirst(prefix.count) where pair.key[index] == UInt8(ascii: "/") && level < depth {
            // A slash at the beginning belongs to the first name.
            if index == prefix.count, prefix.last != UInt8(ascii: "/") { continue }
            level += 1
            add(pair, to: Array(pair.key[...index]))
        }
    }

    private mutating func add(_ pair: KeyValue, to path: [UInt8]) {
        sums[path, default: Row(path: path)].bytes += pair.key.count + pair.value.count
        sums[path, default: Row(path: path)].keys += 1
    }

    /// The largest first, and the sum of all at the end.
    var rows: [Row] {
        let below = sums.values.filter { $0.path != prefix }
        let sorted = below.sorted { ($0.bytes, $1.path.description) > ($1.bytes, $0.path.description) }
        return sorted + [sums[prefix] ?? Row(path: prefix)]
    }
}
