import EtcdAPI
import Host
import Raft

/// Why a member makes client calls wait.
public enum ServiceHold: Equatable, Sendable {
    /// It has never been part of a quorum, so it holds nothing of the cluster's data.
    case joining
    case replaying
    /// The stored commit index may lag, so entries that were acknowledged before the restart may not be applied yet.
    case catchingUp
    case verifying
    case disputed
    case damaged
    /// It has yielded to its cluster, and is about to stop.
    case forked
    /// See ``ContradictionRecord``.
    case contradicted

    public var reason: String {
        switch self {
        case .joining: "this member has not joined its cluster yet"
        case .replaying: "this member is replaying its log"
        case .catchingUp: "this member is catching up with its cluster after startup"
        case .verifying: "this member is comparing its data with the other members'"
        case .disputed: "this member's data differs from another member's, and there is no majority for either"
        case .damaged: "this member's data is corrupt"
        case .forked: "this member's history differs from its cluster's"
        case .contradicted: "this member keeps acknowledged writes that its cluster has lost"
        }
    }

    public func applies(to procedure: Procedure) -> Bool {
        switch procedure {
        case .healthCheck, .healthList, .healthWatch: false
        case .maintenanceStatus, .clusterMemberList, .heartbeats: self == .joining || self == .replaying
        // What an operator needs in order to decide a dispute.
        case .maintenanceHashKV, .maintenanceHash, .maintenanceSnapshot, .maintenanceAlarm, .maintenanceMoveLeader, .authenticate,
            .clusterMemberAdd, .clusterMemberRemove, .clusterMemberPromote, .clusterMemberReplace, .activity:
            self != .disputed && self != .contradicted
        default: true
        }
    }
}

/// Tracks when a restarted member's state is no older than what it may have acknowledged before.
struct StartupProgress {
    private let storedCommit: LogIndex
    /// The last index in the log at the start.
    let lastIndex: LogIndex
    /// The last entry beyond the stored commit index that changes who may access what; 0 if there is none.
    private let lastAccessChange: LogIndex
    /// Without a leader by then, the member serves what needs no quorum.
    private let leaderDeadline: Instant
    /// The others may need two election timeouts to elect a leader, and three more confirm an etcd leader. A check follows within 2 s.
    private let longestComparison: Instant.Span
    private var comparisonDeadline: Instant?
    private(set) var hasReplayed = false

    init(_ state: PersistedState, electionTimeout: Instant.Span, now: Instant) {
        storedCommit = state.hardState.commit
        lastIndex = state.entries.last?.index ?? state.snapshotIndex
        let unconfirmed = state.entries.reversed().prefix { $0.index > state.hardState.commit }
        lastAccessChange = unconfirmed.first(where: Self.changesAccess)?.index ?? 0
        leaderDeadline = now + min(Instant.Span(nanoseconds: 2 * electionTimeout.nanoseconds), .seconds(2))
        longestComparison = Instant.Span(nanoseconds: 5 * electionTimeout.nanoseconds + Instant.Span.seconds(2).nanoseconds)
    }

    private static func changesAccess(_ entry: Entry) -> Bool {
        guard entry.kind == .normal, let kind = (try? InternalRaftRequest(decoding: entry.data))?.request?.kind else {
            return false
        }
        switch kind {
        case .authEnable, .authUserDelete, .authUserChangePassword, .authUserRevokeRole, .authRoleDelete,
            .authRoleGrantPermission, .authRoleRevokePermission:
            return true
        default: return false
        }
    }

    /// A lone voter has committed its whole log, whatever commit index it stored.
    mutating func applied(through index: LogIndex, isOnlyVoter: Bool) {
        if index >= (isOnlyVoter ? lastIndex : storedCommit) { hasReplayed = true }
    }

    /// - Parameter pending: why calls have to wait if a quorum is within reach.
    func hold(pending: ServiceHold?, applied: LogIndex, hasLeader: Bool, now: Instant) -> ServiceHold? {
        guard hasReplayed else { return .replaying }
        guard pending == .catchingUp || pending == .verifying else { return pending }
        return hasLeader || now < leaderDeadline || applied < lastAccessChange ? pending : nil
    }

    /// Whether the start may still wait for a comparison of histories. The first call begins that time.
    mutating func waitsForComparison(now: Instant) -> Bool {
        let deadline: Instant = comparisonDeadline ?? now + longestComparison
        comparisonDeadline = deadline
        return now < deadline
    }

    func nextWake(_ now: Instant) -> Instant? {
        var wake = Earliest()
        if now < leaderDeadline { wake.consider(leaderDeadline) }
        if let comparisonDeadline, now < comparisonDeadline { wake.consider(comparisonDeadline) }
        return wake.instant
    }
}
