import EtcdAPI
import Host
import MVCC
import MemberControl
import Raft
import Records
import StateMachine

/// What event loops know of the member without asking it. Immutable; a new one is published before a turn's answers leave.
public final class Published: Sendable {
    public let view: ReadView
    public let status: MemberStatus
    /// Somebody has to say who it is: looked at for each request, so that nothing else of the status has to be.
    public let hasUsers: Bool
    /// Also read for each request. Calling a method of ``status`` would copy it, with a dozen reference counts that all threads share.
    public let isKnownCorrupt: Bool
    public let hasCorruptAlarm: Bool
    public let hasNoSpaceAlarm: Bool

    public init(view: ReadView, status: MemberStatus) {
        self.view = view
        hasUsers = status.isAuthenticationEnabled
        (isKnownCorrupt, hasCorruptAlarm, hasNoSpaceAlarm) = (
            status.isKnownCorrupt, status.isRaised(.corrupt), status.isRaised(.nospace)
        )
        self.status = status
    }

    /// Whether event loops with watchers have to be woken. An idle leader publishes a state with each heartbeat.
    public func concernsWatchers(after old: Published) -> Bool {
        !view.showsSameState(as: old.view) || status.term != old.status.term || status.leader != old.status.leader
            || hasUsers != old.hasUsers || status.authentication.revision != old.status.authentication.revision
    }
}

public struct MemberStatus: Sendable {
    public var clusterID: UInt64
    public var memberID: UInt64
    public var role: Role
    public var leader: MemberID
    public var term: Term
    public var commitIndex: LogIndex
    public var appliedIndex: LogIndex
    public var isLearner: Bool
    /// No other member votes: whatever this one decides is decided.
    public var isOnlyVoter: Bool
    public var membership: MembershipRecord
    public var alarms: [AlarmMember]
    public var pageFileSize: Int64
    public var pageFileSizeInUse: Int64
    public var quota: Int64?
    public var leaseCount: Int
    public var keyCount: Int
    /// Users and roles, and whether anybody has to say who it is.
    public var authentication: AuthenticationTable
    /// It has told the cluster its name and URLs, which takes a quorum: etcd's sign that it serves.
    public var isReady: Bool = false
    /// It has done so in this life or an earlier one, and so holds what the cluster held at that time. Before, there is nothing to
    /// answer clients from, and etcd does not serve them either.
    public var hasJoined: Bool = false
    public var isCompacting: Bool
    /// Hashes of finished compactions, which HashKV answers at their revision.
    public var storedHashes: [KeyValueHash]
    /// Members found to hold other data than the others, by the newest comparison of a leader.
    public var differences: [DataDifference] = []
    /// Peers with this cluster's ID that continue another log.
    public var forks: [Fork] = []
    /// Why this member does not vote, and what ends that; nil if it votes.
    public var abstention: String?
    public var counts: AppliedCounts
    /// See ``hold``.
    var startupHold: ServiceHold?
    public var integrity = DataIntegrity()
    /// Proposals on their way through the log.
    public var pendingProposals = 0
    /// It stops, and its directory may go to etcd: it names itself Quorate no longer.
    public var isLeaving = false
    /// It is being removed, or has been. It would never learn the outcome of new calls, so it refuses them.
    public var isDraining: Bool = false
    public var oldPageDemand: OldPageDemand = .none
    /// A write was refused at the file's size limit, and readers still hold the free pages. No alarm shows this.
    public var isAtSizeLimit: Bool = false
    /// See ``LockClaims/era``.
    public var claimEra: UInt64?
    /// The last known zone of each member.
    public var zones: [MemberID: String] = [:]
    /// See ``health(connectedSince:now:)``.
    var healthReport: HealthReport?
    var progress = ProgressEvidence()
    public var clocks = ClockComparison()
    /// Of the page file's commit that is under way.
    var pageCommitBegan: Instant?
    /// What this member's promotion and restart are waiting for; nil while none is pending.
    public var pendingPromotion: Obstacle?
    public var pendingRestart: Obstacle?
    /// The end of the log.
    public var lastIndex: LogIndex = 0
    public var lastTerm: Term = 0

    /// Why client calls have to wait; nil while they are served.
    public var hold: ServiceHold? { hasJoined ? startupHold : .joining }
    public var hasLeader: Bool { leader != 0 }
    public var isAuthenticationEnabled: Bool { authentication.isEnabled }
    /// Reads of the published view are linearizable at once, as nobody else shows anything: a learner hears of what is committed before
    /// this member has applied and published it.
    public var readsAreLinearizable: Bool { isOnlyVoter && membership.members.count <= 1 && role == .leader && isReady }
    /// What `HashKV` returns at this revision without reading the data, even after a later compaction.
    public func storedHash(at revision: Int64) -> KeyValueHash? {
        storedHashes.first { revision != 0 && $0.revision == revision }
    }
    public func isRaised(_ alarm: AlarmType) -> Bool { alarms.contains { $0.alarm == alarm } }
    /// This member's own data is known to be wrong, and must not be served.
    public var isKnownCorrupt: Bool { alarms.contains { $0.alarm == .corrupt && $0.memberID == memberID } }
    /// Set while the member knows that it went back in time, but no quorum has confirmed the other side.
    public var whyItIsOutdated: String? { forks.first { $0.kind == .behind }?.text }
    public var header: ResponseHeader {
        ResponseHeader(clusterId: clusterID, memberId: memberID, revision: 0, raftTerm: term)
    }
}
