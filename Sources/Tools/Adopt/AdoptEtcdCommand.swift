import Bytes
import CommandLine
import Configuration
import Glibc
import LinuxHost
import LocalHost
import OfflineMember
import PageStore
import Records

/// `quorate adopt-etcd [--start] [--all-members-stopped] [--root DIR]`: lets `quorate-member.service` go on with the data, the settings and
/// the user of Debian's `etcd-server`. It writes three files and changes no data. With `--start` it exchanges the units as well.
public enum AdoptEtcdCommand {
    private static let settings = "/etc/default/quorate-member"
    private static let units = "/etc/systemd/system"

    /// How a cluster was founded, which etcd passes over once there are data.
    private static let spentVariables = ["ETCD_DISCOVERY", "ETCD_DISCOVERY_FALLBACK", "ETCD_DISCOVERY_PROXY"]

    public static let command: Command = Command(
        "adopt-etcd", "Migrate this host from Debian's etcd-server to quorate-member.service.",
        [
            Flag("start", "Stop etcd, start quorate-member in its place, and wait until it is serving."),
            Flag("all-members-stopped", "Skip the health check of the other members."),
            Flag("root", "DIRECTORY", "Root directory of the host's files. Default: /."),
        ],
        notes: """
            Takes over etcd's data, settings and user. Migrate one host at a time: the other members must be healthy. Without --start, \
            etcd-server must already be stopped, and the remaining commands are printed.
            """,
        examples: ["Replace this host's running etcd with Quorate": "--start"], run: run
    ).reporting(canChange: true)

    private static func run(_ call: CommandCall) -> Int32 {
        let words: CommandWords
        do { words = try call.words() } catch { return call.failUsage(error) }
        guard words.others.isEmpty else { return call.failUsage() }
        let root = words.values["root"] ?? ""
        let asksSystemd = root.isEmpty || words.isOn("start")
        do throws(CommandFailure) {
            try EtcdHome.requireProtectionFromPurge(root)
            try adopt(readSettings(root, asksSystemd: asksSystemd), root, words)
            return 0
        } catch {
            CommandReport.setError(error.description)
            return fail("quorate: \(error)\n", error.exitCode)
        }
    }

    private static func adopt(_ settings: Settings, _ root: String, _ words: CommandWords) throws(CommandFailure) {
        let areAllStopped = words.isOn("all-members-stopped")
        guard words.isOn("start") else {
            let found = try checked(settings, root)
            // Files below a directory say nothing of who answers on this host's network.
            if !areAllStopped, root.isEmpty { print(try HostSwap(settings.configuration).plan(found, isStopped: true)) }
            try write(found, from: settings.files, root)
            return print(found.remainingSteps)
        }
        let swap = HostSwap(settings.configuration)
        let wasRunning = try swap.stopEtcd(asksOthers: !areAllStopped)
        if wasRunning { CommandReport.markChanged() }
        do throws(CommandFailure) {
            let found = try checked(settings, root)
            if !areAllStopped {
                let plan = try swap.plan(found, isStopped: true)
                // Otherwise it was told before etcd stopped.
                if !wasRunning { print(plan) }
            }
            try write(found, from: settings.files, root)
        } catch {
            if wasRunning { try swap.startEtcdAgain() }
            throw error
        }
        CommandReport.markChanged()
        try swap.startMember(orEtcdAgain: wasRunning)
    }

    /// What etcd is started with.
    private struct Settings {
        var variables: [String: String]
        /// Those that the variables were read from.
        var files: [String]
        var arguments: String
        var supplementaryGroups: String
        var configuration: MemberConfiguration
    }

    // MARK: what is there

    private static func readSettings(_ root: String, asksSystemd: Bool) throws(CommandFailure) -> Settings {
        let unit = try (asksSystemd ? EtcdUnit.ofThisHost() : nil) ?? EtcdUnit.asPackaged(hostName: hostName(root))
        var variables = unit.variables
        for path in unit.files {
            let file = EnvironmentFile.read(root + path)
            if let problem = file?.problems.first { throw CommandFailure("\(path): \(problem)") }
            variables.merge(file?.variables ?? [:]) { _, given in given }
        }
        for name in spentVariables { variables[name] = nil }
        // A form of log lines that no later release has.
        if variables["ETCD_LOGGER"] == "capnslog" { variables["ETCD_LOGGER"] = nil }
        let arguments = unit.arguments(variables.removeValue(forKey: "DAEMON_ARGS") ?? "")
        let flags = EnvironmentFile.split(arguments)
        let configuration: MemberConfiguration?
        do { configuration = try MemberConfiguration.read(flags, environment: variables) } catch {
            throw CommandFailure("cannot adopt etcd's settings: \(error.message)")
        }
        guard let configuration else {
            throw CommandFailure("etcd's flags do not start a member: \(flags.joined(separator: " "))")
        }
        guard !configuration.enableV2 else {
            throw CommandFailure(
                "cannot adopt etcd's settings: --enable-v2: members do not serve the v2 API. "
                    + "First move its keys and clients to `quorate proxy --v2-prefix` and disable it: see runbook/from-v2.md in the manual"
            )
        }
        return Settings(
            variables: variables, files: unit.files.map { root + $0 }, arguments: arguments,
            supplementaryGroups: unit.supplementaryGroups, configuration: configuration)
    }

