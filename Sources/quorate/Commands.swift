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

    /// The commands that have a line each in the overview.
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
                Command("version", "Print the version."),
                Command("help [COMMAND]", "Print this overview, or the help of a command."),
            ],
        ]
        return groups.flatMap { $0 }
    }()

    /// The daemons read their command lines themselves.
    private static let daemons: [Command] = [
        Command(
            "member [flags]", "Run a cluster member, with etcd's flags, environment variables and configuration file.",
            notes: "quorate member --help lists the flags."),
        Command(
            "proxy [flags]", "Run a failover proxy that keeps this host's clients connected to a cluster.",
            notes: "quorate proxy --help lists the flags."),
        ProxyStatusCommand.command, ProxyClientsCommand.command,
        Command("gateway start [flags]", "Run a TCP proxy, with the flags of etcd gateway."),
        Command("grpc-proxy start [flags]", "Run a gRPC proxy, with the flags of etcd grpc-proxy."),
    ]

    static var overview: String {
        let tools = [
            Command("ctl", "Send requests to a cluster, with etcdctl's commands and flags."),
            Command("utl", "Inspect and modify the files of a stopped member, with etcdutl's commands and flags."),
        ]
        return """
            usage: quorate COMMAND

            \(CommandTable.list(listed + tools))
            ctl subcommands:
            \(ControlCommand.table.nameList)

            utl subcommands:
            \(UtilityCommand.table.nameList)

            Run quorate COMMAND --help for details. When invoked as etcd, the program accepts etcd's command line:
            etcd [flags] runs quorate member [flags]. Likewise, etcdctl runs quorate ctl, etcdutl runs quorate utl, and
            benchmark runs quorate benchmark.

            """
    }

    /// Nil if the first word is not a command.
    static func help(_ words: [String]) -> String? {
        let tools = ["ctl": ControlCommand.table, "utl": UtilityCommand.table, "benchmark": BenchmarkCommand.table]
        guard let tool = words.first.flatMap({ tools[$0] }) else { return table.fullHelp(words) }
        return tool.help(tool.find(Array(words.dropFirst())).path)
    }
}
