import EtcdAPI
import Host
import Raft
import StateMachine

/// Connects ``LeaseDuties`` with Raft and with what is known about the other members.
extension Member {
    func promoteLeases() {
        if settings.seededBug == .checkpointsLost {
            machine.leases.restore(machine.leases.checkpointed.map { .init(id: $0, seconds: Int64.max) })
        }
        machine.leases.promote(now: turnStart, extend: settings.electionTimeout)
        onLeasesPromoted?()
    }

    /// It proposes nothing, so it may run between Raft's effects.
    func answerRenewalsBeforeSync(now: Instant) {
        guard leases.renewalCount > 0, raft.role == .leader, integrity.hold == nil else { return }
        leases.answerRenewals(isVerified: true, raft, machine, now: now, &output)
    }

    func answerRenewals(now: Instant) {
        if leases.renewalCount == 0 {
            _ = machine.leases.takeUnblocked()
        } else if raft.role == .leader, integrity.hold == nil || integrity.hold == .verifying {
            leases.answerRenewals(isVerified: integrity.hold == nil, raft, machine, now: now, &output)
        } else {
            leases.refuseRenewals(raft.role == .leader ? .noLeader : whyNotLeading, &output)
        }
        leases.clearRenewedCheckpoints(&ownProposals, &raft, machine, now: now)
    }

    func timeToLive(of id: Int64, keys: Bool, now: Instant) -> MemberAnswer {
        guard raft.role == .leader else { return .refused(whyNotLeading) }
        guard !raft.awaitsReconfirmation else { return .refused(.noLeader) }
        guard machine.leases.isLeading else { return .refused(.leaderChanged) }
        if keys { beginLongStep() }
        guard let lease = machine.leases.lease(id, now: now) else { return .refused(.leaseNotFound) }
        return .leaseTimes(
            remaining: lease.remaining.nanoseconds / 1_000_000_000, granted: lease.ttl,
            keys: keys ? machine.leases.keys(of: id) : [])
    }

    /// A leader's part in each turn.
    func expireAndCheckpointLeases(now: Instant) {
        leases.revokeExpired(&ownProposals, &raft, machine, now: now)
        guard !machine.leases.isEmpty else { return }
        let implementations = others.map { implementation(of: $0) }
        machine.leases.writesCheckpoints = implementations.allSatisfy { $0 == .quorate }
        if implementations.isEmpty, isOnlyVoter {
            leases.writeRestoredCheckpoints(&ownProposals, &raft, machine, now: now)
        } else if implementations.contains(.other), ownProposals.load(.clearAll) == 0 {
            clearCheckpoints()
        }
        leases.writeDueCheckpoints(&ownProposals, &raft, machine, now: now)
    }

    func writeCheckpointsBeforeTransfer(now: Instant) {
        machine.leases.writesCheckpoints = others.allSatisfy { implementation(of: $0) == .quorate }
        leases.writeCheckpointsBeforeTransfer(&ownProposals, &raft, machine, now: now)
    }

    func clearCheckpoints() {
        for request in LeaseDuties.clearing(machine.leases.checkpointed) { propose(request) }
    }

    /// Checkpoints that another member proposed come from one that is stopping.
    func checkpointsApplied(by request: UInt64) {
        if raft.role == .leader, !ownProposals.contains(id: request) { membership.forgetImplementations() }
    }

    /// Checkpoints that were written while the addition was in the log may have reached the new member.
    func clearCheckpointsForNewMembers() {
        if raft.role == .leader, others.contains(where: { implementation(of: $0) == nil }) { clearCheckpoints() }
    }
}
