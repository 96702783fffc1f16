import ClientAPI
import EtcdAPI
import Member
import MemberControl
import Records
import StateMachine
import Synchronization
import Telemetry

/// Brings metrics that mirror the published state up to date when somebody asks for them.
final class MetricsRefresh: Sendable {
    private let metrics: MemberMetrics
    private let member: MemberThread
    /// What counters have been told already.
    private let told = Mutex(Told())
    private let operations: Mutex<OperationMetrics>
    private let loops: [LoopCounts]
    private let openReaders: @Sendable () -> Int

    private struct Unhealthy: Hashable {
        let name: String
        let state: ClusterHealth.State
    }

    private struct Told {
        var applied = AppliedCounts()
        var ranges = 0
        var transactions = 0
        var events = 0
        var alarms: [AlarmMember] = []
        var differing: Set<UInt64> = []
        var version: String?
        var members: Set<UInt64> = []
        var unhealthy: Set<Unhealthy> = []
    }

    /// `openReaders` tells how many read transactions of the page file are open.
    init(
        _ metrics: MemberMetrics, _ registry: MetricsRegistry, _ member: MemberThread, _ loops: [LoopCounts],
        openReaders: @escaping @Sendable () -> Int
    ) {
        operations = Mutex(OperationMetrics(registry))
        registry.gauges(
            "quorate_server_verdict", "1 for what clients can do at this member, and 0 for the others.", labels: ["verdict"]
        ) {
            let present: Verdict = member.assessment.verdict
            return Verdict.allCases.map { ([$0.rawValue], $0 == present ? 1 : 0) }
        }
        registry.gauges(
            "quorate_server_link_broken", "1 while these two followers cannot reach each other.", labels: ["member", "peer"]
        ) {
            let assessment: MemberAssessment = member.assessment
            return member.clusterHealth(assessment).health.brokenLinks.map {
                ([$0.first, $0.second].map(assessment.status.name), 1)
            }
        }
        registry.gauge(
            "quorate_server_clock_offset_seconds",
            "How far this host's clock is ahead of most other members'; 0 below 30 seconds."
        ) { Double(member.published.status.clocks.ownOffset) }
        self.loops = loops
        self.openReaders = openReaders
        self.metrics = metrics
        self.member = member
        told.withLock { $0.version = MetricsRefresh.text(member.published.status.membership.clusterVersion) }
    }

    /// Any loop may be asked at any time. Who is first reads first: what has been told never is of a later state than what is read.
    func run() { told.withLock { refresh(member.published, &$0) } }

    private func refresh(_ published: Published, _ told: inout Told) {
        let status = published.status
        metrics.server.hasLeader.set(status.hasLeader)
        metrics.server.isLeader.set(status.role == .leader)
        metrics.server.isLearner.set(status.isLearner)
        metrics.server.term.set(Int64(clamping: status.term))
        metrics.server.members.set(Int64(status.membership.members.count))
        note(member.assessment, &told)
        metrics.server.isReady.set(status.isReady)
        metrics.server.forkedPeers.set(Int64(status.forks.count))
        metrics.server.hasLostDirectory.set(member.hasLostDirectory)
        metrics.server.proposals.committed.set(Int64(clamping: status.commitIndex))
        metrics.server.proposals.applied.set(Int64(clamping: status.appliedIndex))
        metrics.server.quotaBackendBytes.set(status.quota ?? 0)
        metrics.server.serverID.labelled(MemberIdentity.text(status.memberID)).set(1)
        metrics.mvcc.keys.set(Int64(status.keyCount))
        metrics.mvcc.currentRevision.set(published.view.currentRevision)
        metrics.mvcc.compactRevision.set(published.view.compactRevision)
        metrics.mvcc.databaseSize.set(status.pageFileSize)
        metrics.mvcc.databaseSizeInUse.set(status.pageFileSizeInUse)
        metrics.mvcc.totalPutSize.set(Int64(clamping: status.counts.putBytes))
        metrics.mvcc.openReadTransactions.set(Int64(openReaders()))
        metrics.mvcc.watchers.set(Int64(loops.reduce(0) { $0 + $1.watchers }))
        metrics.mvcc.slowWatchers.set(Int64(loops.reduce(0) { $0 + $1.slowWatchers }))
        metrics.mvcc.watchStreams.set(Int64(loops.reduce(0) { $0 + $1.watchStreams }))
        metrics.mvcc.pendingEvents.set(Int64(loops.reduce(0) { $0 + $1.pending }))
        metrics.server.proposals.pending.set(Int64(status.pendingProposals))
        metrics.server.authRevision.set(Int64(clamping: status.authentication.revision))
        count(status.counts, &told)
        note(status.alarms, &told)
        note(Set(status.differences.map(\.member)), &told)
        note(status.membership, own: status.memberID, &told)
    }

