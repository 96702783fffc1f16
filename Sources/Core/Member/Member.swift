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
/// ``turn(_:now:)`` is the table of contents. Each component owns its state and has a folder, whose `Member+….swift` connects it.
/// The large components are noncopyable, because the compiler would otherwise copy them for each call of a method.
public final class Member {
    public let settings: MemberSettings

    // MARK: consensus and storage

    var raft: RaftNode
    var log: WriteAheadLog
    /// When to try again after the preparation of a log segment has failed.
    var segmentPreparationDue = Instant(nanoseconds: 0)
    /// The `.snap` files.
    let snapshotFiles: SnapshotDirectory
    /// nil during a scrub, and if there are none.
    var scrubDue: Instant?
    let opening: StateMachineOpening
    /// Replaced when a leader's snapshot is installed.
    var machine: StateMachine
    /// The members that vote and learn, as of the last entry applied; raft may know of a newer snapshot already.
    public internal(set) var confState: ConfState
    var pageFile = PageFileCommits()
    var ownSnapshots: OwnSnapshots
    var followerSnapshots = FollowerSnapshots()
    var leaderSnapshot = LeaderSnapshot.none
    /// To be replaced by an owner whose other threads have background work too.
    public var backgroundBudget: BackgroundBudget = BackgroundBudget()
    var commitPacing: CommitPacing = CommitPacing()
    var compactor: Compactor
    var quotaCompaction: QuotaCompaction?
    var defragmenter: Defragmenter = Defragmenter()
    var autoDefragmentation: AutoDefragmentation
    var fileSizeLimit: FileSizeLimit

    // MARK: requests

    /// Every proposal that has no answer yet, whether raft has taken it or not.
    var waiting = WaitingRequests()
    /// Those of them that raft has not taken yet.
    var queued = QueuedProposals()
    var ownProposals: OwnProposals
    var reads: PendingReads
    var startup: StartupProgress

    // MARK: components

    var membership: MembershipCoordinator
    var leadership: Leadership
    var leases: LeaseDuties
    var integrity: MemberIntegrity
    var forks: ForkDetector
    /// Requests for this member's history that wait for a read index.
    var historyRequests: Set<ReplyAddress> = []
    var yield: Yield?
    /// See ``ContradictionRecord``.
    var isContradicted: Bool
    var abstention: AbstentionRecord?
    var hasReportedAbstention: Bool = false
    var deferredNoSpace: DeferredNoSpace = DeferredNoSpace()
    var noSpaceClearing: NoSpaceClearing = NoSpaceClearing()
    var progress: ProgressEvidence
    /// A probe has ended, and the next turn has to act on that.
    var hasNewEvidence: Bool = false
    var clocks = ClockComparison()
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
    var startPollingHeartbeats: () -> Void = {}
    /// Sees every entry right before it is applied, those applied before a restart too; for the simulator's checkers.
    package var onApplying: ((Entry) -> Void)?
    /// Called when this member begins to count its leases down as leader; for the simulator's checkers.
    package var onLeasesPromoted: (() -> Void)?
    /// Called when this leader extends its leases after a stall; for the simulator's checkers.
    package var onLeasesExtended: ((Instant.Span) -> Void)?

    public init(_ opened: consuming OpenedMember, now: Instant) throws(MemberFailure) {
        let settings = opened.settings
        let persisted = opened.persisted
        let lastIndex = persisted.entries.last?.index ?? persisted.snapshotIndex
        self.settings = settings
        machine = opened.machine
        machine.pageFileInUse = opened.pageFileInUse
        confState = persisted.confState
        ownSnapshots = OwnSnapshots(newest: persisted.snapshotIndex, clusterVersion: machine.membership.clusterVersion)
        reads = PendingReads(memberID: settings.memberID, salt: opened.salt)
        ownProposals = OwnProposals(settings, salt: opened.salt)
        membership = MembershipCoordinator(settings, hasJoined: opened.hasJoined, now: now)
        leadership = Leadership(settings, now: now)
        forks = ForkDetector(settings)
        isContradicted = opened.isContradicted
        abstention = opened.abstention
        progress = ProgressEvidence(startingAt: now)
        leases = LeaseDuties(settings, restoredCheckpoints: machine.takeStoredCheckpoints(lastIndex: lastIndex))
        compactor = Compactor(settings, now: now)
        quotaCompaction = QuotaCompaction(settings)
        autoDefragmentation = AutoDefragmentation(settings)
        fileSizeLimit = FileSizeLimit(quota: settings.quota)
        snapshotFiles = opened.snapshots
        scrubDue = settings.shortestScrubPause.map { now + $0 }
        opening = opened.opening
        startup = StartupProgress(persisted, electionTimeout: settings.electionTimeout, now: now)
        integrity = MemberIntegrity(settings, opened.opening.replacement, origin: opened.origin)
        let needsVerification =
            opened.origin != nil || (settings.corruption.verifiesAtStart && !opened.notices.contains(.created))
        turnStart = now
        do throws(RaftError) {
            raft = try RaftNode(configuration: settings.raftConfiguration, restoring: persisted, now: now)
        } catch {
            throw .raft(error)
        }
        if isContradicted { raft.commitWholeLog() }
        log = opened.log
        if needsVerification { perform(integrity.beginVerification()) }
    }

    // MARK: a turn

