import Host
import Raft
import StateMachine

/// Decides when the CORRUPT alarms of removed members are cleared: once a majority of the voters has been compared since the removal,
/// and none of them differs. An alarm against ID 0 names no member, and stays.
struct StaleCorruptAlarms {
    /// How long a new member waits for the comparison, which reads all data.
    private static let patience: Instant.Span = .seconds(10)
    private static let backoff: Backoff = Backoff(first: .seconds(1), longest: .seconds(60))

    private var comparison: (round: DigestRound, covers: [MemberID])?
    private var nextAttempt: Instant?
    private var attempts: Int = 0
    private var endOfWaiting: Instant?
    /// Otherwise only the leader compares.
    private var isRequested: Bool = false

    var nextWake: Instant? { comparison == nil ? nextAttempt : comparison?.round.nextWake }

    private static func owners(_ machine: StateMachine) -> [MemberID] {
        guard machine.alarms.isRaised(.corrupt) else { return [] }
        return machine.alarms.of(.corrupt).map(\.memberID).filter { $0 != 0 && machine.membership.isRemoved($0) }
    }

    func isWorthWaitingFor(_ machine: StateMachine, now: Instant) -> Bool {
        !Self.owners(machine).isEmpty && endOfWaiting.map { now < $0 } ?? true
    }

    /// For a follower whose leader may not clear these alarms.
    mutating func requestComparison() { isRequested = true }

    /// To be called in every turn. Returns the query that is due, if any.
    mutating func advance(_ machine: StateMachine, isLeader: Bool, number: UInt64, now: Instant) -> DigestQuery? {
        let owners: [MemberID] = isLeader || isRequested ? Self.owners(machine) : []
        guard !owners.isEmpty else {
            if endOfWaiting != nil || isRequested { self = StaleCorruptAlarms() }
            return nil
        }
        if comparison == nil, nextAttempt.map({ $0 <= now }) ?? true {
            endOfWaiting = endOfWaiting ?? now + Self.patience
            // The alarm stops all writes, so each member's newest revision has to be the same.
            let voters: [MemberID] = machine.membership.voters.map(\.id)
            comparison = (DigestRound(number: number, index: nil, revision: 0, members: voters, now: now), owners)
        }
        return comparison?.round.query(now: now)
    }

    /// Returns the members whose alarms are to be cleared.
    mutating func record(_ response: DigestResponse, from member: MemberID, round number: UInt64, now: Instant) -> [MemberID] {
        guard comparison?.round.record(response, from: member, round: number, now: now) == true,
            let (round, owners) = comparison, round.isComplete
        else { return [] }
        comparison = nil
        nextAttempt = now + Self.backoff.delay(attempts)
        attempts += 1
        let found: KeyHashes? = round.digests.keys.min().map(round.keyHashes)
        if let found, found.areEqual, found.majority != nil, found.hashes.count == round.digests.count { return owners }
        endOfWaiting = now
        return []
    }
}
