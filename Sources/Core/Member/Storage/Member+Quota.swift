import Host
import MVCC
import MemberControl
import StateMachine

/// Connects ``QuotaCompaction``, ``FileSizeLimit``, ``DeferredNoSpace`` and ``NoSpaceClearing``.
extension Member {
    var quotaUsage: QuotaCompaction.Usage {
        let store: Store = machine.store
        return QuotaCompaction.Usage(
            inUse: Int(clamping: machine.pageFileInUse), uncommitted: store.buffer.uncommittedByteCount,
            revision: store.currentRevision, isCompacting: store.isCompacting)
    }

    var historyNeedsCommit: Bool {
        quotaCompaction?.needsCommit(quotaUsage) == true && machine.store.groupsInFlight == 0 && stopPreparation == nil
            && !awaitsStateMachine
    }

    func compactNearQuota(leads: Bool, now: Instant) {
        quotaCompaction?.follow(machine.store)
        guard leads, let revision = quotaCompaction?.dueRevision(quotaUsage, now: now), propose(.compact(revision: revision))
        else { return }
        output.events.append(
            .compactingNearQuota(revision: revision, newest: machine.store.currentRevision, inUse: Int64(quotaUsage.total)))
    }

    private var bytesInFlight: Int { queued.size + queued.window.bytesInFlight + machine.store.buffer.uncommittedByteCount }

    var oldPageDemand: OldPageDemand {
        guard defragmenter.isWaitingForReaders else { return .none }
        if fileSizeLimit.isReached { return .urgent }
        return defragmenter.isRequested || fileSizeLimit.isOverQuota ? .wanted : .none
    }

    func enqueueOrHold(_ proposal: QueuedProposals.Proposal, now: Instant) {
        if fileSizeLimit.admits(proposal, inFlight: bytesInFlight) {
            refuseProposals(queued.add(proposal), .tooManyRequests)
        } else if machine.isFull(for: proposal) {
            refuseOverQuota([proposal.id])
        } else if !fileSizeLimit.hold(proposal, now: now) {
            refuseProposals([proposal.id], .tooManyRequests)
        }
    }

    func admitHeldWrites(after commit: PageCommit) {
        fileSizeLimit.committed(size: commit.size, freeSpace: commit.freeSpace, hasOldReaders: defragmenter.isWaitingForReaders)
        refuseOverQuota(fileSizeLimit.remove(where: machine.isFull))
        for proposal in fileSizeLimit.takeAdmitted(inFlight: bytesInFlight) {
            refuseProposals(queued.add(proposal), .tooManyRequests)
        }
    }

    private func refuseOverQuota(_ ids: [UInt64]) {
        guard !ids.isEmpty else { return }
        if !machine.alarms.isRaised(.nospace) { propose(.raiseNoSpace) }
        refuseProposals(ids, .noSpace)
    }

    func refuseLongHeldWrites(now: Instant) {
        let expired: [UInt64] = fileSizeLimit.takeExpired(now: now)
        guard !expired.isEmpty else { return }
        refuseProposals(expired, .noSpace)
        output.events.append(.fileAtSizeLimit(size: machine.pageFileSize, inUse: machine.pageFileInUse))
    }

    func limitProposalsToQuota(now: Instant) {
        guard let space = quotaCompaction?.space(quotaUsage, now: now) else { return }
        queued.space = space
        // Until the page file has them, writes count for more than they will take.
        if space == 0, machine.store.hasChanges { pageFile.commit(by: now) }
    }

    func raiseDeferredNoSpace() {
        guard deferredNoSpace.advance(isCompacting: machine.store.isCompacting, &output), let quota = settings.quota,
            !QuotaHeadroom.exists(size: machine.pageFileInUse, quota: quota), !machine.alarms.isRaised(.nospace)
        else { return }
        propose(.raiseNoSpace)
    }

    func clearNoSpaceIfDue(_ now: Instant) {
        guard settings.liftsNoSpace, machine.alarms.isRaised(.nospace), let quota = settings.quota, raft.leader != 0 else {
            return noSpaceClearing.reset()
        }
        noSpaceClearing.measure(inUse: machine.pageFileInUse, quota: quota, now: now)
        guard noSpaceClearing.hasHeadroom else { return }
        if machine.alarms.isRaised(.nospace, against: settings.memberID) { propose(.liftNoSpace(settings.memberID)) }
        guard noSpaceClearing.isPollDue(now) else { return }
        let health: ClusterHealth =
            clusterHealth(now: now) ?? status.health(connectedSince: peers.connectedSince ?? { _ in nil }, now: now)
        let (cleared, queries) = noSpaceClearing.poll(
            owners: machine.alarms.of(.nospace).map(\.memberID), own: settings.memberID, health, now: now)
        for owner in cleared { propose(.liftNoSpace(owner)) }
        for voter in machine.membership.members where queries.contains(voter.id) {
            output.call(.headroom(voter), for: .headroom(of: voter.id))
        }
    }
}

extension StateMachine {
    /// Such a write must not wait for free pages, because it would fail even if it got them.
    fileprivate func isFull(for proposal: QueuedProposals.Proposal) -> Bool {
        alarms.isRaised(.nospace) || !hasRoom(for: proposal.origin.quotaCost)
    }
}
