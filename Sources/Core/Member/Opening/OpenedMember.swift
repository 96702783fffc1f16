import MVCC
import PageStore
import Raft
import Records
import StateMachine
import WAL

/// A data directory, opened: everything a ``Member`` starts from.
public struct OpenedMember: ~Copyable {
    public internal(set) var settings: MemberSettings
    var log: WriteAheadLog
    let snapshots: SnapshotDirectory
    let machine: StateMachine
    let persisted: PersistedState
    let pageFileInUse: Int64
    let salt: UInt64
    /// For whoever commits, when a leader's snapshot has to take the page file's place.
    public let opening: StateMachineOpening
    /// For whoever commits; the member itself never touches the file.
    public let pageFile: PageFile
    public let notices: [Notice]
    /// Set while the page file is an unverified copy.
    let origin: PageFileOrigin?
    /// Who belonged to the cluster by what the page file holds; the log may know of changes since.
    public let storedMembers: [MemberRecord]
    public let abstention: AbstentionRecord?
    public let isContradicted: Bool

    /// What people should know of how the directory was found.
    public enum Notice: Equatable, Sendable {
        case created
        case restarted(commit: LogIndex, snapshot: LogIndex)
        case tornTail(file: String, offset: Int)
        /// A lone member's log ended at `last`. It continues from its page file, which has applied entries up to `applied`, at a
        /// raised revision.
        case logEndLost(last: LogIndex, applied: LogIndex)
        /// Records have been restored from the log's trailer.
        case logRepaired(FileDamage)
        /// The log was damaged, and has been written anew from its intact records.
        case logRewritten([FileDamage])
        /// Unreadable blocks of the page file held no data, and have been overwritten.
        case badBlocksCleared(Int)
        case brokenSnapshot(file: String, reason: String)
        /// A leader's snapshot had arrived before the last crash; its database is the page file now.
        case adoptedDatabase(index: LogIndex)
    }
}

/// How progress of a long start is told.
public enum OpeningProgress: Sendable {
    case replayed(ReplayProgress)
    case indexed(revisions: Int)
    /// A file is being searched for damage.
    case scanned(bytes: Int)
}

extension OpenedMember {
    /// Whether it has told the cluster its URLs before: every member has some.
    var hasJoined: Bool { storedMembers.contains { $0.id == settings.memberID && !$0.clientURLs.isEmpty } }

    /// What can be published before the member's first turn.
    public var firstPublished: Published {
        Published(
            view: machine.store.publish(),
            status: MemberStatus(
                clusterID: settings.clusterID, memberID: settings.memberID, role: .follower, leader: 0,
                term: persisted.hardState.term, commitIndex: persisted.hardState.commit, appliedIndex: machine.appliedIndex,
                isLearner: settings.isLearner(in: persisted.confState), isOnlyVoter: false,
                membership: machine.membership.record, alarms: machine.alarms.members, pageFileSize: machine.pageFileSize,
                pageFileSizeInUse: pageFileInUse, quota: settings.quota,
                leaseCount: machine.leases.count, keyCount: machine.store.keyCount,
                authentication: machine.authentication, isReady: false,
                hasJoined: hasJoined,
                isCompacting: machine.store.isCompacting, storedHashes: machine.store.storedHashes,
                counts: AppliedCounts(), startupHold: .replaying,
                lastIndex: persisted.entries.last?.index ?? persisted.snapshotIndex,
                lastTerm: persisted.entries.last?.term ?? persisted.snapshotTerm))
    }
}
