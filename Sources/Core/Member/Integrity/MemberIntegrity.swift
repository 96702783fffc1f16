import EtcdAPI
import Host
import Raft
import Records
import StateMachine

/// What other members and the client API need to know about the integrity of this member's data.
public struct DataIntegrity: Sendable {
    /// The most recent ones, oldest first.
    public internal(set) var checkpoints: [StateCheckpoint] = []
    var origin: PageFileOrigin?

    public init() {}

    /// The member whose page file this one received, until the copy has been verified.
    public var copiedFrom: MemberID? { origin.flatMap { $0.source == 0 ? nil : $0.source } }
}

/// Decides whether this member's data can be trusted, and repairs it on request.
///
/// The ``DataVerifier`` compares this member's data with the others', the ``CorruptionChecker`` lets a leader compare all members,
/// and a ``StoreRepair`` replaces the data. All of them collect hashes in ``DigestRound``s.
struct MemberIntegrity: ~Copyable {
    /// The state of the member at the time of a call.
    struct Context {
        let member: MemberID
        let machine: StateMachine
        let peers: PeerAccess
        let leader: MemberID
        let voterCount: Int
        let isOnlyVoter: Bool
        /// The member has published its attributes since it started.
        let isPublished: Bool
        let awaitsLeaderSnapshot: Bool
        let now: Instant

        var isLeader: Bool { leader == member }
        var others: [MemberRecord] { machine.membership.members.filter { $0.id != member } }

        /// Of each other member; 0 while there is none.
        fileprivate var connections: [MemberID: UInt64] {
            others.reduce(into: [:]) { $0[$1.id] = peers.currentConnection($1.id).map { $0 &+ 1 } ?? 0 }
        }
    }

    /// What the member has to do.
    enum Action {
        case propose(OwnRequest)
        /// A pending entry with the member's attributes may be covered by a snapshot, and then never be applied here.
        case forgetPublication
        case giveUpLeadership
        /// ``MemberIntegrity/hold`` may have changed.
        case updateHold
        case install(ArrivedDatabase)
        /// Replace the state machine, and call ``MemberIntegrity/dataReplaced()``.
        case adopt(StateMachine, sizeInUse: Int64)
    }

    /// A compaction or a change of users can remove damaged data before it is compared, after a reply was computed from it.
    private struct ReplyBasis: Equatable {
        private let compactRevision: Int64
        private let authRevision: UInt64

        init(_ machine: StateMachine) {
            compactRevision = machine.store.compactRevision
            authRevision = machine.authRevision
        }
    }

    private let member: MemberID
    private let settings: CorruptionChecker.Settings
    private let files: PageFileReplacement
    private let wasRepairedAutomatically: Bool
    private var verifier: DataVerifier
    private var checker: CorruptionChecker
    var staleAlarms: StaleCorruptAlarms = StaleCorruptAlarms()
    private var repair: StoreRepair? { didSet { if repair?.hasEnded == true { repair = nil } } }
    private var state: DataIntegrity = DataIntegrity()
    /// Replies that were computed from unverified data.
    private var withheldReplies: [(applied: Applied, basis: ReplyBasis)] = []
    /// The repaired data is verified, and a CORRUPT alarm against this member may still be raised.
    private var liftsOwnAlarm: Bool = false
    private var lastNumber: UInt64 = 0

    init(_ settings: MemberSettings, _ files: PageFileReplacement, origin: PageFileOrigin?) {
        member = settings.memberID
        self.settings = settings.corruption
        self.files = files
        wasRepairedAutomatically = origin?.isAutomatic ?? false
        verifier = DataVerifier(member: settings.memberID)
        checker = CorruptionChecker(member: settings.memberID, settings.corruption)
        state.origin = origin
    }

    var published: DataIntegrity { state }
    var differences: [DataDifference] { checker.differences }
    /// Why results that depend on this member's data are kept from clients; nil if they are not.
    var hold: ServiceHold? { verifier.hold }
    var isVerifying: Bool { liftsOwnAlarm || !verifier.isIdle }
    var isRepairing: Bool { repair != nil }
    /// See ``StoreRepair/holdsLog``.
    var holdsLog: Bool { repair?.holdsLog ?? false }
    /// See ``StoreRepair/hasPageFile``.
    var hasPageFile: Bool { repair?.hasPageFile ?? false }

