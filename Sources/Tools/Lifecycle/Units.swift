import CommandLine
import LocalHost

/// The package's units.
enum Units {
    static let member: String = "quorate-member.service"
    static let backup: String = "quorate-backup.service"
    static let proxy: [String] = ["quorate-proxy.socket", "quorate-proxy.service"]

    static func systemctl(_ arguments: [String]) throws(CommandFailure) {
        guard try ChildProcess.run(["systemctl", "--quiet"] + arguments, environment: []) == 0 else {
            throw CommandFailure("systemctl \(arguments.joined(separator: " ")) failed")
        }
    }

    /// Waits until the unit is ready.
    static func start(_ unit: String, verb: String = "start") throws(CommandFailure) {
        Progress.note("waiting: \(unit) is starting")
        guard try ChildProcess.output(["systemctl", verb, unit]).exitCode != 0 else { return }
        let status = HostUnits.property("StatusText", of: unit)
        throw CommandFailure("\(unit) failed to start\(status.isEmpty ? "" : " (\(status))"); see journalctl -u \(unit)")
    }

    static func disable(_ units: [String]) throws(CommandFailure) {
        try systemctl(["disable", "--now"] + units)
        // This fails for a unit that has not failed.
        _ = try ChildProcess.output(["systemctl", "reset-failed"] + units)
    }
}
