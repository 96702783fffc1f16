import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import V2API

extension ControlCommand {
    static let transferCommands: [Command] = [
        command(
            "export [PREFIX]", "Export keys and values as binary-safe JSON lines.",
            [Flag("rev", "REVISION", "Export the state at this revision.").once],
            examples: ["Save a prefix to a file": "/app/ > app.jsonl"], run: export),
        command(
            "import [PREFIX]", "Import the output of export from standard input.",
            [
                Flag("dry-run", "Show what would change."),
                Flag(
                    "v2-prefix", "PREFIX",
                    "Import etcd's v2 store from a recursive listing or a .snap file, for proxies with this --v2-prefix."
                )
                .once,
            ],
            notes:
                "With PREFIX, only the keys that begin with it are imported. Keys modified concurrently are skipped, except with --v2-prefix.",
            examples: ["Show what loading an export would change": "--dry-run < app.jsonl"],
            run: importKeys
        ).reporting(canChange: true),
    ]

    /// A line of JSON for each key: `{"key":"a","value":"1"}`. What is no text stands in base64 under `key64` and `value64`.
    private static func export(_ run: Invocation) throws(CommandFailure) {
        let prefix = try run.operands(0...1, "export takes one prefix").first ?? ""
        var keys = ClusterKeys(try run.cluster(), prefix: prefix.argumentBytes, revision: try run.number("rev"))
        var isEmpty = true
        while let pair = try keys.next() {
            isEmpty = false
            run.output.line(KeyLine(key: pair.key, value: pair.value).text)
        }
        if isEmpty, FileWord.looksLikeFile(prefix) || FileWord.isFile(prefix) {
            run.warn("no key begins with \(prefix). To write a file: export > \(prefix)")
        }
    }

    /// Writes what `export` has printed, where it differs from what there is.
    private static func importKeys(_ run: Invocation) throws(CommandFailure) {
        let prefix = try run.operands(0...1, "import takes one prefix, and lines of JSON on standard input").first ?? ""
        if FileWord.isFile(prefix) { run.warn("\(prefix) is treated as a key prefix. To read the file: import < \(prefix)") }
        if let v2Prefix = run.words.values["v2-prefix"] {
            return try V2ImportCommand.run(run, into: v2Prefix.argumentBytes, filter: prefix.argumentBytes)
        }
        var importing = Import(run, prefix.argumentBytes)
        // A password on standard input precedes the lines.
        _ = try run.cluster()
        var input = InputLines()
        while true {
            do throws(KeyLine.Problem) {
                let line: [UInt8]?
                do throws(CommandFailure) { line = try input.next() } catch { throw .init(reason: error.description) }
                guard let line else { break }
                if line.allSatisfy(\.isBlank) { continue }
                importing.add(try KeyLine(line))
            } catch {
                try importing.finish()
                throw CommandFailure("line \(input.number): \(error.reason); earlier lines were imported", exitCode: 3)
            }
            if importing.lines.count == Import.together { try importing.take() }
        }
        try importing.finish()
    }

    private struct Import {
        /// Looked up with one request.
        static let together = 60

        private let run: Invocation
        private let prefix: [UInt8]
        private var changes: KeyChanges
        private var directories: ImportedDirectories = ImportedDirectories()
        private(set) var lines: [KeyLine] = []
        private var progress: TerminalProgress
        private var count = 0
        private var same = 0
        private var others = 0

        init(_ run: Invocation, _ prefix: [UInt8]) {
            self.run = run
            self.prefix = prefix
            changes = KeyChanges(run)
            progress = TerminalProgress("import", isWanted: !run.isEtcdctl)
        }

        /// The last line of a key counts: a transaction may not put one twice.
        mutating func add(_ line: KeyLine) {
            lines.removeAll { $0.key == line.key }
            lines.append(line)
            count += 1
        }

        mutating func take() throws(CommandFailure) {
            // A dry run prints keys, which the progress would write over.
            if !run.isOn("dry-run") { progress.show("\(count) keys read") }
            do throws(CommandFailure) { try compareAndWrite() } catch {
                progress.clear()
                throw error
            }
        }

        private mutating func compareAndWrite() throws(CommandFailure) {
            let selected: [KeyLine] = lines.filter { $0.key.starts(with: prefix) }
            others += lines.count - selected.count
            lines = []
            let wanted: [KeyLine] = try directories.prepare(selected, run)
            guard !wanted.isEmpty else { return }
            let lookups = wanted.map { RequestOp(request: .requestRange(RangeRequest(key: $0.key))) }
            let found = try run.ask(TxnRequest(success: lookups)).responses
            for (line, answer) in zip(wanted, found) {
                guard case .responseRange(let range)? = answer.response else { continue }
                if let now = range.kvs.first, now.value == line.value || V2Records.breaksOrder(now, becoming: line.value) {
                    same += 1
                } else {
                    try changes.add(KeyChange(now: range.kvs.first, value: line.value, key: line.key))
                }
            }
            // Later lines may name these keys again, and have to find them written.
            try changes.write()
        }

        mutating func finish() throws(CommandFailure) {
            try take()
            progress.clear()
            directories.warn(run)
            CommandReport.merge(.fields(["unchanged": .count(same), "outside_prefix": .count(others)]))
            if same > 0 { run.output.line("\(same) unchanged") }
            if others > 0 { run.output.line("\(others) skipped: outside the prefix") }
            try changes.finish()
        }
    }
}

/// One key and its value as a line of JSON that keeps every byte.
struct KeyLine: Equatable {
    struct Problem: Error { let reason: String }

    var key: [UInt8]
    var value: [UInt8]

    init(key: [UInt8], value: [UInt8]) {
        self.key = key
        self.value = value
    }

    var text: String { "{\(Self.field("key", key)),\(Self.field("value", value))}" }

    private static func field(_ name: String, _ bytes: [UInt8]) -> String {
        guard let text = String(validating: bytes, as: UTF8.self) else { return "\"\(name)64\":\(GoJSON.base64(bytes))" }
        return "\"\(name)\":\(GoJSON.quoted(text))"
    }

    init(_ line: [UInt8]) throws(Problem) {
        let json: JSON
        do { json = try JSON(parsing: line) } catch { throw Problem(reason: "\(error)") }
        if json["action"] != nil, json["node"] != nil { throw Problem(reason: "a listing of the v2 API needs --v2-prefix") }
        key = try Self.bytes("key", json)
        value = try Self.bytes("value", json)
        guard !key.isEmpty else { throw Problem(reason: "the key is empty") }
    }

    private static func bytes(_ name: String, _ json: JSON) throws(Problem) -> [UInt8] {
        if case .string(let text)? = json[name] { return Array(text.utf8) }
        guard case .string(let text)? = json[name + "64"] else {
            if let given = [name, name + "64"].first(where: { json[$0] != nil }) {
                throw Problem(reason: "\"\(given)\" must be a quoted string")
            }
            throw Problem(reason: "\"\(name)\" or \"\(name)64\" is missing")
        }
        guard let bytes = Array(text.utf8).withBytes({ Base64.decode($0) }) else {
            throw Problem(reason: "\"\(name)64\" is not valid base64")
        }
        return bytes
    }
}
