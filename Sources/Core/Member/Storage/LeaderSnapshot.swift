import Raft

/// The leader's newest snapshot on its way into the state machine.
///
/// Raft goes on from a snapshot at once. The state machine follows when the owner of the page file has put the snapshot's database in the
/// file's place, and nothing is applied or committed before. One database is installed at a time, for a leader may send snapshots faster than
/// a slow disk takes them: of those that come meanwhile only the newest is installed.
///
/// It is indirect because every turn reads it, and its payloads are large.
indirect enum LeaderSnapshot {
    case none
    /// The page file's owner has its database in hand.
    case installing(Snapshot)
    /// The owner has an older one in hand still.
    case queued(Snapshot, SnapshotInstallation)

    var isAwaited: Bool { if case .none = self { false } else { true } }

    /// Returns what to install now, if anything.
    ///
    /// - Parameter replaces: an installation was asked for that nobody has begun.
    mutating func received(
        _ snapshot: Snapshot, _ installation: SnapshotInstallation, replaces: Bool
    ) -> SnapshotInstallation? {
        if isAwaited, !replaces {
            self = .queued(snapshot, installation)
            return nil
        }
        self = .installing(snapshot)
        return installation
    }

    /// The owner has installed what it had in hand. Returns the newest snapshot, and what to install next if that was an older one.
    mutating func installed() -> (newest: Snapshot, next: SnapshotInstallation?) {
        switch self {
        case .none: preconditionFailure("a snapshot was installed that nobody asked for")
        case .installing(let snapshot):
            self = .none
            return (snapshot, nil)
        case .queued(let snapshot, let installation):
            self = .installing(snapshot)
            return (snapshot, installation)
        }
    }
}
