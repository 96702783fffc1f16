import Bytes
import EtcdClient
import LocalHost
import MemberAccess
import MemberControl

/// The metrics of a member that the console uses. Those named `quorate_` are missing from etcd.
struct MemberMetrics: Sendable {
    let hasLeader: Bool
    let isLeader: Bool
    let verdict: Verdict?
    /// Nil for etcd.
    let quorateVersion: String?
    let size: Double?
    /// What counts against the quota.
    let used: Double?
    let historyWarning: String?
    let quota: Double?
    /// The earliest expiry of a certificate in use, in seconds of the Unix epoch.
    let certificateExpiry: Double?
    let failureTolerance: Double?
    let isDataDirectoryGone: Bool
    /// Reasons by member name, as the leader sees them.
    let unhealthy: [String: String]
    let criticalZones: [String]
    /// The names of two followers that cannot reach each other, for each such link.
    let brokenLinks: [Set<String>]
    let clockOffset: Double
    /// Cumulative counters, from which the page computes rates.
    let counters: JSON

    /// Nil if the metrics are not those of a member.
    init?(_ page: MetricsPage) {
        guard let leader = page.value("etcd_server_has_leader") else { return nil }
        hasLeader = leader == 1
        let summary: MemberSummary = MemberSummary(page)
        verdict = summary.verdict
        isLeader = summary.isLeader
        size = page.value("etcd_mvcc_db_total_size_in_bytes")
        quorateVersion = page.quorateVersion
        (used, historyWarning) = (size.map { _ in Double(summary.usedBytes) }, summary.historyWarning)
        quota = page.value("etcd_server_quota_backend_bytes")
        certificateExpiry = summary.certificates.values.min().map { Double($0) }
        failureTolerance = page.value("quorate_server_failure_tolerance")
        let links: String = "quorate_server_link_broken"
        brokenLinks = zip(page.values(links, label: "member"), page.values(links, label: "peer")).map { [$0.label, $1.label] }
        clockOffset = page.value("quorate_server_clock_offset_seconds") ?? 0
        (isDataDirectoryGone, unhealthy, criticalZones) = (summary.hasLostDirectory, summary.unhealthy, summary.criticalZones)

        func sum(_ name: String, label: String, except: [String]) -> JSON {
            let samples = page.values(name, label: label)
            return samples.isEmpty
                ? .null : .measurement(samples.filter { !except.contains($0.label) }.reduce(0) { $0 + $1.value })
        }
        // The console's own polling is left out.
        let polling = ["Status", "MemberList"]
        counters = .fields([
            "requests": sum("grpc_server_started_total", label: "grpc_method", except: polling),
            "latencySum": sum("etcd_server_request_duration_seconds_sum", label: "type", except: polling),
            "latencyCount": sum("etcd_server_request_duration_seconds_count", label: "type", except: polling),
            "fsyncSum": .measurement(page.value("etcd_disk_wal_fsync_duration_seconds_sum")),
            "fsyncCount": .measurement(page.value("etcd_disk_wal_fsync_duration_seconds_count")),
        ])
    }
}
