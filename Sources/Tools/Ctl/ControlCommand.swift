import ClusterAccess
import CommandLine
import LinuxHost
import Utl

/// `quorate ctl`, which is etcdctl: its commands and flags, its output and exit codes.
///
/// Exit status: 1 where the cluster refused or nobody answered, 2 where the user is not let in, 4 and 128 for wrong words.
public enum ControlCommand {
    typealias Action = @Sendable (Invocation) throws(CommandFailure) -> Void

    /// In the order of the help.
    public static let table: CommandTable = {
        let groups: [[Command]] = [
            keyCommands, [transactionCommand, watchCommand, compactionCommand], lockCommands, [mirrorCommand], browsingCommands,
            monitoringCommands, activityCommands, historyCommands, transferCommands, leaseCommands, memberCommands,
            endpointCommands,
            [defragmentationCommand, snapshotCommand], UtilityCommand.snapshotCommands.map(offline), checkCommands, userCommands,
            roleCommands, localCommands, v2Commands,
        ]
        return CommandTable("quorate ctl", groups.flatMap { $0 })
    }()

    /// - Parameter program: the name under which it was started.
    public static func run(_ arguments: [String], program: String = "quorate ctl") -> Int32 {
        if arguments.first == "__complete" { return complete(Array(arguments.dropFirst())) }
        let table = table.invoked(as: program)
        let match = table.find(arguments)
        if let command = match.command, !match.wantsHelp { return table.run(command, match.arguments) }
        guard !match.wantsHelp, match.typed.count > match.path.count else {
            print(table.help(match.path), terminator: "")
            return 0
        }
        let name = match.typed.joined(separator: " ")
        let reason =
            name == "migrate"
            ? "migrate is not supported: Quorate does not store v2 keys. Copy them with `quorate ctl import --v2-prefix`"
            : "unknown command \"\(name)\" for \"etcdctl\"" + Suggestion.commandHint(name, among: table.commands.map(\.name))
        return CommandFailure(reason).report()
    }

    /// A command that talks to a cluster.
    /// - Parameters:
    ///   - handlesSignals: it cleans up before it exits.
    ///   - keepsExitCode: all other commands exit with 2 after a failed login, whatever failed because of it.
    static func command(
        _ usage: String, _ summary: String, _ flags: [Flag] = [], notes: String = "", examples: Command.Examples = [:],
        handlesSignals: Bool = false, keepsExitCode: Bool = false, run action: @escaping Action
    ) -> Command {
        Command(usage, summary, flags, globalFlags: ControlOptions.flags, notes: notes, examples: examples) {
            (call) throws(CommandFailure) in
            if !handlesSignals { ProcessSignals.unblock() }
            let invocation = try Invocation(call.words(exitCode: 1), isEtcdctl: call.table.program == "etcdctl")
            return try invocation.perform { () throws(CommandFailure) in
                do throws(CommandFailure) { try action(invocation) } catch {
                    throw !keepsExitCode && invocation.couldNotLogIn ? CommandFailure(error.description, exitCode: 2) : error
                }
            }
        }
    }

    // MARK: Commands that need no cluster

    private static let localCommands: [Command] = [
        local("version", "Print the etcdctl version that this tool is compatible with.") { _ in
            // Other commands print as 3.4 on request, but there is no such version to report.
            UtilityCommand.versionText(of: "etcdctl", try? UtilityCall.namedRelease())
        },
        local("options", "List the global flags.", ControlOptions.flags) { _ in table.help(["options"]) },
        local("completion bash|zsh|fish|powershell", "Print a shell completion script for etcdctl.") {
            (arguments) throws(CommandFailure) in
            guard let shell = withoutClusterFlags(arguments).first.flatMap({ CompletionShell(rawValue: $0) }) else {
                throw .usage("expected a shell name: \(CompletionShell.names)")
            }
            return shell.dynamicScript(for: "etcdctl")
        },
    ]

    private static func local(
        _ usage: String, _ summary: String, _ flags: [Flag] = [],
        text: @escaping @Sendable ([String]) throws(CommandFailure) -> String
    ) -> Command {
        Command(usage, summary, flags, globalFlags: flags.isEmpty ? ControlOptions.flags : []) { (call) throws(CommandFailure) in
            ProcessSignals.unblock()
            print(try text(call.arguments), terminator: "")
            return 0
        }
    }

    /// A command on files that etcdctl had before etcdutl.
    private static func offline(_ command: Command) -> Command {
        Command(
            "\(command.name) \(command.operands)", command.summary, command.flags, globalFlags: ControlOptions.flags,
            examples: command.examples
        ) { call in
            ProcessSignals.unblock()
            let arguments = withoutClusterFlags(call.arguments, except: command.flags)
            return UtilityCommand.run(command.path + arguments, program: call.table.program)
        }
    }

    /// The words without the flags that say how to ask a cluster. Scripts give such flags with every command of etcdctl.
    ///
    /// - Parameter own: flags that the command understands itself.
    static func withoutClusterFlags(_ arguments: [String], except own: [Flag] = []) -> [String] {
        let dropped = ControlOptions.flags.filter { flag in !own.contains { $0.name == flag.name } }
        var kept: [String] = []
        var rest = arguments[...]
        while let word = rest.popFirst() {
            if word == "--" { return kept + [word] + rest }
            guard let (name, value) = word.asFlag, let flag = dropped.first(where: { $0.isNamed(name) }) else {
                kept.append(word)
                continue
            }
            if flag.value != nil, value == nil { _ = rest.popFirst() }
        }
        return kept
    }
}
