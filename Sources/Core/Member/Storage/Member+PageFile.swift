import Host
import MVCC
import Records
import StateMachine

/// Page-file commits: what has been applied is handed to the owner of the page file, a group at a time.
extension Member {
    /// A stop does not wait for a compaction, which the next start resumes.
    var compactionNeedsCommit: Bool { machine.store.compactionNeedsCommit && stopPreparation == nil && !awaitsStateMachine }

    private var backgroundPriority: BackgroundBudget.Priority {
        let isNearQuota: Bool =
            defragmenter.isRunning && fileSizeLimit.isOverQuota || quotaCompaction?.isUrgent(quotaUsage) == true
        return defragmenter.isRequested || compactor.isAwaited(machine) || isNearQuota ? .awaited : .deferrable
    }

    func nextBackgroundCommit(_ now: Instant) -> Instant { commitPacing.nextStep(backgroundPriority, now: now) }

    /// etcd members compare the hashes of compactions, and answer `HashKV` with them.
    private var hashesCompactions: Bool {
        machine.pageFileInUse <= settings.corruption.largestHashedDatabase || !membership.lastSeenAsEtcd.isDisjoint(with: others)
    }

    func compact(now: Instant) throws(MemberFailure) {
        let leads = stopPreparation == nil && raft.role == .leader && raft.applied == raft.commit
        if let revision = compactor.dueRevision(machine.store, leads: leads, now: now) { propose(.compact(revision: revision)) }
        compactNearQuota(leads: leads, now: now)
        // Early, so that the first large compaction knows of etcd members. A leader queries the others anyway.
        if machine.pageFileInUse > settings.corruption.largestHashedDatabase / 2, stopPreparation == nil, raft.role != .leader {
            membership.identifyPeers(machine.membership, peers, now: now, &output)
        }
        if try compactor.step(machine, now: now, &output) { pageFile.commit(by: now + settings.commitInterval) }
    }

    func commitPageFileIfDue(_ now: Instant) {
        let store = machine.store
        let isLarge = store.openChangeCount >= settings.commitChanges || store.openByteCount >= PageFileBacklog.groupBytes
        guard !awaitsStateMachine, store.groupsInFlight == 0,
            isLarge || ((compactionNeedsCommit || historyNeedsCommit) && now >= nextBackgroundCommit(now))
                || pageFile.isDue(now, needed: max(ownSnapshots.pending?.group ?? 0, followerSnapshots.group ?? 0))
        else { return }
        storeAppliedIndex()
        let operations: Int = commitPacing.begin(backgroundPriority, backgroundBudget, now: now)
        var budget = compactor.budget(
            machine, hasChunk: compactionNeedsCommit, diskOperations: operations, largestStep: commitPacing.largestStep)
        budget.computesHash = hashesCompactions
        let extraChanges: Int = store.openChangeCount - settings.commitChanges
        guard var group = store.sealGroup(compacting: budget) else { return }
        group.historyScan = quotaCompaction?.scan(store, quotaUsage, diskOperations: operations)
        let hasWriters: Bool = backgroundBudget.operationsPerStep(now: now) != nil
        group.defragmentation = defragmenter.nextRound(store, diskOperations: operations, hasWriters: hasWriters)
        group.truncation = defragmenter.truncation(hasWriters: hasWriters)
        group.measuresFreeSpace = fileSizeLimit.isOverQuota
        pageFile.began(
            StateAtCommit(
                group: group.number, index: machine.appliedIndex, term: machine.appliedTerm, confState: confState,
                membership: machine.membership.record), extraChanges: extraChanges, mayTakeLong: defragmenter.isRequested,
            now: now)
        output.commit = group
    }

    /// The applied index goes with the changes it stands for, always in one transaction.
    private func storeAppliedIndex() {
        machine.storeAppliedEntry()
        machine.store.put(.meta, key: MetaKey.confState, value: confState.metaJSON)
        guard let version = machine.membership.clusterVersion else { return }
        if version >= ClusterVersion(3, 6) {
            machine.store.put(.meta, key: MetaKey.storageVersion, value: Array(version.description.utf8))
        } else if settings.behavesAs >= ClusterVersion(3, 6) {
            // After a downgrade: 3.5 knows no such key.
            machine.store.delete(.meta, key: MetaKey.storageVersion)
        }
    }

    /// The page file holds a group. Readers find its values there now, and whoever waited for it is answered.
    func pageFileCommitted(_ commit: PageCommit, now: Instant) throws(MemberFailure) {
        machine.store.committed(commit)
        do throws(StoreError) {
            if let history = try commit.history?.get() { quotaCompaction?.scanned(history) }
        } catch { throw .apply(.store(error)) }
        commitPacing.end(commit, backgroundBudget, now: now)
        machine.pageFileSize = commit.size
        machine.pageFileInUse = commit.sizeInUse
        stopPreparation?.pageFileHolds(commit.group)
        for reply in pageFile.ended(commit, now: now) {
            output.answers.append((reply, .done))
        }
        if let result = commit.defragmentation { output.answers += defragmenter.roundEnded(result, pageFileUsage) }
        admitHeldWrites(after: commit)
        if let state = ownSnapshots.takePending(heldBy: commit.group) { try saveSnapshot(of: state) }
        if machine.store.hasChanges { pageFile.commit(by: now) }
    }

    private var pageFileUsage: PageFileUsage {
        PageFileUsage(
            onDisk: max(pageFile.fileSize, machine.pageFileSize), size: machine.pageFileSize, inUse: machine.pageFileInUse,
            rowBytes: Int64(machine.store.rowBytes))
    }

    func defragmentIfDue(_ now: Instant) {
        autoDefragmentation.advance(
            &defragmenter, pageFileUsage, machine.store, holdsWrites: fileSizeLimit.isHolding,
            isVerified: !integrity.isVerifying && !isKnownCorrupt, members: machine.membership.members, now: now, &output)
        guard machine.store.groupsInFlight == 0 else { return }
        // Only a commit shows that readers have released their pages.
        if fileSizeLimit.isHolding { pageFile.advanceCommit(to: now + settings.commitInterval) }
        if defragmenter.isReady(machine.store) { pageFile.advanceCommit(to: nextBackgroundCommit(now + defragmenter.pause)) }
    }
}
