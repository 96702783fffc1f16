import Host
import Raft

/// Compares this member's data with the others' after a start, after it received a page file, and under a CORRUPT alarm against it.
///
/// Clients wait for the first verdict. If the members that respond are too few for one and none of them disagrees, the member serves, and
/// compares again when another member connects.
struct DataVerifier {
    private enum Step {
        case idle
        /// An entry that makes all members take a checkpoint has to pass through the log.
        case awaitingCheckpoint
        case comparing(DigestRound)
        /// `connections`: those at the start of the last round, where only a change of them makes another round worthwhile.
        case waiting(until: Instant, connections: [MemberID: UInt64]?)
        /// The process is about to end.
        case failed
    }

    /// Rounds that fail because of timing keep clients waiting this long at most.
    private static let holdLimit = Instant.Span.seconds(10)
    private static let firstPause = Instant.Span.milliseconds(50)
    private static let longestPause = Instant.Span.seconds(60)
    private static let connectionPollInterval = Instant.Span.milliseconds(200)

    private let member: MemberID
    private var step = Step.idle
    /// Whether a verdict decides if the member may serve. Otherwise only a repair can follow from it.
    private var isBinding = false
    private(set) var hold: ServiceHold?
    private var firstRound: Instant?
    private var pause = DataVerifier.firstPause
    private var connections: [MemberID: UInt64] = [:]

    init(member: MemberID) { self.member = member }

    var isIdle: Bool { if case .idle = step { true } else { false } }
    var needsCheckpoint: Bool { if case .awaitingCheckpoint = step { true } else { false } }

    var nextWake: Instant? {
        switch step {
        case .comparing(let round): round.nextWake
        case .waiting(let until, _): until
        case .idle, .awaitingCheckpoint, .failed: nil
        }
    }

    /// Discards what was found about earlier data.
    mutating func begin(isBinding: Bool) {
        if case .failed = step { return }
        step = .awaitingCheckpoint
        self.isBinding = isBinding
        hold = isBinding ? .verifying : nil
        firstRound = nil
        pause = Self.firstPause
    }

    /// Starts a round unless one is under way, without making clients wait.
    mutating func compareAgain() {
        switch step {
        case .idle: begin(isBinding: false)
        case .waiting: step = .awaitingCheckpoint
        case .awaitingCheckpoint, .comparing, .failed: break
        }
    }

    /// - Parameter connections: of each other member, 0 while there is none.
    mutating func compare(at checkpoint: StateCheckpoint, number: UInt64, connections: [MemberID: UInt64], now: Instant) {
        guard needsCheckpoint else { return }
        firstRound = firstRound ?? now
        self.connections = connections
        let members = ([member] + connections.keys).sorted()
        step = .comparing(
            DigestRound(number: number, index: checkpoint.index, revision: checkpoint.revision, members: members, now: now))
    }

    /// Returns the query that is due, if any.
    mutating func advance(now: Instant, connections current: () -> [MemberID: UInt64]) -> DigestQuery? {
        switch step {
        case .comparing(var round):
            defer { step = .comparing(round) }
            return round.query(now: now)
        case .waiting(let until, let known) where until <= now:
            let current = current()
            let hasChanged = known.map { known in known.count != current.count || current.contains { $1 != 0 && known[$0] != $1 }
            }
            step =
                hasChanged ?? true ? .awaitingCheckpoint : .waiting(until: now + Self.connectionPollInterval, connections: known)
            return nil
        default: return nil
        }
    }

    /// Returns the result once the round has one.
    ///
    /// - Parameter repairs: a repairable member ends its process in order to repair itself.
    mutating func record(
        _ response: DigestResponse, from other: MemberID, round number: UInt64, repairs: Bool, isOnlyVoter: Bool, now: Instant
    ) -> DataVerification? {
        guard case .comparing(var round) = step, round.record(response, from: other, round: number, now: now) else { return nil }
        step = .comparing(round)
        guard let verdict = round.verdict(on: member) else { return nil }
        var outcome = DataVerification.Outcome.none
        switch verdict {
        case .verified: finish()
        case .damaged(isRepairable: true) where repairs: outcome = .repair
        case .damaged, .noMajority: if isBinding { outcome = .exit } else { finish() }
        case .disputed:
            if isBinding { hold = .disputed }
            // A repair of the other member changes the result without a new connection.
            wait(for: round.isWorthRepeating(for: member) || round.isConclusive ? nil : connections, now: now)
        case .unconfirmed: continueUnconfirmed(round, isOnlyVoter: isOnlyVoter, now: now)
        }
        if outcome != .none {
            step = .failed
            hold = .damaged
        }
        return DataVerification(
            verdict: verdict, outcome: outcome, responses: round.responses, differing: round.differing(from: member))
    }

    private mutating func continueUnconfirmed(_ round: DigestRound, isOnlyVoter: Bool, now: Instant) {
        // A quorum has just committed the checkpoint, so silence from all others is unlikely to last.
        let mayDoBetter = round.isWorthRepeating(for: member) || (round.digests.count == 1 && !isOnlyVoter)
        let hasWaitedEnough = firstRound.map { now - $0 >= Self.holdLimit } ?? false
        let hasSecondVote = round.vote().votes(for: member) > 1
        if hasSecondVote || (hold == .verifying && (!mayDoBetter || hasWaitedEnough)) { hold = nil }
        wait(for: mayDoBetter ? nil : connections, now: now)
    }

    private mutating func wait(for connections: [MemberID: UInt64]?, now: Instant) {
        step = .waiting(until: now + pause, connections: connections)
        // Each round reads all data on every member, but waiting clients need the next one soon.
        let longest = hold == .verifying ? Instant.Span.milliseconds(400) : Self.longestPause
        pause = Backoff(first: pause, longest: longest).delay(1)
    }

    /// There is nothing left to compare, or no other member to compare with.
    mutating func finish() {
        step = .idle
        hold = nil
    }
}

/// The result of one round of verification.
public struct DataVerification: Equatable, Sendable {
    /// What the member's owner has to do.
    public enum Outcome: Equatable, Sendable {
        case none
        /// Stop the member, and replace its page file with ``PageFileRecovery``.
        case repair
        /// Stop the member for good.
        case exit
    }

    public let verdict: DataVerdict
    public let outcome: Outcome
    /// Including this member's own.
    public let responses: [MemberID: DigestResponse]
    /// The members whose data differs from this member's.
    public let differing: [MemberID]
}
