import Configuration
import Glibc
import Member
import NIOCore
import Records
import Telemetry

/// The lines of a start and a stop that etcd writes as well, and that tools and people look for.
struct StartLog {
    let configuration: MemberConfiguration
    let log: Log

    /// The settings in force, defaults among them, and what the directory holds at first sight.
    func tellSettings(_ version: BuildVersion, _ metrics: MemberMetrics) {
        for (name, stage, isOn) in configuration.featureGates.states {
            metrics.server.featureEnabled.labelled(name, stage).set(isOn)
        }
        let isInitialized = access(configuration.effectiveWALDirectory, F_OK) == 0
        let quota = configuration.effectiveQuotaBytes ?? -1
        log.info(
            "starting an etcd server",
            [
                "etcd-version": .string(configuration.compatibilityVersion.etcdVersion),
                "quorate-version": .string(version.version),
                "compatibility-version": .string(configuration.compatibilityVersion.rawValue),
                "max-cpu-available": .int(System.coreCount), "member-initialized": .bool(isInitialized),
                "name": .string(configuration.name), "data-dir": .string(configuration.dataDirectory),
                "wal-dir": .string(configuration.walDirectory), "wal-dir-dedicated": .string(configuration.walDirectory),
                "member-dir": .string(configuration.dataDirectory + "/member"),
                "force-new-cluster": .bool(configuration.forceNewCluster),
                "heartbeat-interval": .duration(.milliseconds(Int64(clamping: configuration.heartbeatMilliseconds))),
                "election-timeout": .duration(.milliseconds(Int64(clamping: configuration.electionMilliseconds))),
                "initial-election-tick-advance": .bool(configuration.initialElectionTickAdvance),
                "snapshot-count": .uint(configuration.effectiveSnapshotCount(behavingAs: configuration.compatibilityVersion)),
                "max-wals": .uint(configuration.maxWALFiles), "max-snapshots": .uint(configuration.maxSnapshotFiles),
                "snapshot-catchup-entries": .uint(configuration.snapshotCatchUpEntries),
                "initial-advertise-peer-urls": texts(configuration.initialAdvertisePeerURLs),
                "listen-peer-urls": texts(configuration.listenPeerURLs),
                "advertise-client-urls": texts(configuration.advertiseClientURLs),
                "listen-client-urls": texts(configuration.listenClientURLs),
                "listen-metrics-urls": texts(configuration.listenMetricsURLs), "cors": .strings(configuration.corsOrigins),
                "host-whitelist": .strings(configuration.hostWhitelist), "initial-cluster": .string(configuration.initialCluster),
                "initial-cluster-state": .string(configuration.initialClusterState.rawValue),
                "initial-cluster-token": .string(configuration.initialClusterToken), "quota-backend-bytes": .int(quota),
                "max-request-bytes": .uint(configuration.maxRequestBytes),
                "max-concurrent-streams": .uint(configuration.maxConcurrentStreams), "pre-vote": .bool(configuration.preVote),
                "initial-corrupt-check": .bool(configuration.featureGates.isEnabled(.initialCorruptCheck)),
                "corrupt-check-time-interval": .duration(configuration.corruptCheckTime),
                "compact-check-time-enabled": .bool(configuration.featureGates.isEnabled(.compactHashCheck)),
                "compact-check-time-interval": .duration(configuration.compactHashCheckTime),
                "auto-compaction-mode": .string(configuration.autoCompactionMode),
                "auto-compaction-retention": .string(configuration.autoCompactionRetention),
                "discovery-srv": .string(configuration.discovery.srvDomain),
                "downgrade-check-interval": .duration(configuration.downgradeCheckTime),
                "max-learners": .int(configuration.maxLearners),
                "warning-apply-duration": .duration(configuration.warningApplyDuration),
                "warning-unary-request-duration": .duration(configuration.warningUnaryRequestDuration),
                "config-file": .string(configuration.configurationFile),
            ])
    }

    /// All listeners answer.
    func tellAddresses(_ settings: MemberSettings) {
        log.info(
            "now serving peer/client/metrics",
            [
                "local-member-id": .id(settings.memberID),
                "initial-advertise-peer-urls": texts(configuration.initialAdvertisePeerURLs),
                "listen-peer-urls": texts(configuration.listenPeerURLs),
                "advertise-client-urls": texts(configuration.advertiseClientURLs),
                "listen-client-urls": texts(configuration.listenClientURLs),
                "listen-metrics-urls": texts(configuration.listenMetricsURLs),
            ])
    }

    func tellEnd(_ message: String) {
        log.info(
            message,
            [
                "name": .string(configuration.name), "data-dir": .string(configuration.dataDirectory),
                "advertise-peer-urls": texts(configuration.initialAdvertisePeerURLs),
                "advertise-client-urls": texts(configuration.advertiseClientURLs),
            ])
    }

    private func texts(_ urls: [EndpointURL]) -> LogValue { .strings(urls.map(\.description)) }
}
