import ClientAPI
import EtcdAPI
import Host
import LinuxHost
import Member
import StateMachine
import Synchronization
import Telemetry

/// Feeds the member's metrics, and warns of slow applies as etcd does.
final class MemberMeasuring: MemberMeter {
    private let metrics: MemberMetrics
    private let log: Log
    /// `--warning-apply-duration`
    private let slowApply: Duration
    private let compactionStart = Mutex<Instant?>(nil)
    private let slowApplies = LinePace(lines: 10)

    init(_ metrics: MemberMetrics, _ log: Log, slowApply: Duration) {
        self.metrics = metrics
        self.log = log
        self.slowApply = slowApply
    }

    func now() -> Instant { SystemClock.now() }

    private func duration(since began: Instant) -> Duration { .nanoseconds((SystemClock.now() - began).nanoseconds) }

    func applied(_ request: AppliedRequest, succeeded: Bool, since began: Instant) -> Instant {
        let now = SystemClock.now()
        guard let operation = Operation(request) else { return now }
        let nanoseconds = (now - began).nanoseconds
        metrics.server.applyDuration.observeAsOnlyWriter(operation, success: succeeded, seconds: Double(nanoseconds) * 1e-9)
        if .nanoseconds(nanoseconds) > slowApply { warn(of: operation, took: .nanoseconds(nanoseconds)) }
        return now
    }

    private func warn(of operation: Telemetry.Operation, took: Duration) {
        metrics.server.slowApplies.increment()
        guard let leftOut = slowApplies.next() else { return }
        log.warn(
            "apply request took too long",
            [
                "took": .duration(took), "expected-duration": .duration(slowApply), "request": .string("\(operation)"),
                "repeated": .uint(leftOut),
            ])
    }

    func granted(leaseTTL: Int64) { metrics.lease.timeToLive.observe(Double(leaseTTL)) }

    func compacted(revisions: Int, since began: Instant, isFinished: Bool) {
        let start = compactionStart.withLock { start in
            let first = start ?? began
            start = isFinished ? nil : first
            return first
        }
        if isFinished {
            metrics.mvcc.compactionTotal.observeMilliseconds(duration(since: start))
            metrics.mvcc.lastCompaction.set(SystemClock.wallSeconds())
        }
        let took = duration(since: began)
        // The index is trimmed in the same small step as the pages.
        metrics.mvcc.compactionPause.observeMilliseconds(took)
        metrics.mvcc.indexCompactionPause.observeMilliseconds(took)
        metrics.mvcc.compactedKeys.increment(by: UInt64(revisions))
    }

    func savedSnapshot(since began: Instant) {
        metrics.snapshot.saveTotal.observeSeconds(duration(since: began))
        let opened = Instant(nanoseconds: ObservedDisk.snapshotOpened.load(ordering: .relaxed))
        metrics.snapshot.saveMarshalling.observe(max(0, (opened - began).seconds))
    }
}

extension Operation {
    /// nil for what etcd does not measure.
    init?(_ request: AppliedRequest) {
        guard case .request(let kind) = request else {
            self = .v2Put
            return
        }
        switch kind {
        case .range: self = .range
        case .put: self = .put
        case .deleteRange: self = .deleteRange
        case .txn: self = .transaction
        case .compaction: self = .compaction
        case .leaseGrant: self = .leaseGrant
        case .leaseRevoke: self = .leaseRevoke
        case .alarm: self = .alarm
        case .leaseCheckpoint: self = .leaseCheckpoint
        case .clusterVersionSet: self = .clusterVersionSet
        case .clusterMemberAttrSet: self = .clusterMemberAttributesSet
        case .downgradeInfoSet: self = .downgradeInfoSet
        case .downgradeVersionTest: self = .downgradeVersionTest
        case .authEnable: self = .authEnable
        case .authDisable: self = .authDisable
        case .authenticate: self = .authenticate
        case .authStatus: return nil
        case .authUserAdd: self = .authUserAdd
        case .authUserDelete: self = .authUserDelete
        case .authUserGet: self = .authUserGet
        case .authUserChangePassword: self = .authUserChangePassword
        case .authUserGrantRole: self = .authUserGrantRole
        case .authUserRevokeRole: self = .authUserRevokeRole
        case .authUserList: self = .authUserList
        case .authRoleList: self = .authRoleList
        case .authRoleAdd: self = .authRoleAdd
        case .authRoleDelete: self = .authRoleDelete
        case .authRoleGet: self = .authRoleGet
        case .authRoleGrantPermission: self = .authRoleGrantPermission
        case .authRoleRevokePermission: self = .authRoleRevokePermission
        }
    }
}
