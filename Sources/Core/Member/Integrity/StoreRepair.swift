import Host
import Raft
import Records
import StateMachine

/// A page file to be fetched from another member, and answered by ``PeerReport/database(_:_:)``.
public struct DatabaseRequest: Sendable {
    public let number: UInt64
    public let source: MemberRecord
    /// The operator's token, if authentication is enabled.
    public let token: String
}

/// How a ``StoreRepair`` ended.
public enum RepairEnd: Equatable, Sendable {
    /// `kept`: the path of the old page file. `isConfirmed`: a majority now has the same data.
    case done(source: String, kept: String?, isConfirmed: Bool)
    /// This member had the majority's data.
    case notNeeded
    case failed(String)
}

/// `quorate repair NAME`: replaces this member's data with another member's while it serves.
///
/// The copy replaces the page file, and a new state machine applies the entries that it lacks from this member's own log. Clients are
/// served from the old state machine until the new one has caught up, so they never see an earlier revision.
struct StoreRepair {
    typealias Context = MemberIntegrity.Context

    private enum Step {
        case comparing(DataSurvey)
        case leavingLeadership(deadline: Instant)
        case fetching(number: UInt64)
        /// This member has to apply as much as the copy, so that its log has all later entries.
        case waiting(ArrivedDatabase, deadline: Instant)
        case installing
        case catchingUp(StateMachine, InstalledSnapshot)
        case confirming(DataSurvey)
        case disarming([MemberID], then: RepairEnd, deadline: Instant)
        case ended
    }

    /// For a leadership transfer, for reaching the copy's index, and for disarming alarms.
    private static let timeout = Instant.Span.seconds(30)
    /// A copy may turn out to be older than a snapshot that this member was about to write.
    private static let fetchLimit: Int = 3
    /// Entries applied to the new state machine in one turn.
    private static let catchUpBytes: Int = 4 << 20

    private let reply: ReplyAddress
    private let token: String
    private let files: PageFileReplacement
    /// Named by the operator, or else chosen after the comparison.
    private var source: MemberRecord?
    private var step: Step
    private var fetches: Int = 0
    private var kept: String?

    init(from name: String?, token: String, _ reply: ReplyAddress, _ files: PageFileReplacement, _ context: Context)
        throws(RepairProblem)
    {
        guard !context.awaitsLeaderSnapshot else { throw .init(reason: "this member is already receiving a leader snapshot") }
        let others: [MemberRecord] = context.others
        guard !others.isEmpty else { throw .init(reason: "there is no other member to copy the data from") }
        let source: MemberRecord? = others.first { $0.name == name || MemberIdentity.text($0.id) == name }
        if let name, source == nil { throw .init(reason: "there is no other member \(name)") }
        let voters: [MemberRecord] = others.filter { !$0.isLearner }
        let healthy: Int = voters.count { context.peers.isConnected($0.id) }
        // If the repair crashes this member, the others have to continue without it.
        guard context.leader != 0, healthy >= min(voters.count, context.voterCount / 2 + 1) else {
            throw .init(reason: "too few of the other members are healthy: \(healthy) of \(voters.count)")
        }
        (self.reply, self.token, self.files, self.source) = (reply, token, files, source)
        step = .comparing(DataSurvey(now: context.now))
    }

    var hasEnded: Bool { if case .ended = step { true } else { false } }

    /// The page file belongs to the new state machine, and the old one must not commit.
    var hasPageFile: Bool {
        switch step {
        case .installing, .catchingUp: true
        default: false
        }
    }

    /// No snapshot may be written that the copy could be older than, and the log has to keep the entries that the copy may lack.
    var holdsLog: Bool {
        switch step {
        case .fetching, .waiting, .installing, .catchingUp: true
        case .comparing, .leavingLeadership, .confirming, .disarming, .ended: false
        }
    }

    /// - Parameter nextTransfer: when leadership may next be given away.
    func nextWake(applied: LogIndex, nextTransfer: Instant, now: Instant) -> Instant? {
        switch step {
        case .comparing(let survey), .confirming(let survey): survey.nextWake
        case .leavingLeadership(let deadline): min(deadline, nextTransfer)
        case .waiting(_, let deadline), .disarming(_, _, let deadline): deadline
        case .catchingUp(let fresh, _): fresh.appliedIndex < applied ? now : nextTransfer
        case .fetching, .installing, .ended: nil
        }
    }

    mutating func end(_ result: RepairEnd, _ output: inout TurnOutput) {
        if case .waiting(let database, _) = step { files.discard(database.path) }
        step = .ended
        output.answers.append((reply, .repairEnded(result)))
        output.events.append(.repairEnded(result))
    }

