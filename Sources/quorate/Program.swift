import Benchmark
import CommandLine
import Ctl
import Enrolment
import Glibc
import LinuxHost
import TLS
import Utl

/// Selects the daemon or command that a command line starts.
enum Program {
    /// Quorate's own version; the release process sets it in one place, here.
    static let version = "0.8.0-dev"

    /// Of all commands and daemons. The tables that declare them are not built for every start.
    private static let secretFlags: [String] = [
        "password", "dest-password", "new-user-password", "auth-jwt-token", "discovery-password", "discovery-token",
    ]

    /// Returns the exit code. The daemons start without the table of commands, which would stay in their memory.
    static func run(_ commandLine: [String]) -> Int32 {
        ProcessSignals.block()
        OpenSSLLibrary.disableCleanupAtExit()
        let arguments = withSubcommand(commandLine)
        guard let name = arguments.first else { return fail(Overview.text, 2) }
        let rest = ArgumentBytes.keeping(Array(arguments.dropFirst()))
        SecretArguments(flags: secretFlags, tokenPrefix: JoinToken.prefix).hideFromProcessList()
        switch name {
        case "member": return DaemonStart.member(rest)
        case "version" where VersionCommand.hasFormat(rest): return command(name, rest)
        // With the other flags, since --compatibility-version selects the etcd version that is reported.
        case "--version", "-version", "version": return DaemonStart.member(["--version"] + rest)
        case "proxy" where !["status", "clients", "allow"].contains(rest.first): return DaemonStart.proxy(rest)
        case "gateway": return DaemonStart.proxy(.gateway, rest)
        case "grpc-proxy": return DaemonStart.proxy(.grpcProxy, rest)
        default:
            let code = ["--help", "-h", "-help", "help"].contains(name) ? help(rest) : command(name, rest)
            return code == 0 ? StandardStreams.outputFailure?.report() ?? 0 : code
        }
    }

    /// The arguments, preceded by the subcommand that the program's name implies if it is one of etcd's.
    private static func withSubcommand(_ commandLine: [String]) -> [String] {
        let program = String(commandLine.first?.split(separator: "/").last ?? "")
        let arguments = Array(commandLine.dropFirst())
        if program == "etcd", arguments.first != "gateway", arguments.first != "grpc-proxy" { return ["member"] + arguments }
        return ["etcdctl", "etcdutl", "benchmark"].contains(program) ? [program] + arguments : arguments
    }

    private static func command(_ name: String, _ arguments: [String]) -> Int32 {
        let words = [name] + arguments
        // ctl looks for these itself, since they may belong to a program that it runs.
        if name != "ctl", arguments.contains("--help") || arguments.contains("-h"), let text = Commands.help(words) {
            print(text, terminator: "")
            return 0
        }
        func saveSnapshot(_ arguments: [String]) -> Int32 { ControlCommand.run(["snapshot", "save"] + arguments) }
        switch name {
        case "ctl": return ControlCommand.run(arguments)
        case "etcdctl": return ControlCommand.run(arguments, program: name)
        case "utl": return UtilityCommand.run(arguments, program: "quorate utl", saveSnapshot: saveSnapshot)
        case "etcdutl": return UtilityCommand.run(arguments, program: name, saveSnapshot: saveSnapshot)
        case "snapshot": return UtilityCommand.run(words, program: "quorate", saveSnapshot: saveSnapshot)
        case "benchmark": return BenchmarkCommand.run(arguments)
        default:
            guard let command = Commands.table.command(leading: words) else {
                return Commands.table.fullHelp(words).map { fail($0, 2) } ?? unknown(name)
            }
            // These commands give each file its mode, and write for units that run as other users.
            umask(0o022)
            return Commands.table.run(command, Array(words.dropFirst(command.path.count)))
        }
    }

    private static func help(_ words: [String]) -> Int32 {
        if words == ["member"] { return DaemonStart.member(["--help"]) }
        if words == ["proxy"] { return DaemonStart.proxy(["--help"]) }
        guard let text = words.isEmpty ? Overview.text : Commands.help(words) else { return unknown(words[0]) }
        print(text, terminator: "")
        return 0
    }

    private static func unknown(_ name: String) -> Int32 {
        let hint = Suggestion.nearest(to: name, among: Commands.table.words()).map { "did you mean \"\($0)\"?" }
        return fail("quorate: unknown command \"\(name)\"; \(hint ?? "\"quorate help\" lists the commands")\n", 2)
    }
}
