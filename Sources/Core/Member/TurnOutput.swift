import Host
import MVCC
import MemberControl
import PageStore
import Raft
import Records
import StateMachine
import WAL

import struct EtcdAPI.AlarmMember
import enum EtcdAPI.EtcdError
import struct MVCC.KeyValueHash

/// What arrived since the last turn.
public struct Inbox: Sendable {
    public var requests: [ClientRequest] = []
    public var messages: [Message] = []
    /// Groups that the page file holds since.
    public var commits: [PageCommit] = []
    /// Snapshots whose databases took the page file's place since; after all commits to the file before.
    public var installations: [InstalledSnapshot] = []
    public var reports: [PeerReport] = []
    /// What became of a ``TurnOutput/segmentPreparation``; nil when it failed.
    public var segments: [PreparedSegment?] = []
    public init() {}
    public var isEmpty: Bool {
        requests.isEmpty && segments.isEmpty && messages.isEmpty && commits.isEmpty && installations.isEmpty && reports.isEmpty
    }
}

/// What the way to the other members has to tell.
public enum PeerReport: Sendable {
    /// A message to this member could not be delivered.
    case unreachable(MemberID)
    /// All streams with this member have closed, and it refuses connections.
    case down(MemberID)
    /// Forwarded proposals that never left this process.
    case unsent([Message])
    /// What became of the snapshot sent to a member.
    case snapshot(MemberID, succeeded: Bool)
    /// The answers to ``TurnOutput/versionQuestion``, of those members that answered.
    case versions(question: UInt64, [MemberID: PeerVersions])
    /// One member's response to one of the ``TurnOutput/digestQueries``.
    case digest(round: UInt64, from: MemberID, DigestResponse)
    /// What became of the ``TurnOutput/databaseRequest`` of this number.
    case database(UInt64, Result<ArrivedDatabase, RepairProblem>)
    /// The finished ``TurnOutput/scrub``.
    indirect case scrubbed(Scrub)
    /// Another member says that this one was removed from the cluster.
    case removed
    /// A process of this cluster that is not among the known members has sent a request, and named these peer URLs.
    indirect case stranger(MemberRecord)
    /// The result of one of ``TurnOutput/calls``, with the wall clock at its arrival.
    case response(to: MembershipCall, MemberAnswer, unixSeconds: UInt64)
}

/// A snapshot to send: the message for raft, and the database that goes with it.
public struct OutgoingSnapshot: Sendable {
    public let message: Message
    public let pages: ReadTransaction
}

/// What a turn asks of the member's owner. ``TurnExecutor`` says what each means.
public struct TurnOutput {
    public var published: Published?
    public var answers: [(ReplyAddress, MemberAnswer)] = []
    public var tokens: [TokenEvent] = []
    /// One at a time.
    public var commit: CommitGroup?
    public var segmentPreparation: SegmentPreparation?
    public var scrub: Scrub?
    public var installation: SnapshotInstallation?
    public var snapshots: [OutgoingSnapshot] = []
    public var calls: [MembershipCall] = []
    public var versionQuestion: UInt64?
    public var digestQueries: [DigestQuery] = []
    public var databaseRequest: DatabaseRequest?
    public var events: [MemberEvent] = []
    /// After ``Member/prepareToStop(now:)``: there is nothing left to do before a stop.
    public var isReadyToStop = false
    /// Entries made durable in this turn.
    public var syncedEntries = 0
    /// When to call the next turn if nothing arrives before.
    public var nextWake: Instant?

    public init() {}
}

/// What people and metrics may want to know.
public enum MemberEvent: Sendable {
    case leadership(LeadershipChange)
    /// The leader refuses connections, so this member does not wait for the election timeout.
    case leaderDown(MemberID)
    case membershipChanged([MemberChange])
    /// A client asked this leader for the promotion of a learner; nil stands for success.
    case promotionAnswered(EtcdError?)
    case promotionPending(Obstacle)
    /// The ``ReplacementRecord`` is to be removed.
    case replacementFinished
    /// ``MemberSettings/movedPeerURLs`` are committed.
    case moveFinished
    case restartPermitted(MemberID)
    case restartPending(Obstacle)
    case restartCanceled
    /// This member has announced its stop, and is to be restarted now.
    case restarting(interruptsService: Bool)
    /// This leader is handing over to a voter in a preferred zone.
    case movingLeadership(to: MemberID, zone: String)
    /// This leader is handing over because another member would do much better.
    case givingWay(to: MemberID, SlowLeaderDetector.Evidence)
    /// This leader has asked its successor to campaign. It is reported once in a term.
    case leadershipTransfer(to: MemberID, TransferReason)
    /// A leader's heartbeat left so much later than it should have.
    case heartbeatLate(to: MemberID, by: Instant.Span)
    /// Reads got no index from the leader for as long as a request may take.
    case readsTimedOut(after: Instant.Span)
    /// The leader changed while reads waited for its answer; they are asked again.
    case readQuestionFailed
    case clusterVersion(ClusterVersion?)
    /// Authentication was turned on or off.
    case authenticationSwitched(isOn: Bool)
    /// The member has published its attributes through the log.
    case ready
    case snapshotSaved(index: LogIndex)
    case damageFound(FileDamage)
    /// False if there was no space for a new WAL segment.
    case damagedFilesRewritten(Bool)
    case logCompacted(index: LogIndex)
    case compactingNearQuota(revision: Int64, newest: Int64, inUse: Int64)
    case compactionFinished(CompactionOutcome)
    /// This and the next are only for automatic defragmentations.
    case sealingBegan
    case sealingEnded(took: Instant.Span)
    case defragmentationBegan(size: Int64, inUse: Int64)
    case defragmentationEnded(size: Int64, freed: Int64, took: Instant.Span, lackedSpace: Bool)
    /// Writes were refused: see ``FileSizeLimit``.
    case fileAtSizeLimit(size: Int64, inUse: Int64)
    case alarmRaised(AlarmMember)
    case alarmLifted(AlarmMember)
    /// A write through the v2 API that members of etcd keep and this one does not.
    case v2WritePassedOver(path: String, index: LogIndex)
    case dataCompared(DataComparison)
    /// A round of comparing this member's data with the others' has a result.
    case dataVerification(DataVerification)
    case forkFound(Fork)
    /// The peer has gone, has been removed, or shares this member's history again.
    case forkEnded(Fork)
    /// See ``AbstentionRecord``.
    case abstentionBegan
    case abstentionEnded
    /// See ``ContradictionRecord``.
    case contradicted(index: LogIndex)
    case repairBegan
    /// Another member's data has taken the place of this one's, as of the same entry.
    case dataReplaced(index: LogIndex)
    case repairEnded(RepairEnd)
    case snapshotReceived(index: LogIndex)
    case snapshotInstalled(index: LogIndex)
    case snapshotSent(to: MemberID, index: LogIndex)
    /// A leader's thread or disk stood still for longer than an election timeout.
    case stalled(Instant.Span)
    /// A page-file commit has taken this long, so the leader transfers leadership.
    case hangingCommitHandover(to: MemberID, Instant.Span)
    /// This member was removed from the cluster and has nothing left to do.
    case removed
}

/// What a finished compaction left.
public struct CompactionOutcome: Equatable, Sendable {
    public var revision: Int64
    /// nil if the compaction did not read the whole file.
    public var hash: UInt32?
    public var took: Instant.Span
    /// Of the page file, in bytes.
    public var size: Int64
    public var sizeInUse: Int64
}
