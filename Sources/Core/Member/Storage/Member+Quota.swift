import Host
import MVCC

/// Connects ``QuotaCompaction``.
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

    func limitProposalsToQuota(now: Instant) {
        guard let space = quotaCompaction?.space(quotaUsage, now: now) else { return }
        queued.space = space
        // Until the page file has them, writes count for more than they will take.
        if space == 0, machine.store.hasChanges { pageFile.commit(by: now) }
    }
}
