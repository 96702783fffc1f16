import Bytes
import CommandLine
import LocalHost

/// The end of a daemon's logs, and what systemd knows about it, without secrets.
struct RecentLogs: Sendable {
    let redaction: Redaction

    static let maximumFiles: Int = 4
    static let hint: String = "pass the file that receives the daemon's output with --log FILE"
    private static let maximumBytes: Int = 2 << 20
    private static let maximumRotatedFiles: Int = 16
    /// How the Swift runtime, the C library and shells begin their reports of a crash.
    private static let crashPrefixes: [String] = [
        "Fatal error: ", "Precondition failed", "Assertion failed", "Fatal access conflict", "Simultaneous accesses to ",
        "Could not cast value of type ", "Current stack trace:", "*** Signal ", "*** Program crashed: ", "*** stack smashing ",
        "*** buffer overflow ", "Fatal glibc error: ", "free(): ", "malloc(): ", "realloc(): ", "munmap_chunk(): ",
        "malloc_consolidate(): ", "double free ", "corrupted size ", "corrupted double-linked list", "Segmentation fault",
        "Illegal instruction", "Bus error", "Trace/breakpoint trap", "Aborted", "Killed",
    ]

    /// Selected properties only: others contain the command line and the environment.
    func state(of unit: String) throws(CommandFailure) -> String {
        let properties: String =
            "LoadState,ActiveState,SubState,UnitFileState,Result,StatusText,NRestarts,ExecMainStartTimestamp,ExecMainCode,"
            + "ExecMainStatus,MemoryCurrent,MemoryMax,TasksCurrent,LimitNOFILE,DropInPaths"
        return redacted(try output(["systemctl", "show", "--property", properties, unit]))
    }

    func journal(of unit: String) throws(CommandFailure) -> String {
        let lines: [String] = try output([
            "journalctl", "--unit", unit, "--lines=5000", "--output=short-iso-precise", "--utc", "--quiet", "--no-pager",
        ])
        guard !lines.isEmpty else {
            throw CommandFailure("the journal has no entries of \(unit) that this user may read; " + Self.hint)
        }
        return redacted(lines)
    }

    /// Adds the end of the log, which may reach back into rotated files, and notes what is left out.
    func addFile(_ path: String, as name: String, to contents: DebugContents) {
        var (text, room, foreign): (String, Int, Int) = ("", Self.maximumBytes, 0)
        var notes: [String] = []
        let paths: [String] = [path] + LogFiles.rotated(of: path)
        for (index, file) in paths.enumerated() {
            guard room > 0, index <= Self.maximumRotatedFiles else {
                notes.append("\(paths.count - index) older rotated files, from \(file), exceed the limit")
                break
            }
            do {
                let (bytes, isWhole): ([UInt8], Bool) = try LogFiles.tail(of: file, limit: room)
                room -= bytes.count
                if !isWhole { notes.append("the start of \(file) exceeds the limit of \(Self.maximumBytes >> 20) MiB") }
                let lines: [String] = Self.wholeLines(String(decoding: bytes, as: UTF8.self), isWhole: isWhole)
                // etcd may have written to the same file, and it logs requests.
                let kept: [String] = lines.filter { Self.isQuorates($0) || Self.isCrashText($0) }
                foreign += lines.count - kept.count
                if lines.isEmpty || !kept.isEmpty { text = "# \(file)\n" + redacted(kept) + text }
            } catch { notes.append(error.description + (index == 0 ? " (\(Self.hint))" : "")) }
        }
        if foreign > 0 {
            notes.append(
                "\(foreign) lines of \(path) are neither Quorate's log lines nor known crash text, and are omitted because etcd's "
                    + "logs can contain values, password hashes and tokens")
        }
        if !text.isEmpty { contents.add(name, text) }
        if !notes.isEmpty { contents.omit(text.isEmpty ? name : "part of " + name, notes.joined(separator: "; ")) }
    }

    /// Messages and stack frames. Registers and memory dumps can contain values, and so can a panic of etcd.
    private static func isCrashText(_ line: String) -> Bool {
        let words: [Substring] = line.split(separator: " ", maxSplits: 4)
        guard let first = words.first else { return false }
        if Int(first) != nil { return words.dropFirst().prefix(2).contains { $0.hasPrefix("0x") || $0 == "[inlined]" } }
        if first == "Thread" { return line.hasSuffix(" crashed:") }
        let hasSource: Bool = first.contains(".swift:") && !first.contains("\"")
        return crashPrefixes.contains(where: line.dropFirst(hasSource ? first.count + 1 : 0).hasPrefix)
    }

    /// By the caller, which is the third field in both log formats.
    private static func isQuorates(_ line: String) -> Bool {
        let isJSON: Bool = line.hasPrefix("{")
        let fields: [Substring.UTF8View] = line[...].utf8.split(separator: UInt8(ascii: isJSON ? "," : "\t"), maxSplits: 3)
        guard let field = fields.dropFirst(2).first.flatMap({ String($0) }), field.contains(".swift:") else { return false }
        return isJSON ? field.hasPrefix("\"caller\":") : !field.contains(" ")
    }

    private func redacted(_ lines: [String]) -> String { lines.map { redaction.line($0, isLog: true) + "\n" }.joined() }

    private func output(_ words: [String]) throws(CommandFailure) -> [String] {
        // The program must not outlive this command.
        let timeout: [String] = ["timeout", "--foreground", "--signal=KILL", "\(DebugContents.timeoutSeconds - 5)"]
        let (code, text): (Int32, String) = try ChildProcess.output(timeout + words, limit: Self.maximumBytes)
        guard code == 0 else {
            let reason: String =
                [127: "is not installed", 137: "did not finish in time"][code] ?? "failed with exit status \(code)"
            throw CommandFailure("\(words.first ?? "") \(reason)")
        }
        return Self.wholeLines(text, isWhole: text.utf8.count < Self.maximumBytes)
    }

    /// At the limit, the first line may have lost the keyword that precedes a secret.
    private static func wholeLines(_ text: String, isWhole: Bool) -> [String] {
        TextLines.lines(text).dropFirst(isWhole ? 0 : 1).filter { !$0.isEmpty }
    }
}
