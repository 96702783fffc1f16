import Host
import MVCC
import Raft
import StateMachine

/// What a turn leaves: the state that event loops see, and when the next turn is due.
extension Member {
    func publish() -> Published { Published(view: machine.store.publish(), status: status) }

    public var status: MemberStatus {
        var status = MemberStatus(
            clusterID: settings.clusterID, memberID: settings.memberID, role: raft.role, leader: raft.leader, term: raft.term,
            commitIndex: raft.commit, appliedIndex: raft.applied,
            isLearner: settings.isLearner(in: confState),
            isOnlyVoter: isOnlyVoter, membership: machine.membership.record, alarms: machine.alarms.members,
            pageFileSize: machine.pageFileSize, pageFileSizeInUse: machine.pageFileInUse, quota: settings.quota,
            leaseCount: machine.leases.count, keyCount: machine.store.keyCount, authentication: machine.authentication,
            isCompacting: machine.store.isCompacting, storedHashes: machine.store.storedHashes,
            differences: integrity.differences, counts: machine.counts, startupHold: serviceHold, integrity: integrity.published,
            pendingProposals: waiting.count + ownProposals.count, isLeaving: stopPreparation != nil)
        (status.lastIndex, status.lastTerm) = (raft.lastIndex, raft.term(at: raft.lastIndex) ?? 0)
        (status.oldPageDemand, status.isAtSizeLimit) = (oldPageDemand, fileSizeLimit.isRefusing)
        status.forks = isContradicted ? [Fork(contradicted: settings.memberID)] : forks.forks
        status.abstention = abstention?.text(awaiting: raft.awaitedVoters, members: machine.membership.members)
        status.progress = progress
        status.clocks = clocks
        status.pageCommitBegan = pageFile.began
        membership.describe(in: &status)
        return status
    }

    /// The earliest moment something has to be done without anything arriving.
    func nextWake(_ now: Instant) -> Instant? {
        // Work in portions goes on at once.
        if hasNewEvidence || isAboutToBeReady || machine.store.hasCompactionStep { return now }
        // Every turn ends here: without an array of what may be due.
        var wake = Earliest()
        wake.consider(raft.nextWake)
        if raft.unwrittenBytes > 0 { wake.consider(leadership.heldEntriesDeadline(now)) }
        if compactionNeedsCommit || historyNeedsCommit { wake.consider(nextBackgroundCommit(now)) }
        if queued.space == 0, queued.hasBacklog { wake.consider(quotaCompaction?.holdEnd) }
        wake.consider(waiting.nextDeadline)
        wake.consider(fileSizeLimit.nextWake)
        wake.consider(queued.nextWake(now, backlog: pageFileBacklog, lostAfter: settings.electionTimeout))
        wake.consider(reads.nextWake)
        wake.consider(forks.nextWake)
        wake.consider(yield?.nextWake(now))
        wake.consider(leases.nextRenewalRetry)
        wake.consider(membership.nextWake(isLeader: raft.role == .leader, memberCount: machine.membership.members.count))
        wake.consider(leadership.nextDeadline)
        wake.consider(leadership.survey.nextWake)
        wake.consider(ownProposals.nextDeadline)
        wake.consider(compactor.nextAutomatic)
        if let stopPreparation {
            // Nothing else is looked after before a stop.
            wake.consider(stopPreparation.nextWake(now))
        } else {
            wake.consider(noSpaceClearing.nextWake)
            wake.consider(scrubDue)
            if !defragmenter.isRunning { wake.consider(autoDefragmentation.nextWake) }
            wake.consider(
                integrity.nextWake(
                    applied: raft.applied, awaitsLeaderSnapshot: leaderSnapshot.isAwaited,
                    nextTransfer: leadership.nextUnfitAttempt,
                    now: now))
            wake.consider(startup.nextWake(now))
            if !raft.awaitsReconfirmation {
                wake.consider(leases.nextRevocation(ownProposals, machine))
                wake.consider(leases.nextCheckpoint(ownProposals, machine))
            }
            if raft.role == .leader {
                if machine.membership.members.count > 1 { wake.consider(membership.nextVersionQuery) }
                wake.consider(commitHangDeadline)
            }
        }
        if !awaitsStateMachine, machine.store.groupsInFlight == 0 { wake.consider(pageFile.due) }
        return wake.instant
    }

    /// No other member votes: whatever this one decides is decided.
    public var isOnlyVoter: Bool {
        confState.voters.count == 1 && confState.voters.first == settings.memberID && confState.votersOutgoing.isEmpty
    }

    /// The newest entry whose changes the store holds; after a restart raft is behind it until it has caught up.
    package var storeIndex: LogIndex { machine.appliedIndex }
    /// Without the entries that a leader holds back from its WAL.
    package var lastLogIndex: LogIndex { raft.unwrittenBytes > 0 ? log.lastIndex : raft.lastIndex }

    package var memoryUse: MemberMemoryUse {
        MemberMemoryUse(
            logEntries: raft.applied - min(raft.applied, raft.firstIndex),
            holdsLogBack: leaderSnapshot.isAwaited || integrity.isRepairing || followerSnapshots.isSupplying
                || raft.status.peers.contains { $0.recoveryIndex > 0 },
            waiting: waiting.count, queued: queued.count, reads: reads.count - (progress.isProbing ? 1 : 0),
            others: leases.renewalCount + leadership.transferCount + pageFile.waiterCount + compactor.waiterCount
                + defragmenter.waiting.count)
    }
}

/// The earliest of several instants, some of which are none.
struct Earliest {
    private(set) var instant: Instant?

    mutating func consider(_ other: Instant?) {
        guard let other else { return }
        instant = instant.map { min($0, other) } ?? other
    }
}
