import Host
import Raft
import Records

/// Finds and fetches a replacement for a damaged page file while the member is not running.
///
/// One of the other members commits a checkpoint, all of them report their digests at it, and the copy comes from one that a majority agrees
/// with. The restarted member then verifies the copy like any other.
public struct PageFileRecovery {
    public enum Action: Equatable, Sendable {
        /// To be answered by ``Event/checkpoint(_:)``.
        case requestCheckpoint(from: MemberID)
        /// To be answered by one ``Event/digest(round:from:_:)`` for each member.
        case query(DigestQuery)
        /// To be answered by ``Event/fetched(_:)``.
        case fetch(from: MemberID)
        case install(ArrivedDatabase, from: MemberID)
        case giveUp(reason: String)
    }

    public enum Event: Sendable {
        case checkpoint(Result<StateCheckpoint, RepairProblem>)
        case digest(round: UInt64, from: MemberID, DigestResponse)
        case fetched(Result<ArrivedDatabase, RepairProblem>)
    }

    private enum Step {
        case pausing(until: Instant)
        case awaitingCheckpoint
        case comparing(DigestRound)
        case fetching(from: MemberID)
        case done
    }

    /// How long the other members may take to form an agreeing majority, as when all hosts start together.
    private static let timeout = Instant.Span.seconds(15)
    private static let pause = Instant.Span.milliseconds(200)

    private let others: [MemberID]
    /// The source of the damaged file. Its digest describes the leases and users in its memory, and its file may differ from that.
    private let suspect: MemberID?
    private let deadline: Instant
    private var step: Step
    private var attempts = 0

    public init(_ directory: DamagedDirectory, now: Instant) {
        others = directory.log.others.map(\.id)
        suspect = directory.copiedFrom
        deadline = now + Self.timeout
        step = .pausing(until: now)
    }

    /// The other members have to be a majority without the damaged one.
    public static func isPossible(otherMembers: Int) -> Bool { otherMembers >= 2 }

    /// When to call ``wake(_:)`` if no event comes first.
    public var nextWake: Instant? {
        switch step {
        case .pausing(let until): until
        case .comparing(let round): round.nextWake
        case .awaitingCheckpoint, .fetching, .done: nil
        }
    }

    public mutating func wake(_ now: Instant) -> Action? {
        switch step {
        case .pausing(let until) where until <= now:
            guard Self.isPossible(otherMembers: others.count) else { return giveUp("the cluster has fewer than three members") }
            step = .awaitingCheckpoint
            attempts += 1
            return .requestCheckpoint(from: others[attempts % others.count])
        case .comparing(var round):
            defer { step = .comparing(round) }
            return round.query(now: now).map(Action.query)
        default: return nil
        }
    }

    public mutating func handle(_ event: Event, now: Instant) -> Action? {
        switch (event, step) {
        case (.checkpoint(.success(let checkpoint)), .awaitingCheckpoint):
            step = .comparing(
                DigestRound(
                    number: UInt64(attempts), index: checkpoint.index, revision: checkpoint.revision, members: others,
                    memberCount: others.count + 1, now: now))
            return nil
        case (.digest(let number, let member, let response), .comparing(var round)):
            guard round.record(response, from: member, round: number, now: now) else { return nil }
            step = .comparing(round)
            return chooseSource(round, now: now)
        case (.fetched(.success(let database)), .fetching(let source)):
            step = .done
            return .install(database, from: source)
        case (.checkpoint(.failure(let problem)), .awaitingCheckpoint), (.fetched(.failure(let problem)), .fetching):
            return retry(problem.reason, now: now)
        default: return nil
        }
    }

    private mutating func chooseSource(_ round: DigestRound, now: Instant) -> Action? {
        let sources = round.repairSources.filter { $0 != suspect }
        guard sources.isEmpty else {
            let source = sources[attempts % sources.count]
            step = .fetching(from: source)
            return .fetch(from: source)
        }
        guard round.isComplete else { return nil }
        let reason = "no majority of the members agrees on keys, leases and users"
        return round.isConclusive ? giveUp(reason) : retry(reason, now: now)
    }

    private mutating func retry(_ reason: String, now: Instant) -> Action? {
        // A slow attempt must not keep the other members from being tried.
        guard now < deadline || attempts < others.count else { return giveUp(reason) }
        step = .pausing(until: now + Self.pause)
        return nil
    }

    private mutating func giveUp(_ reason: String) -> Action {
        step = .done
        return .giveUp(reason: reason)
    }
}
