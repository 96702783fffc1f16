import Bytes
import CommandLine
import Configuration
import Glibc
import LinuxHost

/// The systemd units of this host. All calls of `systemctl` are made here.
public enum HostUnits {
    public static let member: String = "quorate-member.service"
    public static let backup: String = "quorate-backup.service"
    public static let proxy: [String] = ["quorate-proxy.socket", "quorate-proxy.service"]
    /// The transient unit that restarts a member which cannot do so by itself.
    public static let restartUnit: String = "quorate-restart.service"

    /// - Parameter echoes: prints the command first.
    public static func run(_ arguments: [String], with program: String = "systemctl", echoes: Bool = false) throws(CommandFailure)
    {
        let line: String = ([program] + arguments).joined(separator: " ")
        if echoes { print(line) }
        fflush(nil)
        let code: Int32 = try ChildProcess.run([program] + arguments, environment: [])
        if arguments.contains("enable") || arguments.contains("disable") { try syncLinks() }
        guard code == 0 else { throw CommandFailure("\(line) failed with exit status \(code)") }
    }

    /// systemctl does not sync the links that it creates and removes.
    private static func syncLinks() throws(CommandFailure) {
        let (disk, units): (LinuxDisk, String) = (LinuxDisk(), "/etc/systemd/system")
        do {
            guard try disk.exists(units) else { return }
            for name in try disk.list(units) where name.hasSuffix(".wants") || name.hasSuffix(".requires") {
                if try disk.exists("\(units)/\(name)/.") { try disk.syncDirectory("\(units)/\(name)") }
            }
            try disk.syncDirectory(units)
        } catch { throw CommandFailure("\(error)") }
    }

    /// Runs `systemctl` without its messages.
    public static func query(_ arguments: [String]) throws(CommandFailure) -> (exitCode: Int32, text: String) {
        try ChildProcess.output(["systemctl"] + arguments)
    }

    /// Empty where systemd is not running.
    private static func firstLine(_ arguments: String...) -> String {
        (try? query(arguments)).flatMap { TextLines.lines($0.text).first } ?? ""
    }

    public static func property(_ name: String, of unit: String) -> String {
        firstLine("show", "--property", name, "--value", unit)
    }

    /// Waits until the unit is ready.
    public static func start(_ unit: String, verb: String = "start") throws(CommandFailure) {
        _ = fail("waiting: \(unit) is starting\n", 0)
        guard try query([verb, unit]).exitCode != 0 else { return }
        let status: String = property("StatusText", of: unit)
        throw CommandFailure("\(unit) failed to start\(status.isEmpty ? "" : " (\(status))"); see journalctl -u \(unit)")
    }

    public static func disable(_ units: [String]) throws(CommandFailure) {
        try run(["--quiet", "disable", "--now"] + units)
        // This fails for a unit that has not failed.
        _ = try query(["reset-failed"] + units)
    }

    /// A unit that is still starting counts too.
    public static func isRunning(_ unit: String) -> Bool {
        ["active", "activating", "reloading"].contains(property("ActiveState", of: unit))
    }

    /// The data directory that the proxy's unit runs with; nil on a host without the package.
    public static func proxyDirectory() -> String? { proxyConfiguration()?.dataDirectory }

    /// What the proxy's unit starts with; nil if that cannot be read.
    public static func proxyConfiguration() -> ProxyConfiguration? {
        guard let file = EnvironmentFile.read("/etc/default/quorate-proxy") else { return nil }
        return try? ProxyConfiguration.read(file.words("DAEMON_ARGS"), environment: file.variables)
    }

    /// Whether a unit is meant not to run: it is disabled or masked, and was not started by hand either.
    public static func isDisabled(_ unit: String) -> Bool {
        ["disabled", "masked"].contains(firstLine("is-enabled", unit)) && ["inactive", ""].contains(firstLine("is-active", unit))
    }
}
