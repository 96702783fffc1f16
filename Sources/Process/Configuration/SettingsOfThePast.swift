import CommandLine

extension SettingOf {
    /// Of members and proxies.
    static var closeUntrustedConnections: SettingOf {
        SettingOf(
            "close-untrusted-connections", scope: .host, .security, .discarded(.truth, default: "true"), .none,
            .acceptedWithoutEffect("it is always on"), "Close the connections whose CA is no longer trusted.")
    }
}

/// Rows that older releases of etcd knew under other names, that lost their meaning, or that never had one.
enum PastSettings {
    /// - Parameter current: the rows of the settings that have replaced the experimental ones.
    static func rows(_ current: [Setting]) -> [Setting] { experimental(current) + experimentalGates + removed + proxy + legacy }

    /// An older name, whose traits are those of its successor. Like the newer ones, experimental settings of a file carry the flag's name.
    private static func alias(
        _ name: String, _ target: SettingTarget, _ releases: EtcdReleases, of successor: String, file: [String]? = nil
    ) -> Setting {
        Setting(
            name, scope: .host, .deprecated, target, releases, .deprecatedAlias(of: successor), file: file,
            "Former name of --\(successor).")
    }

    /// Settings whose name once began with `experimental-`, and the releases that know that name.
    private static let graduated: [(name: String, releases: EtcdReleases)] = [
        ("backend-bbolt-freelist-type", .v34), ("bootstrap-defrag-threshold-megabytes", .between35And36),
        ("compact-hash-check-time", .between35And36), ("compaction-batch-limit", .until36),
        ("compaction-sleep-interval", .between35And36), ("corrupt-check-time", .until36),
        ("downgrade-check-time", .between35And36), ("memory-mlock", .between35And36),
        ("peer-skip-client-san-verification", .until36), ("snapshot-catchup-entries", .between35And36),
        ("warning-apply-duration", .until36), ("warning-unary-request-duration", .v36),
        ("watch-progress-notify-interval", .until36), ("enable-distributed-tracing", .between35And36),
        ("distributed-tracing-address", .between35And36), ("distributed-tracing-service-name", .between35And36),
        ("distributed-tracing-instance-id", .between35And36), ("distributed-tracing-sampling-rate", .between35And36),
    ]

    private static func experimental(_ current: [Setting]) -> [Setting] {
        graduated.compactMap { name, releases in
            let former = "experimental-" + name
            // etcd's file key has a hyphen more than its flag; 3.6 takes both spellings.
            let keys = name == "snapshot-catchup-entries" ? [former, "experimental-snapshot-catch-up-entries"] : nil
            return current.first { $0.name == name }.map { alias(former, $0.target, releases, of: name, file: keys) }
        }
    }

    private static var experimentalGates: [Setting] {
        func gate(_ name: String, _ feature: Feature, _ releases: EtcdReleases) -> Setting {
            alias(name, .gate(feature), releases, of: "feature-gates")
        }
        return [
            gate("experimental-compact-hash-check-enabled", .compactHashCheck, .between35And36),
            gate("experimental-enable-lease-checkpoint", .leaseCheckpoint, .until36),
            gate("experimental-enable-lease-checkpoint-persist", .leaseCheckpointPersist, .until36),
            gate("experimental-initial-corrupt-check", .initialCorruptCheck, .until36),
            gate("experimental-stop-grpc-service-on-defrag", .stopGRPCServiceOnDefragmentation, .between35And36),
            gate("experimental-txn-mode-write-with-shared-buffer", .transactionSharedBuffer, .between35And36),
        ]
    }

    private static var removed: [Setting] {
        [
            Setting(
                "enable-v2", scope: .host, .deprecated, .truth(\.enableV2), .until35,
                .acceptedWithoutEffect(
                    "only `quorate proxy --v2-prefix` serves the v2 API, and a member with v2 keys refuses to start"),
                "Served the v2 API."),
            Setting(
                "experimental-enable-v2v3", scope: .host, .deprecated, .text(\.v2OverV3Prefix), .until35,
                .acceptedWithoutEffect("only `quorate proxy --v2-prefix` serves the v2 API"),
                "Served the v2 API from v3 data."
            ),
            Setting(
                "v2-deprecation", scope: .host, .deprecated,
                .wordList(\.v2Deprecation, ["not-yet", "write-only", "write-only-skip-check", "write-only-drop-data", "gone"]),
                .since35,
                .acceptedWithoutEffect("the phase follows from the compatibility version"),
                "Deprecation phase of the v2 store."),
            alias("log-output", .set(\.logging.outputs), .v34, of: "log-outputs"),
            alias("debug", .debugLevel, .v34, of: "log-level"),
            Setting(
                "log-package-levels", scope: .host, .deprecated, .text(\.logging.packageLevels), .v34,
                .acceptedWithoutEffect("per-package log levels were removed in etcd 3.5"), "Log levels of individual Go packages."
            ),
            Setting(
                "next-cluster-version-compatible", scope: .host, .deprecated, .request, .v34,
                .acceptedWithoutEffect("--compatibility-version decides this"), "Let etcd 3.4 join a 3.5 cluster."),
        ]
    }

    private static var proxy: [Setting] {
        let unlimited = SettingEffect.acceptedWithoutEffect("request timeouts are left to clients and members")
        return [
            Setting(
                "proxy", scope: .host, .deprecated, .choice(\.proxyMode), .until35,
                "Run a proxy on this data directory instead of a member; \"readonly\" rejects writes. See quorate proxy."),
            Setting(
                "proxy-failure-wait", scope: .host, .deprecated, .unsigned(\.proxyTimes.failureWait), .until35,
                "Initial ejection time of a failed proxy endpoint, in milliseconds."),
            Setting(
                "proxy-refresh-interval", scope: .host, .deprecated, .unsigned(\.proxyTimes.refreshInterval), .until35,
                "Interval between refreshes of the proxy's endpoints, in milliseconds."),
            Setting(
                "proxy-dial-timeout", scope: .host, .deprecated, .unsigned(\.proxyTimes.dialTimeout), .until35,
                "Connection timeout of the proxy, in milliseconds."),
            Setting(
                "proxy-write-timeout", scope: .host, .deprecated, .unsigned(\.proxyTimes.writeTimeout), .until35, unlimited,
                "Write timeout of the v2 proxy, in milliseconds."),
            Setting(
                "proxy-read-timeout", scope: .host, .deprecated, .unsigned(\.proxyTimes.readTimeout), .until35, unlimited,
                "Read timeout of the v2 proxy, in milliseconds."),
        ]
    }

    private static var legacy: [Setting] {
        let names = [
            "cluster-active-size", "cluster-remove-delay", "cluster-sync-interval", "config", "force", "max-result-buffer",
            "max-retry-attempts", "peer-heartbeat-interval", "peer-election-timeout", "retry-interval", "snapshot", "v", "vv",
            "test.coverprofile", "test.outputdir",
        ]
        return names.map {
            Setting($0, scope: .host, .deprecated, .nothing, .all, .ignoredByEtcd, file: [], "Ignored since etcd 2.")
        }
    }
}
