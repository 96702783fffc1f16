import Host
import MVCC
import Raft
import StateMachine
import WAL

/// One whole member: consensus, log and state machine. It is confined to its owner's thread. The owner feeds it requests, messages and
/// the time, and carries out what a turn hands back (``TurnExecutor``).
///
/// The log is written and synced inside a turn, because handing it to another thread costs more than it saves. The page file is
/// committed elsewhere, a ``CommitGroup`` at a time.
///
/// ``turn(_:now:)`` is the place to begin to read. Each of the values below keeps one promise, which is written where it is declared.
public final class Member {
    public let settings: MemberSettings

    // MARK: consensus and storage

    var raft: RaftNode
    var log: WriteAheadLog
    /// When to try again after the preparation of a log segment has failed.
    var segmentPreparationDue = Instant(nanoseconds: 0)
    /// The `.snap` files.
    let snapshotFiles: SnapshotDirectory
    let files: StateMachineOpening
    /// Replaced when a leader's snapshot is installed.
    var machine: StateMachine
    /// The members that vote and learn, as of the last entry applied; raft may know of a newer snapshot already.
    public internal(set) var confState: ConfState
    /// The last index in the log at the start. Entries up to it may set a cluster version that is refused in newer entries, as in directories
    /// of etcd 3.4.
    let lastIndexAtStart: LogIndex
    var pageFile = PageFileCommits()
    var ownSnapshots: OwnSnapshots
    var followerSnapshots = FollowerSnapshots()
    var leaderSnapshot = LeaderSnapshot.none
    var appendPacing: AppendPacing = AppendPacing()

    // MARK: clients' requests

    /// Every proposal that has no answer yet, whether raft has taken it or not.
    var waiting = WaitingRequests()
    /// Those of them that raft has not taken yet.
    var queued = QueuedProposals()
    var reads: PendingReads
    /// Lease renewals not answered yet.
    var renewals: [(id: Int64, reply: ReplyAddress)] = []
    var compaction = CompactionProgress()
    var compactionPacing: CompactionPacing = CompactionPacing()
    var startup: StartupProgress

    // MARK: verification of this member's data

    var verifier: DataVerifier
    var integrity = DataIntegrity()
    /// Replies that were computed from unverified data.
    var withheldReplies: [(applied: Applied, basis: ReplyBasis)] = []
    /// An automatic repair preceded this start.
    let wasRepairedAutomatically: Bool
    /// The repaired data is verified, and a CORRUPT alarm against this member may still be raised.
    var liftsOwnAlarm = false

    // MARK: what the member does by itself

    var requestIDs: RequestIDs
    var ownProposals = OwnProposals()
    var publication: Publication
    var transfers: LeadershipTransfers
    var leaderChanges = LeaderChanges()
    var permits: RestartPermits
    /// Requests for permits that wait among ``reads``, with the term in which they arrived.
    var permitRequests: [ReplyAddress: (member: MemberID, term: Term)] = [:]
    /// The last known zone of each member.
    var zones: [MemberID: String]
    var placement: LeaderPlacement
    var slowLeader: SlowLeaderDetector = SlowLeaderDetector()
    var diskReports: SlowDiskReports = SlowDiskReports()
    var leaderSync: LeaderSync?
    var implementations: PeerImplementations
    /// Remaining lease times that were saved at the last stop. They are written to the log again as checkpoints.
    var restoredCheckpoints: [LeaseCheckpoints.Item]
    var heartbeats: LateHeartbeatDetector
    var corruption: CorruptionChecker
    /// nil unless an operator has asked for one.
    var repair: StoreRepair?
    /// How many ``DataSurvey``s there were.
    var surveys: UInt64 = 0
    var autoCompaction: AutoCompaction
    var quotaHeadroom = QuotaHeadroom()
    var removal = Removal.none
    var isDraining: Bool = false
    /// nil until the owner asks for it.
    var stopPreparation: StopPreparation?

    // MARK: the present turn, and its owner

    var turnStart: Instant
    var output = TurnOutput()
    /// The way to the other members, as far as a turn needs it before it ends.
    public var peers = PeerAccess()
    /// Takes the state and the answers that are ready before a WAL sync, so that they do not wait for it. Without it they leave with
    /// the turn's output.
    public var onEarlyOutput: ((TurnOutput) -> Void)?
    /// Without it, a slow WAL goes unnoticed and appends are not paced.
    public var syncTiming: SyncTiming?
    /// Sees every entry right before it is applied, those applied before a restart too; for the simulator's checkers.
    package var onApplying: ((Entry) -> Void)?
    /// Called when this member begins to count its leases down as leader; for the simulator's checkers.
    package var onLeasesPromoted: (() -> Void)?

