import Bytes
import CommandLine

/// The names of the settings in a daemon's configuration that are not in effect yet.
public struct PendingSettings: Equatable, Sendable {
    /// On the local socket of each daemon.
    public static let path: String = "/v1/settings"

    public let reload: [String]
    public let restart: [String]
    /// False if the daemon cannot read its configuration, or rejects it. The reason is left out, because it may quote a secret.
    public let isValid: Bool

    public static let invalid: PendingSettings = PendingSettings([], isValid: false)

    public init(_ changed: [(name: String, timing: SettingTraits.Timing)], isValid: Bool = true) {
        self.isValid = isValid
        reload = changed.filter { $0.timing == .reload }.map(\.name)
        restart = changed.filter { $0.timing == .restart }.map(\.name)
    }

    public init?(_ json: JSON) {
        guard let reload = json["reload"]?.array, let restart = json["restart"]?.array, let isValid = json["valid"]?.bool else {
            return nil
        }
        (self.reload, self.restart, self.isValid) = (reload.compactMap(\.string), restart.compactMap(\.string), isValid)
    }

    public var json: JSON {
        .fields(["reload": .array(reload.map(JSON.string)), "restart": .array(restart.map(JSON.string)), "valid": .bool(isValid)])
    }

    /// For the status line.
    public var warnings: [String] {
        let lines: [String] = [("reload", reload), ("restart", restart)].filter { !$1.isEmpty }.map {
            "WARNING: not in effect until a \($0): \($1.joined(separator: " "))"
        }
        return lines + (isValid ? [] : ["WARNING: the daemon cannot read its changed configuration, and would not start with it"])
    }
}
