import EtcdAPI
import Host
import Raft
import StateMachine

/// What only a leader does with leases: it renews them, revokes expired ones, and writes their remaining times to the log as checkpoints.
///
/// A client may revoke a lease and grant another under the same ID. Until both entries are applied, the table holds the old lease, and
/// an entry about it would follow the grant in the log and hit the new one. So nothing is proposed for a lease while an unapplied entry
/// grants it. (etcd proposes it.)
///
/// etcd members that write no checkpoints misread them: a lease renewed there gets the stale remaining time again. Therefore:
/// - A leader writes checkpoints only while every other member, learners included, has identified as Quorate over its present connection.
/// - When a member identifies otherwise, and before and after a member is added, all checkpoints are cleared through the log. An etcd
///   member that returns over a directory with checkpoints can do harm only if it is elected before it has identified.
/// - A stopping member clears them first (``StopPreparation``). The leader sees that entry and queries all members again before it writes.
struct LeaseDuties: ~Copyable {
    /// The ``LeaseTable/revocationCost(of:)`` that may be in the log at a time: 16,384 leases without keys. One turn may have to apply all of it.
    private static let largestRevocationLoad: Int = 65_536
    /// Checkpoints in one entry (etcd's `maxLeaseCheckpointBatchSize`).
    private static let batchSize: Int = 1000
    /// Entries with remaining times that may be in the log at a time.
    private static let largestCheckpointLoad: Int = 64
    /// The same for entries that clear them. Renewals wait for these, so they are written without a pause, however small.
    private static let largestClearLoad: Int = 256
    /// A transfer waits for these to reach its target, and fails after an election timeout.
    private static let largestCountBeforeTransfer: Int = 16 * batchSize
    /// After an entry that is not full, so that leases which come due one by one share entries and syncs.
    private static let checkpointPause: Instant.Span = .milliseconds(250)

    private let electionTimeout: Instant.Span
    private let requestTimeout: Instant.Span
    private var renewals: PendingRenewals = PendingRenewals()
    private var unappliedGrants: UnappliedGrants = UnappliedGrants()
    private var checkpointPauseEnd: Instant = Instant(nanoseconds: 0)
    /// Remaining times that were saved at the last stop, and have yet to be written to the log again.
    private(set) var restoredCheckpoints: [LeaseCheckpoints.Item]

    init(_ settings: MemberSettings, restoredCheckpoints: [LeaseCheckpoints.Item]) {
        electionTimeout = settings.electionTimeout
        requestTimeout = settings.requestTimeout
        self.restoredCheckpoints = restoredCheckpoints
    }

    mutating func leadershipChanged() { unappliedGrants = UnappliedGrants() }

    // MARK: renewals

    var renewalCount: Int { renewals.count }
    var nextRenewalRetry: Instant? { renewals.nextRetry }

    mutating func renew(_ lease: Int64, _ reply: ReplyAddress, now: Instant) {
        renewals.add(.init(lease: lease, reply: reply, deadline: now + requestTimeout))
    }

    mutating func refuseRenewals(_ error: EtcdError, _ output: inout TurnOutput) {
        for renewal in renewals.takeAll() { output.answers.append((renewal.reply, .refused(error))) }
    }

    /// Responds to the renewals that need not wait. One that waits keeps its lease alive meanwhile.
    ///
    /// The next leader extends every lease by an election timeout, to cover renewals that it did not see. So a renewal is confirmed only if
    /// a quorum was heard from within half of that time; the other half is for the delay of those responses.
    mutating func answerRenewals(
        isVerified: Bool, _ raft: RaftNode, _ machine: StateMachine, now: Instant, _ output: inout TurnOutput
    ) {
        renewals.unblock(machine.leases.takeUnblocked())
        // Also a third of the shortest lease, so that none expires between two attempts.
        let span = Instant.Span(nanoseconds: electionTimeout.nanoseconds / 2)
        let mayConfirm = isVerified && machine.leases.isLeading && raft.hasHeardQuorum(within: span, now: now)
        for renewal in renewals.takeDue(now: now, mayConfirm: mayConfirm) {
            switch machine.leases.renewal(of: renewal.lease, now: now) {
            case .renewed(let ttl) where mayConfirm:
                machine.counts.leasesRenewed += 1
                output.answers.append((renewal.reply, .leaseRenewed(ttl: ttl)))
            case .notFound where mayConfirm: output.answers.append((renewal.reply, .refused(.leaseNotFound)))
            case _ where renewal.deadline <= now: output.answers.append((renewal.reply, .refused(.timeout)))
            default: renewals.wait(renewal, for: mayConfirm ? .lease : .quorum, retryBy: now + span)
            }
        }
    }