    /// - Parameter nextTransfer: when leadership may next be given away.
    func nextWake(applied: LogIndex, awaitsLeaderSnapshot: Bool, nextTransfer: Instant, now: Instant) -> Instant? {
        var wake: Earliest = Earliest()
        wake.consider(checker.nextWake)
        wake.consider(staleAlarms.nextWake)
        wake.consider(repair?.nextWake(applied: applied, nextTransfer: nextTransfer, now: now))
        if !awaitsLeaderSnapshot, !hasPageFile { wake.consider(verifier.nextWake) }
        return wake.instant
    }

    /// Rounds and fetches share one sequence, so that a late response matches no other request.
    private mutating func nextNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }

    /// Passes a response to whichever comparison has this round.
    mutating func record(
        _ response: DigestResponse, from other: MemberID, round: UInt64, _ context: Context, _ output: inout TurnOutput
    ) -> [Action] {
        repair?.record(response, from: other, round: round, context, &output)
        let cleared: [MemberID] = staleAlarms.record(response, from: other, round: round, now: context.now)
        guard cleared.isEmpty else { return cleared.map { .propose(.liftCorrupt($0)) } }
        if context.isLeader, let comparison = checker.record(response, from: other, round: round, now: context.now) {
            output.events.append(.dataCompared(comparison))
            guard case .different(let found) = comparison else { return [] }
            return found.filter { $0.verdict == .alarm && !context.machine.alarms.isRaised(.corrupt, against: $0.member) }
                .map { .propose(.raiseCorrupt($0.member)) }
        }
        guard !context.awaitsLeaderSnapshot, !hasPageFile,
            let result = verifier.record(
                response, from: other, round: round, repairs: settings.repairsAutomatically, isOnlyVoter: context.isOnlyVoter,
                now: context.now)
        else { return [] }
        output.events.append(.dataVerification(result))
        if result.verdict == .verified { verified() }
        return hold == .disputed && context.isLeader ? [.giveUpLeadership, .updateHold] : [.updateHold]
    }

    // MARK: verification

    /// The state machine holds data that has not been compared with the other members' yet.
    mutating func beginVerification() -> [Action] {
        withheldReplies = []
        state.checkpoints = []
        verifier.begin(isBinding: settings.verifiesAtStart)
        return [.forgetPublication, .updateHold]
    }

    mutating func takeCheckpoint(of machine: StateMachine) {
        if state.checkpoints.count == StateCheckpoint.retained { state.checkpoints.removeFirst() }
        state.checkpoints.append(StateCheckpoint(of: machine))
    }

    /// This member's own attributes entry was applied, so every member has or will have a checkpoint at its index.
    mutating func compareAtLastCheckpoint(_ context: Context) {
        guard let checkpoint = state.checkpoints.last else { return }
        verifier.compare(at: checkpoint, number: nextNumber(), connections: context.connections, now: context.now)
    }

    /// A CORRUPT alarm against this member may concern damage that it can repair, or data that it has replaced already.
    mutating func alarmRaised(_ machine: StateMachine) {
        if settings.repairsAutomatically, machine.alarms.isRaised(.corrupt, against: member) { verifier.compareAgain() }
    }

    mutating func continueVerification(_ context: Context, _ output: inout TurnOutput) -> [Action] {
        liftsOwnAlarm = liftsOwnAlarm && context.machine.alarms.isRaised(.corrupt, against: member)
        let lifting: [Action] = liftsOwnAlarm ? [.propose(.liftCorrupt(member))] : []
        guard !verifier.isIdle, !context.awaitsLeaderSnapshot, !hasPageFile else { return lifting }
        if context.isPublished, context.machine.membership.members.count == 1 {
            verifier.finish()
            output.events.append(
                .dataVerification(DataVerification(verdict: .verified, outcome: .none, responses: [:], differing: [])))
            verified()
            return lifting + [.updateHold]
        }
        if let query = verifier.advance(now: context.now, connections: { context.connections }) {
            output.digestQueries.append(query)
        }
        return verifier.needsCheckpoint && context.isPublished && context.leader != 0 ? lifting + [.propose(.publish)] : lifting
    }

    private mutating func verified() {
        liftsOwnAlarm = wasRepairedAutomatically
        guard state.origin != nil else { return }
        state.origin = nil
        // A record that remains costs one more verification after the next start.
        try? files.disk.remove(files.directory.originPath)
        try? files.disk.syncDirectory(files.directory.memberPath)
    }

    /// During a hold, keeps a reply that depends on the data. The request can still time out meanwhile.
    mutating func withholds(_ applied: Applied, _ machine: StateMachine) -> Bool {
        guard case .request(let kind)? = applied.request, kind.concern != .membership, kind.concern != .alarms,
            kind != .authenticate
        else { return false }
        withheldReplies.append((applied, ReplyBasis(machine)))
        return true
    }

    /// To be called once there is no hold. `isVerified`: the comparison covered the data that the reply came from.
    mutating func releaseReplies(_ machine: StateMachine) -> [(applied: Applied, isVerified: Bool)] {
        exchange(&withheldReplies, with: []).map { ($0.applied, $0.basis == ReplyBasis(machine)) }
    }

    // MARK: the leader's checks

    /// To be called in every turn of a leader that has applied all committed entries.
    mutating func checkMembers(_ machine: StateMachine, now: Instant, _ output: inout TurnOutput) {
        let query: DigestQuery? = checker.query(
            number: nextNumber(), members: machine.membership.members.map(\.id), revision: machine.store.currentRevision,
            storedHashes: machine.store.storedHashes, copiedFrom: state.copiedFrom, now: now)
        if let query { output.digestQueries.append(query) }
    }

    mutating func checkStaleAlarms(_ machine: StateMachine, isLeader: Bool, now: Instant, _ output: inout TurnOutput) {
        let number: UInt64 = nextNumber()
        if let query = staleAlarms.advance(machine, isLeader: isLeader, number: number, now: now) {
            output.digestQueries.append(query)
        }
    }

    mutating func suspendChecks() { checker.suspend() }
    mutating func sentSnapshot(to follower: MemberID) { checker.sentPageFile(to: follower) }

    // MARK: replacement of the page file

    /// To be called before a leader's snapshot becomes durable. It supersedes a repair.
    mutating func receivingSnapshot(from leader: MemberID, _ output: inout TurnOutput) throws(MemberFailure) {
        try recordOrigin(source: leader)
        if let path = output.installation?.repairedFrom { files.discard(path) }
        repair?.end(.failed("the leader sent a snapshot in the meantime"), &output)
    }

    private mutating func recordOrigin(source: MemberID) throws(MemberFailure) {
        var origin: PageFileOrigin = state.origin ?? PageFileOrigin()
        origin.source = source
        do throws(DiskError) { try origin.write(files.disk, files.directory) } catch { throw .disk(error) }
        state.origin = origin
    }

    mutating func beginRepair(
        from name: String?, token: String, _ reply: ReplyAddress, _ context: Context, _ output: inout TurnOutput
    ) {
        do throws(RepairProblem) {
            guard repair == nil else { throw RepairProblem(reason: "a repair of this member is already in progress") }
            repair = try StoreRepair(from: name, token: token, reply, files, context)
            output.events.append(.repairBegan)
        } catch {
            output.answers.append((reply, .repairEnded(.failed(error.reason))))
        }
    }

    mutating func continueRepair(
        _ raft: RaftNode, _ snapshots: OwnSnapshots, _ context: Context, _ output: inout TurnOutput
    ) throws(MemberFailure) -> [Action] {
        let number: UInt64 = nextNumber()
        return try repair?.advance(number: number, raft, snapshots, context, &output) ?? []
    }

    mutating func fetched(
        _ number: UInt64, _ result: Result<ArrivedDatabase, RepairProblem>, now: Instant, _ output: inout TurnOutput
    ) {
        let isAwaited: Bool = repair?.fetched(number, result, now: now, &output) ?? false
        if !isAwaited, case .success(let database) = result { files.discard(database.path) }
    }

    mutating func repairInstalled(_ snapshot: InstalledSnapshot) throws(MemberFailure) {
        // The operator chose the source, or a majority did: the copy has a vote of its own.
        if repair?.installed(snapshot) == true, state.copiedFrom != nil { try recordOrigin(source: 0) }
    }

    /// The repaired state machine has taken over.
    mutating func dataReplaced() -> [Action] {
        state.checkpoints = []
        return verifier.isIdle ? [] : beginVerification()
    }
}
