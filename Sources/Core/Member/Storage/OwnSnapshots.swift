import Raft
import Records
import WAL

/// Raft snapshots of this member's own state, which let its log be shortened.
///
/// One at most is pending. Its file is written once the page file holds everything up to it, so a start finds all that its log lacks.
struct OwnSnapshots {
    /// The index of the newest `.snap` file.
    private(set) var newest: LogIndex
    private(set) var pending: StateAtCommit?
    /// What a scrub has found. It makes a snapshot due, even at the index of the newest.
    var damage: [FileDamage] = []
    private var clusterVersion: ClusterVersion?
    /// What the entries applied since the newest snapshot take.
    private var appliedBytes = 0
    /// The last entry that lowered the cluster's version. A release of the new version cannot read what is before it in the log, so a
    /// snapshot has to follow, as etcd forces one.
    private var versionLoweredAt: LogIndex = 0

    init(newest: LogIndex, clusterVersion: ClusterVersion?) {
        self.newest = newest
        self.clusterVersion = clusterVersion
    }

    /// The log must not stay as it is until the next snapshot comes by itself.
    var isForced: Bool { versionLoweredAt > newest }

    func isDue(applied: LogIndex, _ settings: MemberSettings) -> Bool {
        pending == nil
            && (isForced || !damage.isEmpty || applied - min(applied, newest) >= settings.snapshotCount
                || appliedBytes >= settings.snapshotBytes)
    }

    mutating func applied(_ entry: Entry) { appliedBytes += entry.data.count }

    mutating func clusterVersionChanged(to version: ClusterVersion?, at index: LogIndex) {
        if let before = clusterVersion, let version, version < before { versionLoweredAt = index }
        clusterVersion = version
    }

    mutating func begin(_ state: StateAtCommit) {
        pending = state
        appliedBytes = 0
    }

    /// The pending one, if its turn has come.
    mutating func takePending(heldBy group: UInt64) -> StateAtCommit? {
        guard let state = pending, state.group <= group else { return nil }
        pending = nil
        return state
    }

    mutating func saved(_ index: LogIndex) { newest = index }

    /// A leader's snapshot takes the place of this member's state, and of what was to be saved of it.
    mutating func abandonPending() { pending = nil }
    mutating func stateReplaced(clusterVersion version: ClusterVersion?) { clusterVersion = version }
}