    /// Proposes the clears that renewals wait for. What Raft refuses is proposed in a later turn.
    func clearRenewedCheckpoints(_ own: inout OwnProposals, _ raft: inout RaftNode, _ machine: StateMachine, now: Instant) {
        while !machine.leases.dueClears.isEmpty, own.load(.clearRenewed) < Self.largestClearLoad {
            let batch = Array(machine.leases.dueClears.prefix(Self.batchSize))
            guard own.propose(.clearRenewed(batch), &raft, machine, now: now) else { return }
            machine.leases.proposedClears(count: batch.count)
        }
    }

    // MARK: revocations

    /// Under a CORRUPT alarm each revocation would be refused when it is applied.
    private func mayRevoke(_ own: OwnProposals, _ machine: StateMachine) -> Bool {
        own.load(.revocations) < Self.largestRevocationLoad && !machine.alarms.isRaised(.corrupt)
    }

    func nextRevocation(_ own: OwnProposals, _ machine: StateMachine) -> Instant? {
        mayRevoke(own, machine) ? machine.leases.nextRevocation : nil
    }

    mutating func revokeExpired(_ own: inout OwnProposals, _ raft: inout RaftNode, _ machine: StateMachine, now: Instant) {
        guard mayRevoke(own, machine) else { return }
        let expired = machine.leases.expired(now: now, limit: Self.largestRevocationLoad - own.load(.revocations))
        guard !expired.isEmpty else { return }
        unappliedGrants.update(raft)
        let postponed = expired.filter { id in
            unappliedGrants.contains(id)
                || !own.propose(.revokeLease(id), cost: machine.leases.revocationCost(of: id), &raft, machine, now: now)
        }
        if !postponed.isEmpty { machine.leases.postponeRevocations(of: postponed, now: now) }
    }

    // MARK: checkpoints

    /// nil while none is scheduled, or the log holds as many as it may.
    func nextCheckpoint(_ own: OwnProposals, _ machine: StateMachine) -> Instant? {
        guard own.load(.checkpoints) < Self.largestCheckpointLoad else { return nil }
        return machine.leases.nextCheckpoint.map { max($0, checkpointPauseEnd) }
    }

    mutating func writeDueCheckpoints(_ own: inout OwnProposals, _ raft: inout RaftNode, _ machine: StateMachine, now: Instant) {
        guard let next = nextCheckpoint(own, machine), next <= now else { return }
        let due = machine.leases.dueCheckpoints(now: now, limit: Self.batchSize)
        if due.count < Self.batchSize { checkpointPauseEnd = now + Self.checkpointPause }
        propose(due, &own, &raft, machine, now: now)
    }

    /// After a clean stop the log gives every lease its full TTL. The true times are written at once, or a crash would lose them.
    mutating func writeRestoredCheckpoints(
        _ own: inout OwnProposals, _ raft: inout RaftNode, _ machine: StateMachine, now: Instant
    ) {
        guard !restoredCheckpoints.isEmpty, machine.leases.isLeading else { return }
        let batch = restoredCheckpoints.prefix(Self.batchSize)
        restoredCheckpoints.removeFirst(batch.count)
        propose(machine.leases.repeatedCheckpoints(of: batch.map(\.id)), &own, &raft, machine, now: now)
    }

    mutating func writeCheckpointsBeforeTransfer(
        _ own: inout OwnProposals, _ raft: inout RaftNode, _ machine: StateMachine, now: Instant
    ) {
        let due = machine.leases.checkpointsBeforeHandover(now: now, limit: Self.largestCountBeforeTransfer)
        propose(due, &own, &raft, machine, now: now)
    }

    /// The requests that give every lease its full TTL.
    static func clearing(_ leases: [Int64]) -> [OwnRequest] { batches(of: leases).map(OwnRequest.clearAll) }

    private mutating func propose(
        _ checkpoints: [(id: Int64, remainingTTL: Int64)], _ own: inout OwnProposals, _ raft: inout RaftNode,
        _ machine: StateMachine, now: Instant
    ) {
        guard !checkpoints.isEmpty else { return }
        unappliedGrants.update(raft)
        var items: [LeaseCheckpoints.Item] = []
        for (id, seconds) in checkpoints {
            if unappliedGrants.contains(id) {
                machine.leases.withdrawCheckpoint(of: id)
            } else {
                items.append(LeaseCheckpoints.Item(id: id, seconds: seconds))
            }
        }
        for batch in Self.batches(of: items) where !own.propose(.checkpoint(batch), &raft, machine, now: now) {
            for item in batch { machine.leases.withdrawCheckpoint(of: item.id) }
        }
    }

    private static func batches<Item>(of items: [Item]) -> [[Item]] {
        stride(from: 0, to: items.count, by: batchSize).map { Array(items[$0...].prefix(batchSize)) }
    }
}
