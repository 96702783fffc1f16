/// The health of the cluster's members, as the leader reports it.
public struct ClusterHealthMetrics: Sendable {
    public let voters: Gauge
    public let healthyVoters: Gauge
    public let failureTolerance: Gauge
    /// Labels: the member's name (its id in hexadecimal until it has started), the reason.
    public let unhealthyMembers: GaugeFamily

    init(_ registry: MetricsRegistry) {
        voters = registry.gauge("quorate_server_voters", "Number of voting members in the cluster.")
        healthyVoters = registry.gauge(
            "quorate_server_voters_healthy",
            "Voters that responded recently, have caught up, are not stopping and have no CORRUPT alarm. 0 if this member cannot know, as without a leader."
        )
        failureTolerance = registry.gauge(
            "quorate_server_failure_tolerance",
            "Number of additional voter failures that the cluster can tolerate without losing quorum.")
        unhealthyMembers = registry.gauges(
            "quorate_server_member_unhealthy", "1 while a member is unhealthy for this reason.", labels: ["member", "reason"])
    }
}
