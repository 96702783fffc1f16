import Host
import MVCC
import Raft
import StateMachine

/// What a turn leaves: the state that event loops see, and when the next turn is due.
extension Member {
    func publish() -> Published { Published(view: machine.store.publish(), status: status) }

    public var status: MemberStatus {
        MemberStatus(
            clusterID: settings.clusterID, memberID: settings.memberID, role: raft.role, leader: raft.leader, term: raft.term,
            commitIndex: raft.commit, appliedIndex: raft.applied,
            isLearner: !removal.isNoticed && settings.isLearner(in: confState),
            isOnlyVoter: isOnlyVoter, membership: machine.membership.record, alarms: machine.alarms.members,
            pageFileSize: machine.pageFileSize, pageFileSizeInUse: machine.pageFileInUse, quota: settings.quota,
            leaseCount: machine.leases.count, keyCount: machine.store.keyCount, authentication: machine.authentication,
            isReady: publication.isReady, hasJoined: publication.hasJoined, isCompacting: machine.store.isCompacting,
            storedHashes: machine.store.storedHashes, differences: corruption.differences, counts: machine.counts,
            startupHold: serviceHold, integrity: integrity,
            pendingProposals: waiting.count + ownProposals.count, isLeaving: stopPreparation != nil,
            isDraining: isDraining || removal.isNoticed, zones: zones)
    }

    /// The earliest moment something has to be done without anything arriving.
    func nextWake(_ now: Instant) -> Instant? {
        // Work in portions goes on at once.
        if isAboutToBeReady || machine.store.hasCompactionStep { return now }
        // Every turn ends here: without an array of what may be due.
        var wake = Earliest()
        wake.consider(raft.nextWake)
        if raft.unwrittenBytes > 0 { wake.consider(appendPacing.deadline ?? now) }
        if compactionNeedsCommit { wake.consider(max(now, compactionPacing.nextChunk)) }
        wake.consider(waiting.nextDeadline)
        wake.consider(queued.nextWake(now, backlog: pageFileBacklog, lostAfter: settings.electionTimeout))
        wake.consider(reads.nextWake)
        wake.consider(removalWake)
        wake.consider(transfers.nextDeadline)
        wake.consider(ownProposals.nextDeadline)
        wake.consider(autoCompaction.nextWake)
        if let stopPreparation {
            // Nothing else is looked after before a stop.
            wake.consider(stopPreparation.nextWake(now))
        } else {
            wake.consider(quotaHeadroom.nextWake)
            wake.consider(repairWake)
            if !awaitsStateMachine { wake.consider(verifier.nextWake) }
            wake.consider(startup.nextWake(now))
            if mayRevokeMore { wake.consider(machine.leases.nextWake) }
            if raft.role == .leader {
                if publication.isPublished, machine.membership.members.count > 1 { wake.consider(implementations.nextQuestion) }
                wake.consider(corruption.nextWake)
                wake.consider(pageFileHangDue)
            }
        }
        if !awaitsStateMachine, machine.store.groupsInFlight == 0 { wake.consider(pageFile.due) }
        return wake.instant
    }

    /// No other member votes: whatever this one decides is decided.
    public var isOnlyVoter: Bool { confState.voters == [settings.memberID] && confState.votersOutgoing.isEmpty }

    /// The newest entry whose changes the store holds; after a restart raft is behind it until it has caught up.
    package var storeIndex: LogIndex { machine.appliedIndex }
    package var lastLogIndex: LogIndex { raft.lastIndex }
}

/// The earliest of several instants, some of which are none.
private struct Earliest {
    private(set) var instant: Instant?

    mutating func consider(_ other: Instant?) {
        guard let other else { return }
        instant = instant.map { min($0, other) } ?? other
    }
}
