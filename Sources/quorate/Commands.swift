import Adopt
import Backup
import Benchmark
import CommandLine
import Console
import Ctl
import Lifecycle
import OfflineMember
import Repair
import Restart
import Status
import Utl

/// The table of all commands, assembled from the tools' own.
enum Commands {
    static let table: CommandTable = CommandTable(
        "quorate", listed + UtilityCommand.table.qualifiedCommands + ControlCommand.table.qualifiedCommands)

    /// All but those of `ctl` and `utl`.
    private static let listed: [Command] = {
        let groups: [[Command]] = [
            LifecycleCommands.commands, daemons,
            [StatusCommand.command, DebugCommand.command(version: Program.version)],
            [ConsoleCommand.command, CheckCommand.command, AdoptEtcdCommand.command],
            PageFileCommand.commands,
            [RestartCommand.command, RepairCommand.command, RecoverCommand.command, RestoreCommand.command],
            BackupCommand.commands, [PodRestoreCommand.command],
            UtilityCommand.snapshotCommands,
            BenchmarkCommand.table.qualifiedCommands, GenerateCommand.commands,
            [
                VersionCommand.command,
                Command(
                    "help [COMMAND]", "List the commands, or print the help of one.",
                    examples: ["Show the examples and flags of a command": "backup restore"]),
            ],
        ]
        return groups.flatMap { $0 }
    }()

    /// The daemons read their command lines themselves.
    private static let daemons: [Command] = [
        Command(
            "member [flags]", "Run a cluster member, with etcd's flags, environment variables and configuration file.",
            notes: "quorate member --help lists the flags.",
            examples: ["Run a member with a configuration file": "--config-file /etc/quorate/member.yaml"]),
        Command(
            "proxy [flags]", "Run a failover proxy that keeps this host's clients connected to a cluster.",
            notes: "quorate proxy --help lists the flags.",
            examples: ["Run a proxy with a configuration file": "--config-file /etc/quorate/proxy.yaml"]),
        ProxyStatusCommand.command, ProxyClientsCommand.command, ProxyAllowCommand.command,
        Command("gateway start [flags]", "Run a TCP proxy, with the flags of etcd gateway."),
        Command("grpc-proxy start [flags]", "Run a gRPC proxy, with the flags of etcd grpc-proxy."),
    ]

    /// Nil if the first word is not a command.
    static func help(_ words: [String]) -> String? {
        let tools = ["ctl": ControlCommand.table, "utl": UtilityCommand.table, "benchmark": BenchmarkCommand.table]
        guard let tool = words.first.flatMap({ tools[$0] }) else { return table.fullHelp(words) }
        return tool.help(tool.find(Array(words.dropFirst())).path)
    }
}
