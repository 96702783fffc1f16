import CommandLine

/// The settings that members copy and compare, as their rows declare.
extension MemberConfiguration {
    /// All that `join` of earlier releases copies.
    public static let firstClusterWideNames: Set<String> = [
        "heartbeat-interval", "election-timeout", "quota-backend-bytes", "max-request-bytes", "max-txn-ops", "max-learners",
        "auto-compaction-mode", "auto-compaction-retention", "compatibility-version", "certificate-lifetime", "leader-zones",
    ]

    private static var effective: [Setting] { table.settings.filter { $0.effect == .supported && $0.group != .deprecated } }

    /// Why the setting is not copied; nil if it is.
    private static func obstacle(_ setting: Setting) -> String? {
        if setting.traits == .unsafe { return "it is unsafe" }
        if !setting.traits.isShared { return "it is specific to a host" }
        return setting.fileKeys.isEmpty ? "a configuration file cannot set it" : nil
    }

    /// The path of a setting's key in `member.yaml`; nil unless a joining member takes it from the cluster.
    public static func clusterWideKey(_ name: String) -> [String]? {
        effective.first { $0.name == name && obstacle($0) == nil }?.fileKeys.first?.split(separator: "/").map(String.init)
    }

    /// The operator's settings. Each has the reason why a joining member does not copy it, if there is one.
    public var chosenSettings: [(name: String, value: String, obstacle: String?)] {
        let defaults: Self = Self()
        return Self.effective.filter { $0.traits.scope != .generated && !$0.traits.isPreset }.filter {
            // Setting this one to its default has an effect too.
            $0.target.read(self) != $0.target.read(defaults)
                || $0.name == "snapshot-catchup-entries" && explicitSettings.contains($0.name)
        }.map { ($0.name, $0.target.read(self), Self.obstacle($0)) }
    }

    /// What a restored cluster inherits. A number or switch counts even at its default, because `init` has other defaults.
    public var clusterSettings: [String: String] {
        let defaults: Self = Self()
        return Self.effective.filter { Self.obstacle($0) == nil }.filter {
            $0.target.read(self) != $0.target.read(defaults)
                || [.truth, .number].contains($0.target.syntax) && explicitSettings.contains($0.name)
        }.reduce(into: [:]) { $0[$1.name] = $1.target.read(self) }
    }

    /// The settings that should be equal on all members, defaults included.
    public func comparableSettings(digest: (String) -> String) -> [String: String] {
        Self.effective.filter { !$0.traits.isSecret }.reduce(into: [:]) { result, setting in
            let value: String = setting.target.read(self)
            switch setting.traits.comparison {
            case .nothing: break
            case .value: result[setting.name] = value
            case .digest: result[setting.name] = digest(value)
            case .presence: result[setting.name] = String(!value.isEmpty)
            }
        }
    }
}