    private func note(_ assessment: MemberAssessment, _ told: inout Told) {
        let status: MemberStatus = assessment.status
        let (health, isKnown): (ClusterHealth, Bool) = member.clusterHealth(assessment)
        let gauges = metrics.clusterHealth
        metrics.server.membersUp.set(Int64(health.upCount))
        gauges.voters.set(Int64(health.voters.count))
        gauges.healthyVoters.set(isKnown ? Int64(health.healthyVoterCount) : 0)
        gauges.failureTolerance.set(isKnown ? Int64(health.failureTolerance) : 0)
        let unhealthy = Set(
            health.members.filter { $0.state != .healthy }.map { Unhealthy(name: status.name(of: $0.id), state: $0.state) })
        for each in told.unhealthy.union(unhealthy) {
            gauges.unhealthyMembers.labelled(each.name, each.state.rawValue).set(unhealthy.contains(each))
        }
        told.unhealthy = unhealthy
        operations.withLock { $0.update(status, health) }
    }

    /// An alarm that was lifted is shown as 0, as Go's client does with a value that was set once.
    private func note(_ alarms: [AlarmMember], _ told: inout Told) {
        for alarm in told.alarms where !alarms.contains(alarm) { gauge(alarm).set(0) }
        for alarm in alarms { gauge(alarm).set(1) }
        told.alarms = alarms + told.alarms.filter { !alarms.contains($0) }
    }

    private func note(_ differing: Set<UInt64>, _ told: inout Told) {
        told.differing.formUnion(differing)
        for member in told.differing {
            metrics.server.dataDifferences.labelled(MemberIdentity.text(member)).set(differing.contains(member) ? 1 : 0)
        }
    }

    private static func text(_ version: ClusterVersion?) -> String? { version.map { "\($0.major).\($0.minor)" } }

    /// What counted before is shown as 0.
    private func note(_ cluster: MembershipRecord, own: UInt64, _ told: inout Told) {
        let version = MetricsRefresh.text(cluster.clusterVersion)
        if version != told.version, let old = told.version { metrics.server.clusterVersion.labelled(old).set(0) }
        if let version { metrics.server.clusterVersion.labelled(version).set(1) }
        told.version = version
        let members = Set(cluster.members.map(\.id))
        for member in told.members.union(members) {
            metrics.network.knownPeers.labelled(MemberIdentity.text(own), MemberIdentity.text(member)).set(
                members.contains(member))
        }
        told.members.formUnion(members)
    }

    private func gauge(_ alarm: AlarmMember) -> Gauge {
        metrics.server.alarms.labelled(MemberIdentity.text(alarm.memberID), alarm.alarm == .corrupt ? "CORRUPT" : "NOSPACE")
    }

    private func count(_ now: AppliedCounts, _ told: inout Told) {
        let before = told.applied
        let ranges = loops.reduce(0) { $0 + $1.ranges }
        let transactions = loops.reduce(0) { $0 + $1.transactions }
        let events = loops.reduce(0) { $0 + $1.events }
        metrics.mvcc.ranges.increment(by: now.ranges - before.ranges + UInt64(ranges - told.ranges))
        metrics.mvcc.puts.increment(by: now.puts - before.puts)
        metrics.mvcc.deletes.increment(by: now.deletes - before.deletes)
        metrics.mvcc.transactions.increment(
            by: now.transactions - before.transactions + UInt64(transactions - told.transactions))
        metrics.mvcc.events.increment(by: UInt64(events - told.events))
        metrics.lease.granted.increment(by: now.leasesGranted - before.leasesGranted)
        metrics.lease.revoked.increment(by: now.leasesRevoked - before.leasesRevoked)
        metrics.lease.renewed.increment(by: now.leasesRenewed - before.leasesRenewed)
        metrics.lease.expired.increment(by: now.leasesExpired - before.leasesExpired)
        metrics.server.proposals.failed.increment(by: now.failedProposals - before.failedProposals)
        metrics.server.proposals.resent.increment(by: now.resentProposals - before.resentProposals)
        told.applied = now
        told.ranges = ranges
        told.transactions = transactions
        told.events = events
    }
}
