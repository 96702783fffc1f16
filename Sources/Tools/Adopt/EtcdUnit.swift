import Bytes
import CommandLine
import LocalHost

/// What `etcd.service` starts etcd with: Debian's unit, and whatever `systemctl edit etcd` has put on top.
struct EtcdUnit: Equatable {
    /// The variable by which Debian's unit takes flags from `/etc/default/etcd`.
    private static let flags = "$DAEMON_ARGS"
    private static let asked = ["LoadState", "ExecStart", "Environment", "EnvironmentFiles", "SupplementaryGroups"]

    var variables: [String: String] = [:]
    /// Environment files, of which later ones win.
    var files: [String] = []
    /// What follows the program's name.
    var command = flags
    var supplementaryGroups = ""

    static func asPackaged(hostName: String) -> EtcdUnit {
        EtcdUnit(variables: ["ETCD_NAME": hostName, "ETCD_DATA_DIR": "/var/lib/etcd/default"], files: ["/etc/default/etcd"])
    }

    /// nil where systemd knows of none.
    static func ofThisHost() throws(CommandFailure) -> EtcdUnit? {
        let answer = try HostUnits.query(["show", "etcd"] + asked.map { "--property=" + $0 })
        return answer.exitCode == 0 ? try EtcdUnit(properties: answer.text) : nil
    }

    /// - Parameter text: `NAME=VALUE` lines of `systemctl show`.
    init?(properties text: String) throws(CommandFailure) {
        self.init()
        var isLoaded = false
        for line in TextLines.lines(text) {
            guard let equals = line.firstIndex(of: "=") else { continue }
            let value = String(line[line.index(after: equals)...])
            switch line[..<equals] {
            case "LoadState": isLoaded = value == "loaded"
            case "ExecStart": command = Self.command(value)
            case "SupplementaryGroups": supplementaryGroups = value
            // `PATH (ignore_errors=yes)`
            case "EnvironmentFiles": files.append(String(value[..<(value.lastIndex(of: "(") ?? value.endIndex)].dropLast()))
            case "Environment":
                for assignment in EnvironmentFile.split(value) {
                    let parts = assignment.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                    variables[String(parts[0])] = parts.count == 2 ? String(parts[1]) : ""
                }
            default: break
            }
        }
        guard isLoaded else { return nil }
        guard !command.split(separator: " ").contains(where: { $0.contains("$") && $0 != Self.flags }) else {
            throw CommandFailure(
                "etcd.service starts etcd with `\(command)`, but only \(Self.flags) can be expanded: write the flags out "
                    + "(systemctl edit --full etcd)")
        }
    }

    private init() {}

    private init(variables: [String: String], files: [String]) {
        self.variables = variables
        self.files = files
    }

    /// What follows etcd's name in `{ path=… ; argv[]=/usr/bin/etcd $DAEMON_ARGS ; ignore_errors=no ; … }`. A shell may stand before it.
    private static func command(_ value: String) -> String {
        let line = value.split(separator: " ").drop { !$0.hasPrefix("argv[]=") }.prefix { $0 != ";" }
        let program = line.firstIndex { $0.hasSuffix("/etcd") } ?? line.startIndex
        return line[program...].dropFirst().joined(separator: " ")
    }

    /// The flags, with those of the environment in their place.
    func arguments(_ given: String) -> String {
        command.split(separator: " ").map { $0 == Self.flags ? given : String($0) }.joined(separator: " ")
    }
}