    /// - Parameter number: for a request that this call may make.
    mutating func advance(
        number: UInt64, _ raft: RaftNode, _ snapshots: OwnSnapshots, _ context: Context, _ output: inout TurnOutput
    ) throws(MemberFailure) -> [MemberIntegrity.Action] {
        let (machine, now): (StateMachine, Instant) = (context.machine, context.now)
        switch step {
        case .comparing(var survey), .confirming(var survey):
            let query: DigestQuery? = survey.query(
                number: number, members: [context.member] + context.others.map(\.id), newest: machine.store.currentRevision,
                compacted: machine.store.compactRevision, now: now)
            if let query { output.digestQueries.append(query) }
            update(survey)
        case .leavingLeadership(let deadline) where context.isLeader:
            if deadline <= now { end(.failed("leadership transfer to another member timed out"), &output) }
            return [.giveUpLeadership]
        case .leavingLeadership: fetch(number, &output)
        case .waiting(let database, let deadline) where raft.applied < database.index || snapshots.pending != nil:
            guard deadline <= now else { break }
            end(.failed("this member did not reach entry \(database.index), where its new data ends"), &output)
        // A start needs a page file that is not older than the newest snapshot.
        case .waiting(let database, _) where database.index < snapshots.newest || database.index + 1 < raft.firstIndex:
            if fetches < Self.fetchLimit {
                files.discard(database.path)
                fetch(number, &output)
            } else {
                end(.failed("the data of \(source?.name ?? "") is older than this member's newest snapshot"), &output)
            }
        case .waiting(let database, _):
            step = .installing
            return [.install(database)]
        case .catchingUp(let fresh, let installed):
            try Self.replay(raft, on: fresh, now: now)
            guard fresh.appliedIndex >= raft.applied else { break }
            // A leader's state machine holds the lease timers.
            guard !context.isLeader else { return [.giveUpLeadership] }
            fresh.store.history = machine.store.history + 1
            step = .confirming(DataSurvey(now: now))
            output.events.append(.dataReplaced(index: installed.index))
            return [.adopt(fresh, sizeInUse: installed.sizeInUse)]
        case .disarming(let members, let result, let deadline):
            let raised: [MemberID] = members.filter { machine.alarms.isRaised(.corrupt, against: $0) }
            if !raised.isEmpty, now < deadline { return raised.map { .propose(.liftCorrupt($0)) } }
            let failure: String = "the data is correct, but the CORRUPT alarm could not be disarmed: run etcdctl alarm disarm"
            end(raised.isEmpty ? result : .failed(failure), &output)
        case .fetching, .installing, .ended: break
        }
        return []
    }

    // MARK: comparisons

    private mutating func update(_ survey: DataSurvey) {
        if case .comparing = step { step = .comparing(survey) } else { step = .confirming(survey) }
    }

    mutating func record(
        _ response: DigestResponse, from other: MemberID, round: UInt64, _ context: Context, _ output: inout TurnOutput
    ) {
        switch step {
        case .comparing(var survey), .confirming(var survey):
            guard let found = survey.record(response, from: other, round: round, member: context.member, now: context.now) else {
                return update(survey)
            }
            if case .comparing = step { return chooseSource(found, context, &output) }
            let result = RepairEnd.done(source: source?.name ?? "", kept: kept, isConfirmed: found.isInMajority(context.member))
            disarm(found, then: result, context)
        default: break
        }
    }

    private mutating func chooseSource(_ found: KeyHashes, _ context: Context, _ output: inout TurnOutput) {
        if let source {
            guard found.majority == nil || found.isInMajority(source.id) else {
                return end(.failed("the data of \(source.name) also differs from the majority's"), &output)
            }
        } else {
            guard found.majority != nil else {
                return end(.failed("no majority agrees: name the member with the correct data in --from"), &output)
            }
            if found.isInMajority(context.member) { return disarm(found, then: .notNeeded, context) }
            let holders: [MemberRecord] = context.others.filter { found.isInMajority($0.id) && !$0.clientURLs.isEmpty }
            // The leader is the busiest member.
            source = holders.first { $0.id != context.leader } ?? holders.first
            guard source != nil else { return end(.failed("no member of the majority has published a client URL"), &output) }
        }
        step = .leavingLeadership(deadline: context.now + Self.timeout)
    }

    private mutating func disarm(_ found: KeyHashes, then result: RepairEnd, _ context: Context) {
        // Then all alarms are obsolete, including the one that etcd raises against member 0 if there is no majority.
        let allAgree: Bool = found.areEqual && found.hashes.count == context.machine.membership.members.count
        let obsolete: [MemberID] = context.machine.alarms.members.filter { $0.alarm == .corrupt }.map(\.memberID).filter {
            allAgree || ($0 == context.member && found.isInMajority($0))
        }
        step = .disarming(obsolete, then: result, deadline: context.now + Self.timeout)
    }

    // MARK: the copy

    private mutating func fetch(_ number: UInt64, _ output: inout TurnOutput) {
        fetches += 1
        step = .fetching(number: number)
        output.databaseRequest = source.map { DatabaseRequest(number: number, source: $0, token: token) }
    }

    /// False if the repair does not wait for this request.
    mutating func fetched(
        _ number: UInt64, _ result: Result<ArrivedDatabase, RepairProblem>, now: Instant, _ output: inout TurnOutput
    ) -> Bool {
        guard case .fetching(number) = step else { return false }
        switch result {
        case .failure(let problem): end(.failed(problem.reason), &output)
        case .success(let database): step = .waiting(database, deadline: now + Self.timeout)
        }
        return true
    }

    /// False if the repair does not wait for an installation.
    mutating func installed(_ snapshot: InstalledSnapshot) -> Bool {
        guard case .installing = step else { return false }
        kept = snapshot.kept
        step = .catchingUp(snapshot.takeMachine(), snapshot)
        return true
    }

    /// Applies entries whose replies and effects the old state machine has produced already.
    private static func replay(_ raft: RaftNode, on fresh: StateMachine, now: Instant) throws(MemberFailure) {
        for entry in raft.entries(after: fresh.appliedIndex, through: raft.applied, maximumBytes: catchUpBytes) {
            try fresh.replay(entry, now: now)
        }
    }
}
