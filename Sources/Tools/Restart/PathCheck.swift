import Bytes
import CommandLine
import Configuration
import Daemon
import Glibc
import LinuxHost
import LocalHost

/// Checks a configuration's paths from outside the member. Only systemd knows the next process's sandbox, and during an upgrade
/// the running member may be of a release that checks no path.
public struct PathCheck {
    /// The settings for which systemd creates directories, and their parents.
    private static let createdDirectories: [String: String] = [
        "StateDirectory": "/var/lib/", "LogsDirectory": "/var/log/", "CacheDirectory": "/var/cache/", "RuntimeDirectory": "/run/",
    ]
    /// Other settings than `ProtectSystem=` decide about these.
    private static let unprotected: [String] = ["/dev", "/proc", "/tmp", "/var/tmp", "/home", "/root", "/run/user"]

    private var unit: [String: String] = [:]

    public init(isUnit: Bool) {
        guard isUnit, let text = try? HostUnits.query(["show", HostUnits.member]).text else { return }
        for (name, value) in TextLines.lines(text).map({ $0.cut(at: "=") }) { unit[name] = value }
    }

    private func words(_ setting: String) -> [String] { EnvironmentFile.split(unit[setting] ?? "") }

    public func run(_ configuration: MemberConfiguration) throws(ConfigurationError) {
        // The member has another working directory, and its own standard streams.
        func isSharedPath(_ path: String) -> Bool { path.hasPrefix("/") && !["/dev/", "/proc/"].contains(where: path.hasPrefix) }
        try PrivateTmp(of: unit["MainPID"] ?? "self").requireDurable(configuration.dataPaths.filter(isSharedPath))
        // With mounts of its own, the unit sees other files than this command.
        guard ["BindPaths", "TemporaryFileSystem", "RootDirectory", "RootImage"].allSatisfy({ words($0).isEmpty }) else { return }
        let created: [String] = Self.createdDirectories.flatMap { setting, parent in words(setting).map { parent + $0 } }
        try configuration.checkOutputFiles { path, code in
            isSharedPath(path) && [ENOENT, ENOTDIR, EISDIR, ELOOP].contains(code)
                && !created.contains(LinuxDisk().parent(of: path))
        }
        let granted: [String] = words("ReadWritePaths")
        if let missing = granted.first(where: { $0.hasPrefix("/") && (try? LinuxDisk().exists($0)) == false }) {
            throw ConfigurationError("\(missing) does not exist, but the unit has it in ReadWritePaths=")
        }
        guard unit["ProtectSystem"] == "strict" else { return }
        let writable: [[Substring]] = (granted.map { String($0.drop { $0 != "/" }) } + created + Self.unprotected).map(
            Self.components)
        for path in (configuration.outputFiles + configuration.dataPaths).filter(isSharedPath)
        where !writable.contains(where: Self.components(path).starts(with:)) {
            throw ConfigurationError(
                "the unit cannot write to \(path): add ReadWritePaths= with systemctl edit \(HostUnits.member)")
        }
    }

    private static func components(_ path: String) -> [Substring] { LinuxDisk().resolve(path).split(separator: "/") }
}
