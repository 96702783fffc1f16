import Bytes
import CommandLine
import Configuration
import DataFiles
import Glibc
import Host
import LinuxHost
import Records
import Telemetry

/// One command of etcdutl that was typed, its words found right.
public struct UtilityCall {
    let program: String
    let words: CommandWords
    let files: StoppedFiles
    /// On standard error, in the form of etcdutl's own.
    let log: Log?

    /// What is thrown here is followed by the command's help.
    init(_ call: CommandCall, required: [String], takesOneOperand: Bool) throws(CommandFailure) {
        program = call.table.program
        let words = try call.words()
        self.words = words
        try Self.checkNumbers(words)
        if takesOneOperand, words.others.count != 1 {
            throw CommandFailure("accepts 1 arg(s), received \(words.others.count)")
        }
        let missing = required.filter { words.values[$0] == nil }
        guard missing.isEmpty else {
            throw CommandFailure("required flag(s) \(missing.map { "\"\($0)\"" }.joined(separator: ", ")) not set")
        }
        let log = try? Log(LogOptions(format: .console))
        self.log = log
        files = StoppedFiles(disk: LinuxDisk(), patience: try Self.patience(words)) { path in
            log?.info("waiting for another process to close the file", ["path": .string(path)])
        }
    }

    private static func checkNumbers(_ words: CommandWords) throws(CommandFailure) {
        for (name, isSigned) in [("rev", true), ("bump-revision", false), ("initial-memory-map-size", false)] {
            guard let text = words.values[name], isSigned ? Int64(text) == nil : UInt64(text) == nil else { continue }
            let digits = text.drop { isSigned && $0 == "-" }
            let isNumber = !digits.isEmpty && digits.utf8.allSatisfy { $0 >= 0x30 && $0 <= 0x39 }
            throw CommandFailure(
                "invalid argument \(GoText.quoted(text)) for \"--\(name)\" flag: strconv.\(isSigned ? "ParseInt" : "ParseUint"): parsing \(GoText.quoted(text)): "
                    + (isNumber ? "value out of range" : "invalid syntax"))
        }
    }

    /// Nil for ever.
    private static func patience(_ words: CommandWords) throws(CommandFailure) -> Instant.Span? {
        guard let text = words.values["timeout"] else { return .seconds(10) }
        do throws(ValueProblem) {
            let span = Instant.Span(try DurationText.parse(text))
            return span.nanoseconds == 0 ? nil : span
        } catch {
            throw CommandFailure("invalid argument \(GoText.quoted(text)) for \"--timeout\" flag: \(error.reason)")
        }
    }

    // MARK: What was asked for

    var directory: DataDirectory { directory("data-dir", log: "wal-dir") }

    /// The directories that two flags name. Empty names count as none, or as the working directory.
    func directory(_ name: String, log: String) -> DataDirectory {
        let (path, log) = (words.values[name] ?? "", words.values[log] ?? "")
        return DataDirectory(path.isEmpty ? "." : path, walPath: log.isEmpty ? nil : log)
    }

    func operand(_ otherwise: String) throws(CommandFailure) -> String {
        guard words.others.count == 1 else { throw .usage(otherwise) }
        return words.others[0]
    }

    var layout: UtilityAnswer.Layout {
        get throws(CommandFailure) {
            guard let layout = UtilityAnswer.Layout(rawValue: words.values["write-out"] ?? "simple") else {
                throw CommandFailure("unsupported output format", exitCode: 4)
            }
            return layout
        }
    }

    /// The release that `ETCDCTL_COMPATIBILITY_VERSION` names.
    public static func namedRelease() throws(CommandFailure) -> CompatibilityVersion? {
        guard let text = getenv("ETCDCTL_COMPATIBILITY_VERSION").map({ String(cString: $0) }), !text.isEmpty else { return nil }
        guard let release = CompatibilityVersion(rawValue: text.split(separator: ".").prefix(2).joined(separator: ".")) else {
            throw CommandFailure("ETCDCTL_COMPATIBILITY_VERSION: \(GoText.quoted(text)) is not 3.5, 3.6 or 3.7")
        }
        return release == .automatic ? nil : release
    }

    /// Whose columns are shown: those of the named release, or else of the one whose data this is.
    func release(ofStorage version: String?) throws(CommandFailure) -> CompatibilityVersion {
        if let named = try Self.namedRelease() { return named }
        guard let version else { return .v35 }
        guard let release = try? ClusterVersion(parsing: version) else { return .v36 }
        return release >= ClusterVersion(3, 7) ? .v37 : .v36
    }

    func show(_ answer: UtilityAnswer, as release: CompatibilityVersion) throws(CommandFailure) {
        print(try answer.text(as: layout, style: release == .v37 ? .boxed : .ascii), terminator: "")
    }
}
