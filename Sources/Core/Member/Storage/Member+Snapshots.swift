import Bytes
import Host
import Raft
import Records
import StateMachine
import StoredCluster
import WAL

/// Raft snapshots: this member's own, those that it sends to followers, and those that it receives from a leader.
extension Member {
    func beginSnapshotIfDue() {
        guard !leaderSnapshot.isAwaited, !integrity.holdsLog,
            ownSnapshots.isDue(applied: machine.appliedIndex, settings),
            raft.applied >= machine.appliedIndex, raft.applied >= ownSnapshots.newest,
            raft.applied > (ownSnapshots.damage.isEmpty ? ownSnapshots.newest : 0)
        else { return }
        ownSnapshots.begin(
            StateAtCommit(
                group: pageFile.nextGroup, index: raft.applied, term: raft.term(at: raft.applied) ?? machine.appliedTerm,
                confState: confState, membership: machine.membership.record))
    }

    func saveSnapshot(of state: StateAtCommit) throws(MemberFailure) {
        try ownSnapshots.damage.isEmpty ? write(state.snapshot) : replaceDamagedFiles(with: state.snapshot)
        do throws(WALError) { _ = try log.purgeSegments(keeping: settings.maximumSegments) } catch { throw .log(error) }
        do throws(SnapshotError) {
            _ = try snapshotFiles.purge(keeping: settings.maximumSnapshotFiles)
            try snapshotFiles.removeDatabases(below: state.index)
        } catch {
            throw .snapshot(error)
        }
        output.events.append(.snapshotSaved(index: state.index))
    }

    /// The file first, then its marker in the log: a marker without its file would be a loss.
    func write(_ snapshot: Snapshot) throws(MemberFailure) {
        let began = settings.meter?.now()
        do throws(SnapshotError) { try snapshotFiles.save(snapshot) } catch { throw .snapshot(error) }
        if let began { settings.meter?.savedSnapshot(since: began) }
        do throws(WALError) {
            _ = try log.saveSnapshotMarker(
                SnapshotMarker(index: snapshot.index, term: snapshot.term, confState: snapshot.confState))
            try log.releaseLocks(to: snapshot.index)
        } catch {
            throw .log(error)
        }
        ownSnapshots.saved(snapshot.index)
    }

    func supplyFollowers() {
        guard !followerSnapshots.followers.isEmpty else { return }
        guard raft.role == .leader, !awaitsStateMachine, !isKnownCorrupt else {
            followerSnapshots = FollowerSnapshots()
            return
        }
        guard let group = followerSnapshots.group else { return followerSnapshots.wait(for: pageFile.nextGroup) }
        guard let state = pageFile.newest?.state, state.group >= group else { return }
        let snapshot = state.snapshot
        for member in followerSnapshots.followers where raft.supplySnapshot(snapshot, to: member) {
            integrity.sentSnapshot(to: member)
            output.events.append(.snapshotSent(to: member, index: snapshot.index))
        }
        followerSnapshots = FollowerSnapshots()
    }

    /// Makes a leader's snapshot durable, and asks for the installation of its database.
    func receive(_ snapshot: Snapshot) throws(MemberFailure) {
        let membership: MembershipRecord
        do {
            let stored: MembershipRecord? =
                snapshot.lacksMembership
                ? try PageFileSnapshot.membership(of: snapshot, opening.directory, on: opening.disk) : nil
            membership = try stored ?? MembershipRecord(decodingV2Store: snapshot.data)
        } catch {
            throw .directory("the membership in the leader's snapshot at index \(snapshot.index) cannot be read: \(error)")
        }
        var own = snapshot
        own.data = membership.v2Store
        try integrity.receivingSnapshot(from: raft.leader, &output)
        try write(own)
        ownSnapshots.abandonPending()
        let installation = SnapshotInstallation(index: snapshot.index, membership: membership, settings: settings)
        if let next = leaderSnapshot.received(own, installation, replaces: output.installation != nil) {
            output.installation = next
        }
        output.events.append(.snapshotReceived(index: snapshot.index))
    }

    /// The state machine starts anew from what the leader sent, and with it everything that follows from the state machine.
    func installed(_ snapshot: InstalledSnapshot, now: Instant) throws(MemberFailure) {
        let (newest, next) = leaderSnapshot.installed()
        output.installation = next
        let fresh = snapshot.takeMachine()
        fresh.store.history = machine.store.history
        confState = newest.confState
        adopt(fresh, sizeInUse: snapshot.sizeInUse, now: now)
        raft.applied(through: snapshot.index)
        membership.lockClaims.forget()
        perform(integrity.beginVerification())
        output.events.append(.snapshotInstalled(index: snapshot.index))
    }

    /// Another state machine, with a page file of its own, takes the place of the present one.
    func adopt(_ fresh: StateMachine, sizeInUse: Int64, now: Instant) {
        waiting.forbidResends()
        let old = machine
        machine = fresh
        machine.counts = old.counts
        machine.pageFileInUse = sizeInUse
        pageFile = PageFileCommits(replacing: pageFile, due: now + settings.commitInterval)
        defragmenter.fileReplaced()
        fileSizeLimit.fileReplaced()
        output.answers += compactor.end()
        stopPreparation?.pageFileReplaced()
        ownSnapshots.stateReplaced(clusterVersion: machine.membership.clusterVersion)
        tellDifferences(from: old)
    }

    /// The page file belongs to a state machine that is on its way, so the present one commits nothing.
    var awaitsStateMachine: Bool { leaderSnapshot.isAwaited || integrity.hasPageFile }

    /// What the log would have said, had this member applied it.
    private func tellDifferences(from old: StateMachine) {
        output.events.append(
            .membershipChanged(MemberChange.list(before: old.membership.members, after: machine.membership.members)))
        output.events.append(.clusterVersion(machine.membership.clusterVersion))
        // The users alone do not show which tokens have ended: authentication may have been off meanwhile. Clients log in again.
        if machine.authentication.revision != old.authentication.revision { output.tokens.append(.allEnded) }
        if machine.isAuthenticationEnabled != old.isAuthenticationEnabled {
            output.events.append(.authenticationSwitched(isOn: machine.isAuthenticationEnabled))
        }
    }
}
