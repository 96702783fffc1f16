import Backup
import Bytes
import CommandLine
import Configuration
import Glibc
import LinuxHost
import LocalHost
import TLS
import Telemetry

/// A daemon that `quorate debug` reports on.
struct DebugSubject: Sendable {
    /// Its directory in the archive.
    let name: String
    var unit: String?
    var place: StatusCommand.Place?
    var isGivenByURL: Bool = false
    var member: MemberConfiguration?
    /// Those that differ from the defaults, including secrets.
    var settings: [String: String] = [:]
    /// Why the settings are unknown.
    var problem: String?
    /// Settings that the daemon would refuse.
    var leftOut: [(setting: GivenSetting, note: String)] = []
    /// Where it may have been started, for relative paths.
    var workingDirectories: [String] = []
    var directories: [String] = []
    var logOutputs: [String] = []

    private static let maximumURLs: Int = 16

    var secrets: [String] { settings.compactMap { Redaction.secret($0, $1) } + leftOut.flatMap(\.setting.secrets) }

    /// A path from the configuration, as this process reaches it.
    func resolved(_ path: String) -> String {
        guard !path.hasPrefix("/") else { return path }
        let candidates: [String] = workingDirectories.map { $0 + "/" + path }
        return candidates.first { access($0, F_OK) == 0 } ?? candidates.first ?? path
    }

    static func find(_ words: CommandWords) throws(CommandFailure) -> [DebugSubject] {
        let directory: String? = words.values["dir"]
        guard directory == nil || words.others.isEmpty else { throw .usage("--dir cannot be used with URLs") }
        guard words.others.count <= maximumURLs else { throw .usage("at most \(maximumURLs) URLs may be given") }
        if let word = words.others.first(where: { !$0.contains(":") }) {
            throw .usage("\(word.onOneLine) is neither a URL nor HOST:PORT; use --output to name the archive")
        }
        var places: [StatusCommand.Place] = try StatusCommand.places(atURLsOf: words)
        if ["cacert", "cert", "key"].contains(where: { words.values[$0] != nil }) {
            do { _ = try TLSClientContext(words.security) } catch { throw .usage("\(error)") }
        }
        var subjects: [DebugSubject] = []
        if places.isEmpty {
            subjects = ["member", "proxy", "backup"].compactMap { configured($0, in: directory) }
            if let directory, subjects.isEmpty { throw .usage("\(directory) has no member.yaml, proxy.yaml or backup.yaml") }
            if subjects.isEmpty { places = [StatusCommand.defaultPlace] }
        }
        let problem: String = "settings and member list require the package's units or --dir"
        return subjects
            + places.enumerated().map { DebugSubject(name: "url-\($0 + 1)", place: $1, isGivenByURL: true, problem: problem) }
    }

    /// nil if the role is not configured.
    static func configured(_ role: String, in directory: String?) -> DebugSubject? {
        let isEnvironmentFile: Bool = directory == nil && role != "backup"
        let path: String = isEnvironmentFile ? "/etc/default/quorate-\(role)" : "\(directory ?? "/etc/quorate")/\(role).yaml"
        var subject: DebugSubject = DebugSubject(name: role, unit: directory == nil ? "quorate-\(role).service" : nil)
        guard access(path, R_OK) == 0 else {
            if errno == ENOENT || errno == ENOTDIR { return nil }
            subject.problem = "\(String(cString: strerror(errno))): \(path)"
            return subject
        }
        // The units have no WorkingDirectory.
        subject.workingDirectories = directory.map { [$0, "."] } ?? [""]
        var reader: TolerantReader = TolerantReader()
        do { try subject.read(path, isEnvironmentFile: isEnvironmentFile, &reader) } catch { subject.problem = "\(error)" }
        subject.leftOut = reader.leftOut
        subject.place?.unit = subject.unit
        return subject
    }

