import Host
import Raft
import Records

/// What one member is told at start; validated before.
public struct MemberSettings: Sendable {
    public var memberID: UInt64
    public var clusterID: UInt64
    public var name: String
    public var clientURLs: [String]
    public var heartbeatInterval: Instant.Span = .milliseconds(100)
    public var electionTimeout: Instant.Span = .milliseconds(1000)
    public var preVote = true
    public var advancesInitialElection = true
    /// Applied entries between raft snapshots.
    public var snapshotCount: UInt64 = 10_000
    /// Bytes of applied entries after which a raft snapshot is due however few they are. A start reads all entries since the newest one into
    /// memory, and their segments stay on the disk until the next.
    public var snapshotBytes = 256 << 20
    /// Entries kept in memory for followers that are behind. nil: as many as another member lacks, within the limit in bytes.
    public var catchUpEntries: UInt64?
    public var quota: Int64? = 2 << 30
    /// The etcd version to behave as; its major and minor are the highest cluster version to agree to.
    public var behavesAs = ClusterVersion(3, 6, 14)
    /// Behave as the cluster version that the directory holds, if it holds one: the way back to etcd stays open.
    public var followsDirectory = false
    /// The page file is committed after this long, or this many changes.
    public var commitInterval: Instant.Span = .milliseconds(100)
    public var commitChanges = 10_000
    public var autoCompaction: AutoCompaction.Mode = .off
    /// See ``QuotaCompaction``.
    public var compactsNearQuota: Bool = false
    /// See ``AutoDefragmentation``; nil turns it off.
    public var autoDefragmentationDelay: Instant.Span?
    public var smallestDefragmentedFile: Int64 = 128 << 20
    public var maximumSnapshotFiles = 5
    public var maximumSegments = 5
    /// Before and between the passes of a `Scrub`; nil turns them off.
    public var shortestScrubPause: Instant.Span?
    /// Lift this member's NOSPACE alarm once its file has stayed below 90 % of the quota for 30 s.
    public var liftsNoSpace = true
    public var corruption = CorruptionChecker.Settings()
    public var strictReconfiguration = true
    /// The cluster that is joined has this member as a learner; known before the log says so.
    public var joinsAsLearner = false
    public var learnerLimit = 1
    /// See ``Promotion``.
    public var autoPromote: Bool = false
    public var allowsTwoVoters: Bool = false
    /// As leader, this member carries out the ``SelfReplacement`` of others.
    public var replacesDamagedMembers: Bool = false
    public var replacement: ReplacementRecord?
    /// Unless empty, the member makes these its peer URLs in the membership.
    public var movedPeerURLs: [String] = []
    /// Empty if this member has none.
    public var zone: String = ""
    /// See ``LeadershipPolicy``.
    public var leaderZones: [String] = []
    /// Bytes of entries in one message to a follower (etcd's `maxSizePerMsg`).
    public var maximumAppendBytes = 1 << 20
    /// Bytes that the log may take in memory for followers that are behind, however large the database is.
    public var largestHeldLogBytes = 2 << 30
    /// See `StateMachine.Settings.inlineResponseBytes`.
    public var inlineResponseBytes = 32 << 10
    public var seed: UInt64
    /// Only the simulator sets one.
    package var seededBug: BugSwitch?
    /// The simulator turns it off for a member that stands for etcd or release 0.7.0.
    package var claimsLockKeys: Bool = true
    /// See `StateMachine.Settings.passwordHash`.
    public var passwordHash: (@Sendable ([UInt8]) -> [UInt8]?)?
    /// Nobody measures where there is none.
    public var meter: (any MemberMeter)?

    public init(memberID: UInt64, clusterID: UInt64, name: String, clientURLs: [String], seed: UInt64) {
        self.memberID = memberID
        self.clusterID = clusterID
        self.name = name
        self.clientURLs = clientURLs
        self.seed = seed
    }

    /// Whether this member is a learner, as far as it knows.
    func isLearner(in confState: ConfState) -> Bool {
        confState.learners.contains(memberID)
            || (joinsAsLearner && !confState.voters.contains(memberID))
    }

    var raftConfiguration: RaftConfiguration {
        var configuration = RaftConfiguration(id: memberID, seed: seed)
        configuration.heartbeatInterval = heartbeatInterval
        configuration.electionTimeout = electionTimeout
        configuration.maximumAppendBytes = maximumAppendBytes
        configuration.preVote = preVote
        configuration.advancesInitialElection = advancesInitialElection
        configuration.seededBug = seededBug
        return configuration
    }

    /// How long a stop waits for ``Member/prepareToStop(now:)``, in addition to ``Member/stopAllowance``.
    public static let stopPreparationLimit: Instant.Span = .seconds(5)

    /// How long a client waits for its request at most (etcd's `ReqTimeout`).
    public var requestTimeout: Instant.Span {
        Instant.Span(nanoseconds: Instant.Span.seconds(5).nanoseconds + 2 * electionTimeout.nanoseconds)
    }
}
