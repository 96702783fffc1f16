import CommandLine

/// Rows about watching, tending and endangering a member.
enum OperationRows {
    static var rows: [Setting] { monitoring + logging + tracing + maintenance + unsafe + own }

    private static var monitoring: [Setting] {
        [
            Setting(
                "enable-pprof", scope: .host, .monitoring, .truth(\.enableProfiling), .all,
                .acceptedWithoutEffect("Go profiling is not available; use perf"), "Serve Go profiles (pprof) in etcd."),
            Setting(
                "metrics", scope: .cluster, .monitoring, .choice(\.metrics), .all,
                "Metrics detail; \"extensive\" adds gRPC latency histograms."),
            Setting(
                "listen-metrics-urls", scope: .host, .monitoring, .urls(\.listenMetricsURLs), .all,
                "Additional URLs that serve metrics and health."),
            Setting(
                "warning-unary-request-duration", scope: .cluster, .monitoring, .duration(\.warningUnaryRequestDuration),
                .since36,
                "Log a warning for requests that take longer than this."),
            Setting(
                "warning-apply-duration", scope: .cluster, .monitoring, .duration(\.warningApplyDuration), .since36,
                "Log a warning for entries that take longer than this to apply."),
        ]
    }

    private static var logging: [Setting] {
        [
            Setting(
                "log-level", scope: .cluster.reloadable.comparing(.nothing), .logging,
                .text(\.logging.level, allowed: LogLevelName.allowed), .all,
                "Minimum log level: debug, info, warn, error, panic or fatal."),
            Setting(
                "log-format", scope: .cluster, .logging, .text(\.logging.format, allowed: "\"json\" or \"console\""), .since36,
                "Log format: json or console."),
            Setting(
                "log-outputs", scope: .host.preset, .logging, .set(\.logging.outputs), .all,
                "Log destinations, separated by commas: default (stderr), stderr, stdout, systemd/journal or file paths."),
            Setting(
                "logger", scope: .cluster, .logging, .text(\.logging.logger, allowed: "\"zap\""), .all,
                "Name of etcd's logging library; only zap is valid."),
            Setting(
                "enable-log-rotation", scope: .host, .logging, .truth(\.logging.enableRotation), .since35,
                "Rotate the log file; --log-outputs must name exactly one file."),
            Setting(
                "log-rotation-config-json", scope: .host, .logging, .text(\.logging.rotationJSON), .since35,
                "Rotation settings: maxsize in megabytes, maxage in days and maxbackups (0 for no limit), localtime, compress."),
        ]
    }

    private static var tracing: [Setting] {
        [
            Setting(
                "enable-distributed-tracing", scope: .cluster, .tracing, .truth(\.tracing.isEnabled), .since36,
                "Send request traces to an OpenTelemetry collector."),
            Setting(
                "distributed-tracing-address", scope: .cluster, .tracing, .text(\.tracing.address), .since36,
                "Host and port of the collector, which is reached by OTLP/gRPC without TLS."),
            Setting(
                "distributed-tracing-service-name", scope: .cluster, .tracing, .text(\.tracing.serviceName), .since36,
                "Service name in traces, the same for all members."),
            Setting(
                "distributed-tracing-instance-id", scope: .host, .tracing, .text(\.tracing.instanceID), .since36,
                "Instance ID in traces, unique to each member."),
            Setting(
                "distributed-tracing-sampling-rate", scope: .cluster, .tracing, .signed(\.tracing.samplingRate), .since36,
                "Number of requests traced per million, of those without a traceparent; the others follow their caller."),
        ]
    }

    private static var maintenance: [Setting] {
        [
            Setting(
                "corrupt-check-time", scope: .cluster, .maintenance, .duration(\.corruptCheckTime), .since36,
                "Interval between corruption checks, which compare the members' data; 0s disables them."),
            Setting(
                "compact-hash-check-time", scope: .cluster, .maintenance, .duration(\.compactHashCheckTime), .since36,
                "Interval between comparisons of the members' compaction hashes."),
            Setting(
                "compaction-batch-limit", scope: .host, .maintenance, .signed(\.compactionBatchLimit), .since36,
                Support.compactionSteps,
                default: "1000",
                "Revisions deleted per compaction batch."),
            Setting(
                "compaction-sleep-interval", scope: .host, .maintenance, .duration(\.compactionSleepInterval), .since36,
                Support.compactionSteps,
                default: "10ms",
                "Pause between compaction batches."),
            Setting(
                "watch-progress-notify-interval", scope: .cluster, .maintenance, .duration(\.watchProgressNotifyInterval),
                .since36,
                default: "10m0s",
                "Interval between progress notifications to an idle watch."),
            Setting(
                "bootstrap-defrag-threshold-megabytes", scope: .host, .maintenance,
                .unsigned(\.bootstrapDefragmentationMegabytes), .since36,
                .acceptedWithoutEffect("the page file releases free space online"),
                "Defragment at startup if that frees at least this many megabytes; 0 disables this."),
            Setting(
                "downgrade-check-time", scope: .host, .maintenance, .duration(\.downgradeCheckTime), .since36,
                .acceptedWithoutEffect("the leader tracks a downgrade continuously"),
                "Interval between checks of a downgrade in progress."),
        ]
    }

    private static var unsafe: [Setting] {
        [
            Setting(
                "force-new-cluster", scope: .unsafe, .unsafe, .truth(\.forceNewCluster), .all,
                "Start a new single-member cluster from this member's data."),
            Setting(
                "unsafe-no-fsync", scope: .unsafe, .unsafe, .truth(\.unsafeNoFsync), .all, "Disable fsync; a crash can lose data."
            ),
        ]
    }

