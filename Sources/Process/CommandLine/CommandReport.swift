import Bytes
import Glibc
import Synchronization

/// The one object that a command prints with `-w json`. Its fields are documented in docs/reference/json.md.
///
/// Commands add to it whatever the format: without `-w json`, only ``hasChanged`` is kept.
public enum CommandReport {
    private struct State {
        /// The original standard output, while an object is due.
        var output: Int32?
        var canChange: Bool = false
        var isDryRun: Bool = false
        var hasChanged: Bool = false
        var values: [String: JSON] = [:]
        var lists: [String: [JSON]] = ["warnings": []]
        var listedBytes: Int = 0
    }

    public static let flag: Flag = {
        var flag = Flag("write-out", letter: "w", "LAYOUT", "Output format: text or json.")
        flag.choices = ["text", "simple", "json"]
        return flag
    }()

    /// Of the lists, as they are printed. Further elements are dropped, and the report says so.
    private static let mostListedBytes: Int = 64 << 20
    private static let state: Mutex<State> = Mutex(State())

    public static var isSelected: Bool { state.withLock { $0.output != nil } }
    public static var hasChanged: Bool { state.withLock { $0.hasChanged } }

    /// In a dry run: the command would change something.
    public static func markChanged() { state.withLock { $0.hasChanged = true } }

    public static func set(_ field: String, _ value: JSON) {
        state.withLock { state in
            guard state.output != nil else { return }
            (state.values[field], state.lists[field]) = (value, value.array)
        }
    }

    /// Sets each field of an object.
    public static func merge(_ object: JSON) { for field in object.object ?? [] { set(field.name, field.value) } }

    public static func append(_ field: String, _ element: JSON) {
        state.withLock { state in
            guard state.output != nil else { return }
            state.listedBytes += element.bytes().count
            if state.listedBytes <= mostListedBytes {
                state.lists[field, default: []].append(element)
            } else {
                state.values["truncated"] = .bool(true)
            }
        }
    }

    public static func addWarning(_ text: String) { append("warnings", .string(text.withReadableBytes)) }

    public static func setError(_ text: String) { set("error", .string(text.withReadableBytes)) }

    /// Prints the object, at most once. Returns the exit code.
    public static func finish(_ exitCode: Int32) -> Int32 {
        let failure: String? = state.withLock { state in
            guard let output = state.output.take() else { return nil }
            var fields: [String: JSON] = state.values.merging(state.lists.mapValues(JSON.array)) { $1 }
            if state.canChange { (fields["changed"], fields["dry_run"]) = (.bool(state.hasChanged), .bool(state.isDryRun)) }
            let object: JSON = .object(fields.sorted { $0.key < $1.key }.map { JSON.Field($0, $1) })
            return (object.bytes() + [UInt8(ascii: "\n")]).withUnsafeBytes { StandardStreams.write($0, to: output) }
        }
        return failure.map { fail("Error: standard output: \($0)\n", exitCode == 0 ? 6 : exitCode) } ?? exitCode
    }

    /// Redirects the descriptor, so that the output of child processes goes to standard error too.
    private static func selectJSON() {
        state.withLock { state in
            guard state.output == nil else { return }
            state.output = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 3)
            dup2(STDERR_FILENO, STDOUT_FILENO)
        }
    }

    fileprivate static func run(_ call: CommandCall, canChange: Bool, _ action: Command.Action) -> Int32 {
        let given: [String: String] = validFlags(of: call)
        let usesControlOptions: Bool = call.command.allFlags.contains { $0.name == flag.name && $0.choices != flag.choices }
        if let format = given[flag.name], !usesControlOptions, !flag.choices.contains(format) {
            return call.failUsage(.usage("--write-out: expected text or json"))
        }
        state.withLock { state in
            state.canChange = canChange
            state.isDryRun = given["dry-run"].flatMap { Bool(goText: $0) } ?? false
        }
        // Not ETCDCTL_WRITE_OUT, because scripts that export it for etcdctl have always got text from these commands.
        if given[flag.name] == "json" { selectJSON() }
        do { return finish(try action(call)) } catch { return finish(error.report()) }
    }

    /// Skips invalid flags, so that the command can report them as JSON.
    private static func validFlags(of call: CommandCall) -> [String: String] {
        var scanner = FlagScanner(call.arguments, call.command.allFlags, .cobra)
        var values: [String: String] = [:]
        for _ in call.arguments {
            if case .flag(let flag, let value)? = try? scanner.next() { values[flag.name] = value }
        }
        return values
    }
}

extension Command {
    /// The same command, which prints a ``CommandReport`` with `-w json`.
    /// - Parameter canChange: the report has `changed` and `dry_run`.
    public func reporting(canChange: Bool = false) -> Command {
        guard let action else { return self }
        let added: [Flag] = allFlags.contains { $0.name == CommandReport.flag.name } ? [] : [CommandReport.flag]
        return Command(name + " " + operands, summary, flags + added, globalFlags: globalFlags, notes: notes, examples: examples)
        {
            CommandReport.run($0, canChange: canChange, action)
        }
    }
}