    private mutating func read(_ origin: String, isEnvironmentFile: Bool, _ reader: inout TolerantReader) throws {
        var given: [GivenSetting] = [
            GivenSetting(source: .arguments(["--config-file", origin]), key: "config-file", value: origin, location: origin)
        ]
        if isEnvironmentFile {
            let lines: [String] = TextLines.lines(String(decoding: try SmallFile.contents(origin), as: UTF8.self))
            given = EnvironmentFile.read(origin).map { GivenSetting.all(in: $0, path: origin, lines: lines) } ?? []
        }
        let variable: String = name == "proxy" ? "QUORATE_PROXY_CONFIG_FILE" : "ETCD_CONFIG_FILE"
        let path: String = (given.last { $0.key == "config-file" } ?? given.last { $0.key == variable })?.value ?? ""
        let file: [UInt8] = path.isEmpty ? [] : try SmallFile.contents(isEnvironmentFile ? resolved(path) : path)
        func read<Settings>(_ parse: (ConfigurationInputs, BuildVersion) throws -> DaemonRequest<Settings>) throws -> Settings {
            try reader.read(given, file: file, path: path) { arguments, environment, bytes in
                var inputs: ConfigurationInputs = .system(arguments: arguments)
                inputs.environment = environment
                inputs.readFile = { _ in bytes }
                guard case .run(let settings, _) = try parse(inputs, BuildVersion(version: "", revision: "")) else {
                    throw CommandFailure("the daemon would only print a text")
                }
                return settings
            }
        }
        if name == "member" {
            let member: MemberConfiguration = try read(readMemberConfiguration)
            take(
                member,
                mayLackURLs: reader.leftOut.contains { ($0.setting.key + $0.setting.value).lowercased().contains("listen") })
        } else if name == "proxy" {
            let proxy: ProxyConfiguration = try read(readProxyConfiguration)
            (settings, logOutputs, directories) = (proxy.changedValues, proxy.logging.outputs, [resolved(proxy.dataDirectory)])
            place = StatusCommand.daemon(name, socket: ProxyConfiguration.statusSocket(in: resolved(proxy.dataDirectory)))
        } else {
            let service: BackupService = try reader.read(given, file: file, path: path) { try Self.backupService($2, path: path) }
            (settings, directories) = (service.flags, [resolved(service.spool)])
            place = StatusCommand.daemon(name, socket: resolved(service.socket))
        }
    }

    /// - Parameter mayLackURLs: a listen URL may have been left out, so another daemon could be at the default address.
    private mutating func take(_ configuration: MemberConfiguration, mayLackURLs: Bool) {
        (settings, logOutputs) = (configuration.changedValues, configuration.logging.outputs)
        directories = [configuration.dataDirectory, configuration.walDirectory].filter { !$0.isEmpty }.map(resolved)
        var known: MemberConfiguration = configuration
        if mayLackURLs, settings["listen-client-urls"] == nil {
            known.listenClientURLs = settings["advertise-client-urls"] == nil ? [] : known.advertiseClientURLs
        }
        if mayLackURLs, settings["listen-peer-urls"] == nil {
            known.listenPeerURLs = settings["initial-advertise-peer-urls"] == nil ? [] : known.initialAdvertisePeerURLs
        }
        (place, member) = (StatusCommand.place(of: known), known)
    }

    private typealias BackupService = (flags: [String: String], spool: String, socket: String)

    /// The service's parser takes only a path, and a temporary file would put passwords on the disk.
    private static func backupService(_ bytes: [UInt8], path: String) throws(CommandFailure) -> BackupService {
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw CommandFailure("cannot create a pipe: \(String(cString: strerror(errno)))") }
        defer { close(ends[0]) }
        let isWritten: Bool = fcntl(ends[1], F_SETFL, O_NONBLOCK) == 0 && write(ends[1], bytes, bytes.count) == bytes.count
        close(ends[1])
        guard isWritten else { throw CommandFailure("\(path) is too large") }
        let pipePath: String = "/proc/self/fd/\(ends[0])"
        do { return try BackupQueries.service(configuredIn: pipePath) } catch {
            throw CommandFailure(error.description.replacing(pipePath, with: path))
        }
    }
}