    /// One turn: takes everything that arrived, makes it durable, applies what is committed, and answers.
    public func turn(_ inbox: Inbox, now: Instant) throws(MemberFailure) -> TurnOutput {
        output = TurnOutput()
        let syncedBefore: Instant.Span = leadership.totalSyncTime
        take(inbox.segments, now: now)
        discountDelayBeforeTurn(now: now)
        reviewLastTurn(now: now)
        // Both release old states, which may hold millions of keys.
        if !inbox.commits.isEmpty || !inbox.installations.isEmpty { beginLongStep() }
        for commit in inbox.commits { try pageFileCommitted(commit, now: now) }
        for snapshot in inbox.installations {
            if snapshot.isRepair { try integrity.repairInstalled(snapshot) } else { try installed(snapshot, now: now) }
        }
        try replayBeforeMeeting(inbox, now: now)
        try step(inbox.messages, now: now)
        for report in inbox.reports { try take(report, now: now) }
        try checkHistories(now: now)
        // After the messages: what arrived during a stall may be the leader's word that spares an election.
        raft.wake(now)
        accept(inbox.requests, now: now)
        try carryOutEffects(now: now)
        answerRenewals(now: now)
        try doOwnWork(now: now)
        // What that proposed, or a leader that was found, is served within the same turn.
        adaptProposalWindow(now)
        proposeQueued(now: now)
        gatherEvidence(now: now)
        askForReadIndex(now)
        try carryOutEffects(now: now)
        try reviewAbstention()
        beginHistoryChecks(now: now)
        answerRenewals(now: now)
        answerTransfers(now: now)
        answerReads(now)
        reportLostProposals()
        failProposalsInDoubt(now: now)
        answerLateProposals(now: now)
        startup.applied(through: raft.applied, isOnlyVoter: isOnlyVoter)
        output.isReadyToStop = stopPreparation?.isDone ?? false && !ownSnapshots.isForced
        output.published = publish()
        machine.store.reclaim()
        discountTurn(syncedBefore: syncedBefore)
        output.nextWake = nextWake(now)
        return output
    }

    func step(_ messages: [Raft.Message], now: Instant) throws(MemberFailure) {
        for message in messages where isOfSameHistory(message, now: now) {
            leadership.received(message)
            do throws(RaftError) { try raft.step(message, now: now) } catch { try keepData(after: error) }
            if message.kind == .heartbeat { surveyLinks(for: message, now: now) }
        }
    }

    private func take(_ report: PeerReport, now: Instant) throws(MemberFailure) {
        switch report {
        case .unreachable(let member): peerIsUnreachable(member)
        case .down(let member): peerIsDown(member, now: now)
        case .unsent(let messages): requeue(messages, now: now)
        case .snapshot(let member, let succeeded): raft.reportSnapshot(member, succeeded: succeeded)
        case .versions(let question, let answers): heard(answers, to: question)
        case .digest(let round, let member, let response): take(response, from: member, round: round, now: now)
        case .database(let number, let result): integrity.fetched(number, result, now: now, &output)
        case .scrubbed(let scrub): try scrubEnded(scrub, now: now)
        case .removed: membership.noticeRemoval(now: now)
        case .stranger(let member): met(member, now: now)
        case .response(let call, let answer, _) where call.caller == .defragmentation: autoDefragmentation.handle(answer)
        case .response(let call, let answer, _) where call.caller == .deferredNoSpace: deferredNoSpace.handle(answer)
        case .response(let call, let answer, let seconds):
            if case .history(let check) = call.caller { return try takeHistory(answer, check: check, now: now) }
            if case .headroom(let voter) = call.caller { return noSpaceClearing.handle(answer, from: voter, now: now) }
            membership.handle(answer, to: call, unixSeconds: seconds, status, &raft, now: now, &output)
        }
    }

    /// What nobody asks for in this turn: whatever is due by the time, or by the state that the member is in.
    private func doOwnWork(now: Instant) throws(MemberFailure) {
        ownProposals.expire(now)
        sampleLinksIfDue(now)
        if stopPreparation == nil {
            continueVerification()
            publishAttributes()
            membership.reviewLockClaims(machine.membership, peers, now: now, &output)
            if raft.role == .leader { lead(now: now) } else { integrity.suspendChecks() }
            raiseDeferredNoSpace()
            clearNoSpaceIfDue(now)
            integrity.checkStaleAlarms(machine, isLeader: raft.role == .leader, now: now, &output)
            defragmentIfDue(now)
            scrubIfDue(now)
            try continueRepair()
        } else {
            continueStopPreparation(now: now)
        }
        try compact(now: now)
        mendStoredMembership(now: now)
        supplyFollowers()
        beginSnapshotIfDue()
        compactLogIfDue()
        commitPageFileIfDue(now)
        prepareSegmentIfDue(now)
        if membership.isTickDue(now) {
            reviewHistories(now: now)
            reviewHealth(now: now)
            giveUpDoubtfulProposals(now: now)
        }
        if membership.hasWork(now) { membership.advance(status, now: now, &output) }
    }

    /// What only a leader does: agree on a version, compare data, let leases end.
    private func lead(now: Instant) {
        handOverIfUnfitOrMisplaced(now: now)
        guard raft.role == .leader, raft.applied == raft.commit else { return }
        watchVersions(now)
        integrity.checkMembers(machine, now: now, &output)
        if !raft.awaitsReconfirmation { expireAndCheckpointLeases(now: now) }
    }
}
