/// Which settings a joining member takes from the cluster. A setting is copied unless it is listed here.
extension MemberConfiguration {
    /// `init` and `join` choose these for each host.
    private static let generated: Set<String> = [
        "name", "data-dir", "config-file", "listen-peer-urls", "listen-client-urls", "initial-advertise-peer-urls",
        "advertise-client-urls", "initial-cluster", "initial-cluster-state", "initial-cluster-token", "zone", "pki-dir",
        "auto-promote", "allow-two-voters", "log-outputs", "cert-file", "key-file", "client-cert-file", "client-key-file",
        "client-cert-auth", "trusted-ca-file", "auto-tls", "peer-cert-file", "peer-key-file", "peer-client-cert-file",
        "peer-client-key-file", "peer-client-cert-auth", "peer-trusted-ca-file", "peer-auto-tls",
        "peer-skip-client-san-verification",
    ]
    /// These depend on a host's addresses, disks, memory or unit.
    private static let hostSpecific: Set<String> = [
        "wal-dir", "listen-client-http-urls", "listen-metrics-urls", "memory-mlock", "client-memory-bytes", "socket-reuse-port",
        "socket-reuse-address", "enable-log-rotation", "log-rotation-config-json", "distributed-tracing-instance-id",
        "stateful-set-size-file", "stateful-set-bootstrap-file", "require-auth", "client-cert-optional",
    ]
    /// All that `join` of earlier releases copies.
    public static let firstClusterWideNames: Set<String> = [
        "heartbeat-interval", "election-timeout", "quota-backend-bytes", "max-request-bytes", "max-txn-ops", "max-learners",
        "auto-compaction-mode", "auto-compaction-retention", "compatibility-version", "certificate-lifetime", "leader-zones",
    ]

    /// The settings that have an effect and that `join` does not generate. Discovery applies only to a bootstrap.
    private static var candidates: [Setting] {
        SettingsTable().settings.filter {
            $0.effect == .supported && $0.group != .deprecated && !generated.contains($0.name) && !$0.name.hasPrefix("discovery")
        }
    }

    /// Why the setting is not copied; nil if it is.
    private static func obstacle(_ setting: Setting) -> String? {
        if setting.group == .unsafe || setting.name == "strict-reconfig-check" { return "it is unsafe" }
        if hostSpecific.contains(setting.name) { return "it is specific to a host" }
        return setting.fileKeys.isEmpty ? "a configuration file cannot set it" : nil
    }

    /// The path of a setting's key in `member.yaml`; nil unless a joining member takes it from the cluster.
    public static func clusterWideKey(_ name: String) -> [String]? {
        candidates.first { $0.name == name && obstacle($0) == nil }?.fileKeys.first?.split(separator: "/").map(String.init)
    }

    /// The operator's settings. Each has the reason why a joining member does not copy it, if there is one.
    public var chosenSettings: [(name: String, value: String, obstacle: String?)] {
        Self.candidates.filter {
            // Setting this one to its default has an effect too.
            $0.target.read(self) != $0.target.read(Self())
                || $0.name == "snapshot-catchup-entries" && explicitSettings.contains($0.name)
        }.map { ($0.name, $0.target.read(self), Self.obstacle($0)) }
    }

    /// The settings that should be equal on all members, defaults included. Of the audit log, only what it records counts.
    public var comparableSettings: [String: String] {
        Self.candidates.filter {
            !Self.hostSpecific.contains($0.name) && $0.name != "log-level" && !$0.name.hasPrefix("audit-log-max")
        }
        .reduce(into: [:]) { $0[$1.name] = $1.name == "audit-log" ? String(!audit.path.isEmpty) : $1.target.read(self) }
    }
}
