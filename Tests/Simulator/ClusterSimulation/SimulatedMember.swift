import EtcdAPI
import Host
import MVCC
import Member
import Raft
import Records
import Simulation
import StateMachine
import Watch

/// One member of a simulated cluster: its disk and its clock, which outlive its process, and the process while it runs.
public final class SimulatedMember {
    var hashes = SharedHashes<KeyValueHashing.Hashes>()
    public let id: MemberID
    public internal(set) var disk = FaultyDisk(sparesReads: true)
    public internal(set) var clock: MemberClock
    /// What befalls it once it has granted a vote; told the candidate.
    var crashAfterVote: ((SimulatedMember, MemberID) throws -> Void)?
    /// What its present turn is about, for seeded bugs.
    let turnKind = TurnKind()
    /// Starts so far: what was scheduled for an earlier life is void.
    public internal(set) var life = 0
    /// Founders know the first members; who joins knows nobody.
    var initialMembers: [MemberRecord]
    /// Set once it has lost its disk: the members that its first start learns of.
    var formerPeers: [MemberRecord]?
    var process: MemberProcess?
    /// Since the first start.
    public internal(set) var events: [MemberEvent] = []
    /// Of the last start.
    public internal(set) var notices: [OpenedMember.Notice] = []
    /// Why the last process ended, when nobody stopped it.
    public internal(set) var failure: String?
    /// Set while a disk fault stands for a power failure: what the disk then keeps.
    var crashOnDiskFault: UnsyncedWrites?
    /// Its files were damaged on purpose, so that it may refuse to start.
    public var isExpectedToFail = false
    /// Its page file was damaged on purpose, and has been neither replaced nor found harmless since.
    var hasDamagedPageFile = false
    /// At any time so far: its digests may still be on their way.
    var wasDamaged = false
    /// The present process has found its data equal to a majority's.
    var isVerified = false
    /// Its log is damaged, and nobody starts it again.
    var isAwaitingReplacement = false
    /// Under way while it is down.
    var recovery: SimulatedStartup?
    /// After every failure, it does what a daemon under its systemd unit would.
    var hasUnit = false
    /// For its successor, where the IDs are not consecutive.
    var drawID: (() -> MemberID)?
    /// The cluster record of a member from `init`.
    var recorded: SelfReplacement.Recorded?
    /// It was removed from the cluster, knows it, and has stopped.
    public internal(set) var isGone = false
    /// It has lost power: its connections stay open at the other end, and new ones time out instead of being refused.
    var isSilent = false
    /// Effects it may still have before the power fails; nil for as many as it wants.
    var effectsLeft: Int?
    var crashAfterEffects = UnsyncedWrites.kept
    /// It does not run before this time: stopped by a signal or a hypervisor.
    package var pausedUntil = Instant(nanoseconds: 0)
    /// Each turn's sync takes this much longer, and a turn that has to read from the disk.
    package var diskDelay = Instant.Span(nanoseconds: 0)
    /// Each turn that applies an entry takes this much longer, and has the processor for this share of that time.
    package var applyDelay = Instant.Span(nanoseconds: 0)
    package var applyCPUPercent: Int64 = 2
    /// What a job of the page file takes on top, as where that is on a slower disk than the log.
    package var pageDelay = Instant.Span(nanoseconds: 0)
    /// For settings of this member alone; they take effect at its next start.
    public var adjustSettings: (inout MemberSettings) -> Void = { _ in }
    /// What its clients have sent and received, for the leader's load check.
    var clientBytes: UInt64 = 0
    /// For each of its starts, by ``life``.
    public var rules: (Int) -> PeerRules = { _ in .current }
    /// Its next start would accept its configuration.
    public var hasValidConfiguration: Bool = true
    /// In a requested restart: from the transfer of leadership until its clients have gone, and from its exit until its next start.
    public var shutdownTime: Instant.Span = .seconds(0)
    public var startupTime: Instant.Span = .seconds(0)

    init(_ id: MemberID, initialMembers: [MemberRecord], clock: MemberClock) {
        self.id = id
        self.initialMembers = initialMembers
        self.clock = clock
    }

    /// Of its present or last process.
    var claimsLockKeys: Bool { rules(life) == .current }
    public var isRunning: Bool { process != nil }
    /// What its clients see; nil while it is down.
    public var published: Published? { process?.published }
}

/// One life of a member: what its process holds in memory.
final class MemberProcess {
    let member: Member
    var committer: PageCommitter
    let transport: SimulatedTransport
    var published: Published
    /// Shown before that.
    var publishedBefore: Published
    /// The newest entry that ``published`` shows.
    var publishedIndex: LogIndex = 0
    var indexBeforeTurn: LogIndex = 0
    /// What the present turn handed out before a sync, with the store's index then, and whether an earlier sync preceded it.
    var earlyOutputs: [(output: TurnOutput, index: LogIndex, followsSync: Bool)] = []
    let hub: WatchHub
    var inbox = Inbox()
    var acknowledgements: AcknowledgementTimes = AcknowledgementTimes()
    var requestIDs: RequestIDs
    /// On its own clock.
    var nextWake: Instant?
    /// When its next turn is scheduled, in true time.
    var turnAt: Instant?
    var busyUntil: Instant
    /// What the last turn asked for is still to be done: no turn begins before, though it may be due at the same moment.
    var owesOutput = false
    var injectedFailuresAtStart: Int
    /// A simulated token ends when the log says so, and not for want of use.
    var tokens = SimpleTokens(lifetime: .seconds(86_400))
    /// Tokens of entries up to here may not be known.
    var tokensSince: LogIndex
    let opening: StateMachineOpening
    /// While it prepares to stop: when it stops even if it is not ready.
    var stopDeadline: Instant?
    /// What the page thread has to do, oldest first; the first is under way.
    var pageJobs: [PageJob] = []
    /// True time at which the turn under way has finished its syncs; what it sends before needs none.
    var syncEnd = Instant(nanoseconds: 0)
    var operationsBeforeTurn = 0
    /// How long the turn under way applies entries, after its syncs.
    var applyTime = Instant.Span(nanoseconds: 0)
    /// The last long apply, and the processor time of all before it.
    var computation: (start: Instant, end: Instant, percent: Int64, usedBefore: Instant)?
    let heartbeats: BusyHeartbeats
    /// Turns that nothing asked for but the member itself, since when they are counted.
    var idleTurns = (count: 0, since: Instant(nanoseconds: 0))

    enum PageJob {
        case commit(CommitGroup)
        case install(SnapshotInstallation)
    }

    init(
        _ member: Member, _ opening: StateMachineOpening, committer: PageCommitter, transport: SimulatedTransport,
        first: Published, now: Instant, requestIDs: RequestIDs, failures: Int
    ) {
        self.member = member
        heartbeats = BusyHeartbeats(heartbeatInterval: member.settings.heartbeatInterval)
        self.opening = opening
        self.committer = committer
        self.transport = transport
        published = first
        publishedBefore = first
        hub = WatchHub(view: first.view, header: first.status.header)
        hub.rest()
        busyUntil = now
        tokensSince = member.storeIndex
        self.requestIDs = requestIDs
        injectedFailuresAtStart = failures
    }
}
