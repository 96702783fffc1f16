import Bytes
import CommandLine
import Configuration
import DataFiles
import LinuxHost
import Telemetry

/// `quorate utl`, which is etcdutl: commands on files that no member has open, with its flags, output and exit codes.
///
/// Exit status: 1 where the work failed or a flag is wrong, 4 for a layout that there is not, 128 for wrong operands.
public enum UtilityCommand {
    typealias Action = @Sendable (UtilityCall) throws(CommandFailure) -> Void

    private static let layout = Flag("write-out", letter: "w", "LAYOUT", "Output format: simple, fields, json or table.")
    private static let timeout = Flag(
        "timeout", "DURATION", "Time to wait for a file that another process has open; 0 waits forever. Default: 10s.")
    private static let sharedFlags: [Flag] = [layout, timeout].shared(
        in: FlagGroup("Global flags of etcdutl", "Of the utl and snapshot commands."))
    private static let dataDirectory = Flag("data-dir", "DIRECTORY", "Data directory of a stopped member.")
    private static let columns =
        "The columns match the etcd release of the file. Set ETCDCTL_COMPATIBILITY_VERSION to 3.5, 3.6 or 3.7 to override it."

    /// The two commands that are needed most, which `quorate` and `quorate ctl` have too.
    public static let snapshotCommands: [Command] = [
        command(
            "snapshot status FILE", "Show the hash, revision, key count and size of a snapshot.", notes: columns,
            examples: ["Show them as a table": "etcd.db -w table"], run: snapshotStatus),
        restoreCommand,
    ]

    public static let table: CommandTable = CommandTable("quorate utl", snapshotCommands + otherCommands, isStrict: true)

    private static let otherCommands: [Command] = [
        Command(
            "snapshot save FILE", "Save a snapshot of a running member, like quorate ctl snapshot save.",
            notes: "Accepts the same flags as quorate ctl snapshot save."),
        command(
            "hashkv FILE", "Show the hash of all keys and their history, for comparing members.",
            [Flag("rev", "REVISION", "Hash up to this revision. Default: the latest.")], notes: columns, takesOneOperand: true,
            run: hashKeys),
        command(
            "defrag", "Defragment the database of a stopped member to reclaim free space.",
            [dataDirectory],
            notes: "The old file is kept until the new one is on disk, so there must be free space for both.",
            required: ["data-dir"], run: defragment),
        command(
            "migrate", "Convert a data directory to the storage version of another etcd release.",
            [
                dataDirectory, Flag("target-version", "X.Y", "Target release, 3.5 or later."),
                Flag("force", "Set the version even if the WAL has entries that the target release cannot read."),
            ],
            notes:
                "Changes only the storage version. To change the cluster version, use quorate ctl downgrade.",
            required: ["data-dir", "target-version"], run: migrate),
        command(
            "backup", "Copy a data directory for bootstrapping a new cluster.",
            [
                dataDirectory, .walDirectory, Flag("backup-dir", "DIRECTORY", "Destination directory."),
                Flag("backup-wal-dir", "DIRECTORY", "Destination WAL directory, if outside --backup-dir."),
                Flag("with-v3", "Include v3 data; false copies only the v2 keys. Default: true."),
            ],
            notes:
                "Start the copy with --force-new-cluster. Prefer a snapshot, which can be taken while the member is serving.",
            required: ["backup-dir", "data-dir"], isInterruptible: false, run: backUp),
        command(
            "check v2store", "Check for user keys in the v2 store, which etcd 3.6 rejects.",
            [dataDirectory, .walDirectory], required: ["data-dir"], run: checkV2Store),
        command(
            "completion bash|zsh|fish|powershell", "Print a shell completion script for etcdutl.", takesOneOperand: true,
            run: complete),
        command("version", "Print the version.", run: printVersion),
    ]

    /// - Parameters:
    ///   - takesOneOperand: the count is checked with the flags; other commands check it themselves or ignore it.
    ///   - isInterruptible: false if an interruption would leave half a directory behind.
    static func command(
        _ usage: String, _ summary: String, _ flags: [Flag] = [], notes: String = "", examples: Command.Examples = [:],
        required: [String] = [], takesOneOperand: Bool = false, isInterruptible: Bool = true, run action: @escaping Action
    ) -> Command {
        Command(usage, summary, flags + sharedFlags, notes: notes, examples: examples) { (typed) throws(CommandFailure) in
            if isInterruptible { ProcessSignals.unblock() }
            let call: UtilityCall
            do throws(CommandFailure) {
                call = try UtilityCall(typed, required: required, takesOneOperand: takesOneOperand)
            } catch {
                return fail("Error: \(error)\n\(typed.table.help(typed.command.path))\nError: \(error)\n", 1)
            }
            defer { call.log?.flush() }
            try action(call)
            return 0
        }
    }