    private static var own: [Setting] {
        [
            Setting(
                "allow-two-voters", scope: .generated, .quorate, .truth(\.allowTwoVoters), .none,
                "With --auto-promote: become the second voter without waiting for a third member."),
            Setting(
                "audit-log", scope: .cluster.reloadable.comparing(.presence), .quorate, .auditPath, .none,
                "File, stdout or stderr that gets a JSON line for each write, administrative call and refused request."),
            Setting(
                "audit-log-max-backups", scope: .cluster.reloadable.comparing(.nothing), .quorate,
                .unsigned(\.audit.maximumBackups, bits: 31), .none,
                "Number of rotated audit logs to keep; 0 for all."),
            Setting(
                "audit-log-max-megabytes", scope: .cluster.reloadable.comparing(.nothing), .quorate,
                .unsigned(\.audit.maximumMegabytes, bits: 31), .none,
                "Size at which the audit log is rotated; 0 for never."),
            Setting(
                "audit-log-prefixes", scope: .cluster.reloadable.comparing(.digest), .quorate, .auditPrefixes, .none,
                "Audit only the keys with these prefixes, separated by commas; calls without keys are always audited."),
            Setting(
                "auto-promote", scope: .generated, .quorate, .truth(\.autoPromote), .none,
                "As a learner, request promotion to voter after catching up with the leader."),
            Setting(
                "auto-repair", scope: .cluster, .quorate, .truth(\.autoRepair), .none,
                "Replace a corrupt page file with a copy that a majority of the members agrees on; if false, exit with code 65."),
            Setting(
                "auto-replace", scope: .cluster, .quorate, .truth(\.autoReplace), .none,
                "After losing needed WAL records, rejoin under a new member ID, at most once in 24 hours. Set it on all members. In a StatefulSet, it is on unless you set it."
            ),
            Setting(
                "client-memory-bytes", scope: .host, .quorate, .unsigned(\.clientMemoryBytes), .none,
                "Memory limit for all clients combined; 0 for a quarter of the cgroup's or host's memory."),
            Setting(
                "compatibility-version", scope: .cluster, .quorate, .choice(\.compatibilityVersion), .none,
                "Release of etcd to behave as, and the highest cluster version allowed; auto follows the cluster version."),
            Setting(
                "corrupt-alarm-against-etcd", scope: .cluster, .quorate, .truth(\.corruptAlarmAgainstEtcd), .none,
                "Also raise the CORRUPT alarm for members that run etcd; otherwise their mismatches are only reported."),
            Setting(
                "leader-zones", scope: .cluster, .quorate, .zoneNames(\.leaderZones), .none,
                "Zones in which the leader should be, in order of preference; set the same list on all members."),
            Setting(
                "limits", scope: .cluster.reloadable.comparing(.digest), .quorate, .limits, .none,
                "Limits for users and quotas for key prefixes, as YAML or JSON. In a configuration file, this is a section."),
            Setting(
                "stateful-set-size-file", scope: .generated, .quorate, .text(\.statefulSetSizeFile), .none,
                "File with the desired number of members. The pods in --initial-cluster then bootstrap, join and leave by themselves."
            ),
            Setting(
                "stateful-set-bootstrap-file", scope: .generated, .quorate, .text(\.statefulSetBootstrapFile), .none,
                "File that names the record of an earlier cluster, and what empty pods should start from."),
            Setting(
                "require-auth", scope: .generated, .quorate, .truth(\.requiresAuthentication), .none,
                "In a StatefulSet, enable authentication, and serve no client until it is on."),
            Setting(
                "client-cert-optional", scope: .host, .quorate, .truth(\.clientSecurity.allowsMissingCertificate), .none,
                "With --client-cert-auth, also accept clients without a certificate. Use it only with authentication."),
            Setting(
                "peer-cert-issued-only", scope: .generated, .quorate, .truth(\.acceptsOnlyIssuedPeers), .none,
                "On the peer port, accept only the certificates that Quorate has issued to members."),
            .closeUntrustedConnections,
            Setting(
                "auto-defrag-after", scope: .cluster, .quorate, .duration(\.autoDefragmentationDelay), .none,
                "Defragment once half of a large page file has been wasted for this long, or at once near the quota; 0 disables both."
            ),
            Setting(
                "nospace-auto-compact", scope: .cluster, .quorate, .truth(\.nospaceAutoCompact), .none,
                "Compact the oldest history when the database nears its quota, unless --auto-compaction-retention is set."),
            Setting(
                "nospace-auto-disarm", scope: .cluster, .quorate, .truth(\.nospaceAutoDisarm), .none,
                "Clear the NOSPACE alarm once the data fits the quota again."),
            Setting(
                "ready-when", scope: .cluster, .quorate, .choice(\.readyWhen), .none,
                "When to report readiness to systemd. quorum: once the member has joined one. serving: once its listeners are serving. "
                    + "auto: like quorum, but after a restart Quorate's own unit waits for a leader for 20 seconds at most."),
            Setting(
                "snapshot-send-rate", scope: .cluster, .quorate, .unsigned(\.snapshotSendMegabytes), .none,
                "Maximum rate of a snapshot transfer to one member, in MiB per second; 0 for no limit."),
            Setting(
                "zone", scope: .host.preset, .quorate, .zoneName(\.zone), .none,
                "Failure domain of this host, such as a rack or a data center."),
        ]
    }
}