    /// The data, looked at as `quorate check` does.
    private static func checked(_ settings: Settings, _ root: String) throws(CommandFailure) -> FoundEtcd {
        var found = try findData(settings, root)
        if let refusal = found.refusal { throw CommandFailure(refusal) }
        let walPath = found.walDirectory.isEmpty ? nil : root + found.walDirectory
        let check = try DirectoryCheck.onThreadOfItsOwn(
            DataDirectory(root + found.dataDirectory, walPath: walPath),
            startedAs: settings.configuration.compatibilityVersion)
        guard check.refusals.isEmpty else {
            throw CommandFailure("\(found.dataDirectory): \(check.refusals.joined(separator: "; "))")
        }
        if let log = check.log, log.v2Keys + log.entries.userV2 > 0 {
            throw CommandFailure(
                "\(found.dataDirectory) holds keys written through the v2 API. Quorate does not store them, and its snapshots would erase "
                    + "them on the other members: move them to `quorate proxy --v2-prefix` first: see runbook/from-v2.md in the manual"
            )
        }
        found.others = check.membership.members.filter { $0.id != check.log?.memberID }
        return found
    }

    private static func findData(_ settings: Settings, _ root: String) throws(CommandFailure) -> FoundEtcd {
        let configuration = settings.configuration
        let path = configuration.dataDirectory
        guard path.hasPrefix("/") else {
            throw CommandFailure("etcd's data directory \(path) is not an absolute path")
        }
        guard access(root + path + "/member/snap/db", F_OK) == 0 else { throw CommandFailure("no etcd member data in \(path)") }
        var status = stat()
        guard stat(root + path + "/member", &status) == 0 else {
            throw CommandFailure("\(path): \(String(cString: strerror(errno)))")
        }
        // The directory may have any group; the process had its user's.
        let user = getpwuid(status.st_uid).map { (name: String(cString: $0.pointee.pw_name), group: $0.pointee.pw_gid) }
        let group = user?.group ?? status.st_gid
        let cluster = try cluster(root + path + "/member/snap/db")
        return FoundEtcd(
            variables: settings.variables, arguments: settings.arguments, dataDirectory: path,
            walDirectory: configuration.walDirectory, user: user?.name ?? "\(status.st_uid)",
            group: groupName(group) ?? "\(group)", supplementaryGroups: settings.supplementaryGroups,
            clusterVersion: cluster.version, members: cluster.members)
    }

    /// The name by which the unit calls the member unless the file does.
    private static func hostName(_ root: String) -> String {
        if root.isEmpty {
            var host = utsname()
            if uname(&host) == 0 {
                return withUnsafeBytes(of: &host.nodename) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
            }
        }
        let lines = SmallFile.read(root + "/etc/hostname").flatMap { try? TextLines.lines($0) } ?? []
        return lines.map { TextLines.trimmed($0) }.first { !$0.isEmpty && !$0.hasPrefix("#") } ?? "default"
    }

    private static func cluster(_ path: String) throws(CommandFailure) -> (version: String, members: Int) {
        do {
            let pages = try PageFile.openReadOnly(path, on: LinuxDisk()).beginRead()
            defer { withExtendedLifetime(pages) {} }
            let version = try pages.bucket(Array("cluster".utf8))?.value(Array("clusterVersion".utf8))
            let members = try pages.bucket(Array("members".utf8))?.entryCount() ?? 0
            return (version.map { String(decoding: $0, as: UTF8.self) } ?? "", members)
        } catch {
            guard (error as? PageFileError)?.reason == .lockedByAnotherProcess else { throw CommandFailure(reason: error) }
            throw CommandFailure("etcd is still running on this data: systemctl disable --now etcd")
        }
    }

    private static func groupName(_ id: gid_t) -> String? { getgrgid(id).flatMap { String(cString: $0.pointee.gr_name) } }

    // MARK: what is written

    private static func write(_ found: FoundEtcd, from sources: [String], _ root: String) throws(CommandFailure) {
        if let done = try EtcdHome.keep(root) { print(done) }
        CommandReport.merge(.fields(["data_dir": .string(found.dataDirectory), "user": .string(found.user)]))
        // A repeated run must not replace the original with the adopted settings.
        if let old = SmallFile.read(root + settings), old != Array(found.environmentFile.utf8),
            let problem = SmallFile.write(old, to: root + settings + ".before-adoption", asPrivateAs: [root + settings])
        {
            throw CommandFailure("\(problem)")
        }
        let files = [
            // systemd reads it as root, before the service becomes its user.
            (settings, found.environmentFile, sources),
            (units + "/quorate-member.service.d/adopted-etcd.conf", found.dropIn, []),
            (units + "/etcd.service.d/quorate-member.conf", FoundEtcd.dropInOfEtcd, []),
        ]
        for (path, text, sources) in files {
            if SmallFile.read(root + path) != Array(text.utf8) { CommandReport.markChanged() }
            if let problem = SmallFile.write(Array(text.utf8), to: root + path, asPrivateAs: sources) {
                throw CommandFailure("\(problem)")
            }
            print("wrote \(path)")
            CommandReport.append("files", .string(path))
        }
    }
}