    /// - Parameters:
    ///   - program: the name under which it was started.
    ///   - saveSnapshot: runs `snapshot save`, which needs a cluster and so belongs to ctl.
    public static func run(_ arguments: [String], program: String, saveSnapshot: ([String]) -> Int32 = { _ in 1 }) -> Int32 {
        let table = table.invoked(as: program)
        let match = table.find(arguments)
        if let command = match.command, !match.wantsHelp {
            return command.name == "snapshot save" ? saveSnapshot(match.arguments) : table.run(command, match.arguments)
        }
        guard match.path.isEmpty, let word = match.typed.first else {
            print(table.help(match.path), terminator: "")
            return 0
        }
        let hint = Suggestion.commandHint(word, among: table.words())
        let error = "Error: unknown command \(GoText.quoted(word)) for \"\(program)\"\(hint)\n"
        return fail(error + "Run '\(program) --help' for usage.\n" + error, 1)
    }

    // MARK: Commands that look

    private static func snapshotStatus(_ call: UtilityCall) throws(CommandFailure) {
        let path = try call.operand("snapshot status requires exactly one argument")
        _ = try call.layout
        let status = try SnapshotStatus(call.files.open(path))
        let release = try call.release(ofStorage: status.version)
        try call.show(status.answer(as: release), as: release)
    }

    private static func hashKeys(_ call: UtilityCall) throws(CommandFailure) {
        _ = try call.layout
        let hash = try KeyHistoryHash(call.files.open(call.words.others[0]), at: Int64(call.words.values["rev"] ?? "0") ?? 0)
        try call.show(hash.answer, as: try call.release(ofStorage: hash.storageVersion))
    }

    private static func checkV2Store(_ call: UtilityCall) throws(CommandFailure) {
        let directory = call.directory
        guard try !V2StoreCheck(directory, on: call.files.disk).findsKeysOfUsers else {
            throw CommandFailure("detected custom content in v2store")
        }
        print("No custom content found in v2store.")
    }

    private static func complete(_ call: UtilityCall) throws(CommandFailure) {
        let name = call.words.others[0]
        guard let shell = CompletionShell(rawValue: name) else {
            throw CommandFailure(
                "invalid argument \(GoText.quoted(name)) for \"\(call.program) completion\": expected a shell name: \(CompletionShell.names)"
            )
        }
        print(shell.script(for: table.invoked(as: "etcdutl")), terminator: "")
    }

    private static func printVersion(_ call: UtilityCall) throws(CommandFailure) {
        print(versionText(of: "etcdutl", try UtilityCall.namedRelease()), terminator: "")
    }

    /// In the form that scripts parse.
    public static func versionText(of tool: String, _ release: CompatibilityVersion?) -> String {
        let version = (release ?? .automatic).etcdVersion
        return "\(tool) version: \(version)\nAPI version: \(version.split(separator: ".").prefix(2).joined(separator: "."))\n"
    }

    // MARK: Commands that write

    private static func defragment(_ call: UtilityCall) throws(CommandFailure) {
        let path = call.directory.pageFilePath
        do throws(CommandFailure) {
            let sizes = try OfflineDefragmentation(files: call.files, path: path).run { (fresh) throws(CommandFailure) in
                guard try !LockWaiters.wait(for: path) else {
                    throw CommandFailure("another process is waiting to lock \(path) and would keep using the old file")
                }
                try FileOwner.give(fresh, like: path)
            }
            call.log?.info(
                "finished defragmenting", ["path": .string(path), "before": .int(sizes.before), "after": .int(sizes.after)])
        } catch {
            throw CommandFailure("Failed to defragment etcd data[\(call.words.values["data-dir"] ?? "")] (\(error))")
        }
    }

    private static func migrate(_ call: UtilityCall) throws(CommandFailure) {
        let target = try StorageMigration.release(call.words.values["target-version"] ?? "")
        let migration = StorageMigration(
            files: call.files, directory: call.directory, target: target, isForced: call.words.isOn("force"))
        switch try migration.run() {
        case .nothing: call.log?.info("storage version up-to-date", ["storage-version": .string("\(target)")])
        case .updated: call.log?.info("updated storage version", ["new-storage-version": .string("\(target)")])
        case .forced(let reason):
            call.log?.warn(
                "forcefully set storage version", ["storage-version": .string("\(target)"), "reason": .string(reason)])
        }
    }

    private static func backUp(_ call: UtilityCall) throws(CommandFailure) {
        let target = call.directory("backup-dir", log: "backup-wal-dir")
        let backup = DirectoryBackup(
            files: call.files, source: call.directory, target: target, holdsKeys: call.words.truth("with-v3") ?? true,
            member: SystemRandom.number())
        try backup.run()
        call.log?.info("backed up", ["data-dir": .string(call.directory.path), "backup-dir": .string(target.path)])
    }
}
