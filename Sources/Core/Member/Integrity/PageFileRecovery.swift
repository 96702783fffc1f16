import Host
import Raft
import Records

/// Finds and fetches a replacement for a damaged page file while the member is not running.
///
/// One of the other members commits a checkpoint, all of them report their digests at it, and the copy comes from one that a majority agrees
/// with. The restarted member then verifies the copy like any other.
///
/// There may be no such majority, as without a quorum. A member that cannot run then takes a copy whose checksums prove that it is intact.
public struct PageFileRecovery {
    public enum Action: Equatable, Sendable {
        /// To be answered by ``Event/checkpoint(_:)``.
        case requestCheckpoint(from: MemberID)
        /// To be answered by one ``Event/digest(round:from:_:)`` for each member.
        case query(DigestQuery)
        /// To be answered by ``Event/fetched(_:)``, or for a sealed copy by ``Event/refused(_:)``.
        case fetch(from: MemberID, mustBeSealed: Bool)
        case install(ArrivedDatabase, from: MemberID)
        case giveUp(RepairProblem)
    }

    public enum Event: Sendable {
        case checkpoint(Result<StateCheckpoint, RepairProblem>)
        case digest(round: UInt64, from: MemberID, DigestResponse)
        case fetched(Result<ArrivedDatabase, RepairProblem>)
        /// The member has not begun to send a sealed copy.
        case refused(RepairProblem)
    }

    private enum Step {
        case pausing(until: Instant)
        case awaitingCheckpoint(from: MemberID)
        case comparing(DigestRound)
        case fetching(from: MemberID)
        case done
    }

    /// How long a member that could run withholds its vote, which the others may need for a quorum.
    private static let timeout = Instant.Span.seconds(15)
    private static let backoff = Backoff(first: .milliseconds(200), longest: .seconds(2))
    /// A failed transfer has cost both disks much more than a failed request.
    private static let transferBackoff = Backoff(first: .milliseconds(200), longest: .seconds(300))

    private let others: [MemberID]
    /// The source of the damaged file. Its digest describes the leases and users in its memory, and its file may differ from that.
    private let suspect: MemberID?
    /// The other members can be a majority that agrees.
    private var hasVote: Bool
    private let deadline: Instant?
    private var step: Step
    private var attempts = 0
    private var failedTransfers: Int = 0
    /// The members whose last response was a lasting refusal.
    private var refusing: Set<MemberID> = []
    /// Why the last attempt has failed.
    public private(set) var obstacle: String?

    /// Requires ``DamagedDirectory/triesCopying(canRun:)``.
    /// - Parameter canRun: the page file may still open. Otherwise the recovery has no timeout.
    public init(_ directory: DamagedDirectory, canRun: Bool, now: Instant) {
        others = directory.log.others.map(\.id)
        suspect = directory.copiedFrom
        hasVote = directory.hasVoteOfOthers
        deadline = canRun && DamagedPageFile(directory.files).states.first?.pages.hasSoundTree == true ? now + Self.timeout : nil
        step = .pausing(until: now)
    }

    private var canRun: Bool { deadline != nil }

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
            attempts += 1
            let member: MemberID = others[attempts % others.count]
            refusing.remove(member)
            guard hasVote else { return fetch(from: member, mustBeSealed: true) }
            step = .awaitingCheckpoint(from: member)
            return .requestCheckpoint(from: member)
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
        case (.checkpoint(.failure(let problem)), .awaitingCheckpoint(let member)):
            if problem.isLasting { refusing.insert(member) }
            let hasMajority: Bool = (others.count - refusing.count) * 2 > others.count + 1
            guard hasMajority || !canRun && problem.isUnsupported else { return giveUp(problem.reason) }
            hasVote = hasMajority
            // Every member gets a chance to show a quorum first.
            guard !canRun, attempts >= others.count, member != suspect else { return retry(problem.reason, now: now) }
            return fetch(from: member, mustBeSealed: true)
        case (.refused(let problem), .fetching(let member)):
            if problem.isLasting, !hasVote { refusing.insert(member) }
            let isHopeless: Bool = refusing.count == others.count || problem.isLasting && !problem.isUnsupported
            return isHopeless ? giveUp(problem.reason) : retry(problem.reason, now: now)
        case (.fetched(.failure(let problem)), .fetching):
            failedTransfers += 1
            return retry(problem.reason, after: Self.transferBackoff.delay(failedTransfers - 1), now: now)
        default: return nil
        }
    }

    private mutating func chooseSource(_ round: DigestRound, now: Instant) -> Action? {
        let sources = round.repairSources.filter { $0 != suspect }
        guard sources.isEmpty else { return fetch(from: sources[attempts % sources.count], mustBeSealed: false) }
        guard round.isComplete else { return nil }
        // A copy has no vote of its own, so members that all agree may still be no majority.
        let agreeing: [MemberID] = round.digests.keys.filter { round.differing(from: $0).isEmpty && $0 != suspect }.sorted()
        if !canRun, round.isConclusive, case let sources = agreeing.filter({ round.digests[$0]?.checkpoint != nil }),
            !sources.isEmpty
        {
            return fetch(from: sources[attempts % sources.count], mustBeSealed: true)
        }
        let reason = "no majority of the members agrees on keys, leases and users"
        return round.isConclusive ? giveUp(reason) : retry(reason, now: now)
    }

    private mutating func fetch(from source: MemberID, mustBeSealed: Bool) -> Action {
        step = .fetching(from: source)
        return .fetch(from: source, mustBeSealed: mustBeSealed)
    }

    private mutating func retry(_ reason: String, after pause: Instant.Span? = nil, now: Instant) -> Action? {
        // A slow attempt must not keep the other members from being tried. A transfer shows that they have a quorum.
        if let deadline, now >= deadline, attempts >= others.count, pause == nil { return giveUp(reason, isLasting: false) }
        obstacle = reason
        step = .pausing(until: now + (pause ?? Self.backoff.delay(attempts / others.count)))
        return nil
    }

    private mutating func giveUp(_ reason: String, isLasting: Bool = true) -> Action {
        step = .done
        return .giveUp(RepairProblem(reason: reason, isLasting: isLasting))
    }
}
