import Member
import MemberControl
import Telemetry

/// The metrics of pending operations, critical zones and standbys.
struct OperationMetrics {
    /// A gauge family in which the present labels are 1, and earlier ones 0.
    private struct Flags {
        let family: GaugeFamily
        var raised: [String] = []

        mutating func raise(_ labels: [String]) {
            for label in raised + labels { family.labelled(label).set(labels.contains(label)) }
            raised = labels
        }
    }

    private var promotion: Flags
    private var restart: Flags
    private var zones: Flags
    private let standbyLag: GaugeFamily
    private var standbys: [String] = []

    init(_ registry: MetricsRegistry) {
        promotion = Flags(
            family: registry.gauges(
                "quorate_server_promotion_pending", "1 while this learner's automatic promotion waits for this reason.",
                labels: ["reason"]))
        restart = Flags(
            family: registry.gauges(
                "quorate_server_restart_pending", "1 while a requested restart waits for this reason.", labels: ["reason"]))
        zones = Flags(
            family: registry.gauges(
                "quorate_server_zone_critical", "1 while the loss of this zone would cost the cluster its quorum.",
                labels: ["zone"]))
        standbyLag = registry.gauges(
            "quorate_server_standby_lag_seconds",
            "Age of the newest commit index that this standby is known to hold. -1 without a report from the leader, or once it is no standby.",
            labels: ["member"])
    }

    mutating func update(_ status: MemberStatus, _ health: ClusterHealth) {
        promotion.raise(status.pendingPromotion.map { [$0.rawValue] } ?? [])
        restart.raise(status.pendingRestart.map { [$0.rawValue] } ?? [])
        zones.raise(health.criticalZones)
        let lags: [(name: String, seconds: Int64)] = health.members.filter(\.isStandby).map {
            (status.name(of: $0.id), $0.lagSeconds.map { Int64(clamping: $0) } ?? -1)
        }
        for name in standbys where !lags.contains(where: { $0.name == name }) { standbyLag.labelled(name).set(-1) }
        for lag in lags { standbyLag.labelled(lag.name).set(lag.seconds) }
        standbys = lags.map(\.name)
    }
}
