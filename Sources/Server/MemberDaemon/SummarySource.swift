import Activity
import ClientAPI
import Daemon
import Member
import MemberControl
import Telemetry

/// Collects a ``MemberSummary``. It does not block.
struct SummarySource: Sendable {
    let secondsToQuota: Gauge
    private let member: MemberThread
    private let instruments: Instruments
    private let disks: DiskWatch

    init(_ member: MemberThread, _ instruments: Instruments, _ disks: DiskWatch) {
        (self.member, self.instruments, self.disks) = (member, instruments, disks)
        secondsToQuota = instruments.registry.gauge(
            "quorate_server_history_fills_quota_seconds",
            "Estimated time until history fills the quota; 0 if it hardly grows or will be compacted in time.")
    }

    var current: MemberSummary {
        let published: Published = member.published
        let assessment: MemberAssessment = member.assessment
        let (health, isKnown): (ClusterHealth, Bool) = member.clusterHealth(assessment)
        var summary = MemberSummary(assessment.status, health, isKnown: isKnown)
        summary.verdict = assessment.verdict
        summary.headline = assessment.headline(usesCertificates: !instruments.certificates.current.isEmpty)
        summary.isStalled = assessment.isStalled
        summary.isEstimate = assessment.isAlwaysEstimated
        summary.warnings = assessment.warnings
        summary.hasLostDirectory = member.hasLostDirectory
        (summary.revision, summary.secondsToQuota) = (published.view.currentRevision, secondsToQuota.value)
        summary.hasFailedReload = instruments.metrics.reloadFailed.value == 1
        summary.droppedAuditLines = Int64(clamping: instruments.activity.audit.drops.value)
        for (state, count) in instruments.activity.fleet.counts where count > 0 { summary.proxies[state] = Int64(count) }
        for entry in instruments.certificates.current { summary.certificates[entry.use] = entry.notAfter }
        (summary.expiringClients, summary.volumes) = (instruments.clientCertificates.expiries, disks.volumes)
        return summary
    }
}

extension MemberSummary {
    fileprivate init(_ status: MemberStatus, _ health: ClusterHealth, isKnown: Bool) {
        self.init()
        (hasLeader, isLeader, isLearner) = (status.hasLeader, status.role == .leader, status.isLearner)
        (term, quota) = (Int64(clamping: status.term), status.quota ?? 0)
        (fileBytes, usedBytes) = (status.pageFileSize, status.pageFileSizeInUse)
        (members, membersUp, voters) = (Int64(status.membership.members.count), Int64(health.upCount), Int64(health.voters.count))
        lacksClusterHealth = hasLeader && !isKnown
        if isKnown { (healthyVoters, failureTolerance) = (Int64(health.healthyVoterCount), Int64(health.failureTolerance)) }
        alarms = Set(status.alarms.map { $0.alarm == .corrupt ? "CORRUPT" : "NOSPACE" }).sorted()
        criticalZones = health.criticalZones
        forks = status.forks.map(\.text)
        (pending["promotion"], pending["restart"]) = (status.pendingPromotion?.rawValue, status.pendingRestart?.rawValue)
        for other in health.members {
            if other.state != .healthy { unhealthy[status.name(of: other.id)] = other.state.rawValue }
            if other.isStandby { standbyLags[status.name(of: other.id)] = other.lagSeconds.map { Int64(clamping: $0) } }
        }
    }
}