    public init(_ opened: consuming OpenedMember, now: Instant) throws(MemberFailure) {
        let settings = opened.settings
        let persisted = opened.persisted
        let lastIndex = persisted.entries.last?.index ?? persisted.snapshotIndex
        self.settings = settings
        snapshotFiles = opened.snapshots
        machine = opened.machine
        machine.pageFileInUse = opened.pageFileInUse
        confState = persisted.confState
        lastIndexAtStart = lastIndex
        ownSnapshots = OwnSnapshots(newest: persisted.snapshotIndex, clusterVersion: machine.membership.clusterVersion)
        reads = PendingReads(memberID: settings.memberID, salt: opened.salt)
        requestIDs = RequestIDs(memberID: settings.memberID, salt: opened.salt)
        publication = Publication(hasJoined: opened.hasJoined)
        transfers = LeadershipTransfers(now: now)
        permits = RestartPermits(electionTimeout: settings.electionTimeout)
        zones = [settings.memberID: settings.zone]
        placement = LeaderPlacement(preferred: settings.leaderZones)
        implementations = PeerImplementations(now: now)
        restoredCheckpoints = machine.takeStoredCheckpoints(lastIndex: lastIndex)
        heartbeats = LateHeartbeatDetector(heartbeatInterval: settings.heartbeatInterval)
        corruption = CorruptionChecker(settings.corruption)
        autoCompaction = AutoCompaction(settings.autoCompaction, now: now)
        files = opened.opening
        startup = StartupProgress(persisted, electionTimeout: settings.electionTimeout, now: now)
        verifier = DataVerifier(member: settings.memberID)
        integrity.origin = opened.origin
        wasRepairedAutomatically = opened.origin?.isAutomatic ?? false
        let needsVerification =
            opened.origin != nil || (settings.corruption.verifiesAtStart && !opened.notices.contains(.created))
        turnStart = now
        do throws(RaftError) {
            raft = try RaftNode(configuration: settings.raftConfiguration, restoring: persisted, now: now)
        } catch {
            throw .raft(error)
        }
        log = opened.log
        if needsVerification { beginVerification() }
    }

    // MARK: a turn

    /// One turn: takes everything that arrived, makes it durable, applies what is committed, and answers.
    public func turn(_ inbox: Inbox, now: Instant) throws(MemberFailure) -> TurnOutput {
        output = TurnOutput()
        take(inbox.segments, now: now)
        stepDownAfterStall(now: now)
        transferLeadershipIfDiskIsSlow(now: now)
        for commit in inbox.commits { try pageFileCommitted(commit, now: now) }
        for snapshot in inbox.installations {
            if snapshot.isRepair { try repairInstalled(snapshot) } else { try installed(snapshot, now: now) }
        }
        try step(inbox.messages, now: now)
        for report in inbox.reports { take(report, now: now) }
        // After the messages: what arrived during a stall may be the leader's word that spares an election.
        raft.wake(now)
        accept(inbox.requests, now: now)
        try carryOutEffects(now: now)
        answerRenewals(now: now)
        try doOwnWork(now: now)
        // What that proposed, or a leader that was found, is served within the same turn.
        adaptProposalWindow(now)
        proposeQueued(now: now)
        askForReadIndex(now)
        try carryOutEffects(now: now)
        answerRenewals(now: now)
        answerTransfers(now: now)
        answerReads(now)
        failProposalsInDoubt(now: now)
        answerLateProposals(now: now)
        startup.applied(through: raft.applied, isOnlyVoter: isOnlyVoter)
        output.isReadyToStop = stopPreparation?.isDone ?? false && !ownSnapshots.isForced
        output.published = publish()
        output.nextWake = nextWake(now)
        machine.store.reclaim()
        return output
    }

    func step(_ messages: [Raft.Message], now: Instant) throws(MemberFailure) {
        for message in messages {
            diskReports.record(message)
            do throws(RaftError) { try raft.step(message, now: now) } catch { throw .raft(error) }
        }
    }

    private func take(_ report: PeerReport, now: Instant) {
        switch report {
        case .unreachable(let member): raft.reportUnreachable(member)
        case .down(let member): peerIsDown(member, now: now)
        case .unsent(let messages): requeue(messages, now: now)
        case .snapshot(let member, let succeeded): raft.reportSnapshot(member, succeeded: succeeded)
        case .versions(let question, let answers): heard(answers, to: question, now: now)
        case .hashes(let answers) where DataSurvey.owns(answers.round): heardSurvey(answers, now: now)
        case .hashes(let answers): heard(answers)
        case .digest(let round, let member, let response): record(response, from: member, round: round, now: now)
        case .database(let number, let result): databaseArrived(number, result, now: now)
        case .removed: removal.noticed(now)
        }
    }

    /// What nobody asks for in this turn: whatever is due by the time, or by the state that the member is in.
    private func doOwnWork(now: Instant) throws(MemberFailure) {
        ownProposals.expire(now)
        if stopPreparation == nil {
            continueVerification(now: now)
            publishAttributes()
            if raft.role == .leader { lead(now: now) } else { corruption.rest() }
            liftNoSpaceIfDue(now)
            try continueRepair(now: now)
        } else {
            continueStopPreparation(now: now)
        }
        autoCompactIfDue(now)
        if machine.store.hasCompactionStep { try compactSome() }
        mendStoredMembership(now: now)
        supplyFollowers()
        beginSnapshotIfDue()
        compactLogIfDue()
        commitPageFileIfDue(now)
        prepareSegmentIfDue(now)
        reportRemoval(now)
    }

    /// What only a leader does: agree on a version, compare data, let leases end.
    private func lead(now: Instant) {
        leaveLeadershipIfPageFileHangs(now: now)
        guard raft.applied == raft.commit else { return }
        moveLeadershipToPreferredZone(now: now)
        watchVersions(now)
        compareData(now: now)
        leaveLeadershipIfCorrupt(now: now)
        revokeExpiredLeases(now: now)
        writeDueCheckpoints(now: now)
    }
}
