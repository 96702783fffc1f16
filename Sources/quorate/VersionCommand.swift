import Bytes
import CommandLine
import Configuration

/// `quorate version -w LAYOUT`. Without that flag, the command is `quorate member --version`, and takes all of the member's flags.
enum VersionCommand {
    static let command: Command = Command(
        "version", "Print the version.", examples: ["Print Quorate's version, and the etcd release it acts as": ""], run: run
    ).reporting()

    static func hasFormat(_ arguments: [String]) -> Bool {
        arguments.contains { $0 == "-wjson" || $0.asFlag.map { CommandReport.flag.isNamed($0.name) } == true }
    }

    private static func run(_ call: CommandCall) throws(CommandFailure) -> Int32 {
        let build = BuildVersion(version: Program.version, revision: "")
        guard try call.words(exitCode: 2).others.isEmpty,
            case .print(let text)? = try? readMemberConfiguration(.system(arguments: ["--version"]), version: build)
        else { return call.failUsage() }
        print(text, terminator: "")
        let etcdVersion: Substring = text.prefix { $0 != "\n" }.split(separator: " ").last ?? ""
        CommandReport.merge(.strings(["version": Program.version, "etcd_version": String(etcdVersion)]))
        return 0
    }
}
