import Host

/// What a member may have forgotten. It abstains from elections until it has made up for that; see docs/design/lost-records.md.
public enum Doubt: Equatable, Sendable {
    /// Its last entries. It knows its term and its vote. `leader` led that term, and is 0 if that is unknown.
    case entries(leader: MemberID)
    /// Its term and its vote too. `voters` stands in for a lost configuration, and is otherwise empty.
    case everything(voters: [MemberID])
}

/// The last entry of a log. Of two logs, the more complete one has the greater end (Raft paper, 5.4.1).
struct LogEnd: Comparable, Sendable {
    let term: Term
    let index: LogIndex

    static func < (a: LogEnd, b: LogEnd) -> Bool { (a.term, a.index) < (b.term, b.index) }
}

/// Gathers evidence of what a member with a ``Doubt`` may have acknowledged, and decides which logs certainly have all of that.
struct Abstention: Equatable, Sendable {
    /// The state of another voter since this member's start.
    private struct Report: Equatable {
        let member: MemberID
        var term: Term
        var end: LogEnd
    }

    /// The heartbeats of a leader that this member has not answered.
    private struct Claim: Equatable {
        let term: Term
        var last: Instant
        var nanoseconds: Int64 = 0
    }

    /// A leader without a quorum steps down within two election timeouts.
    private static let confirmingTimeouts: Int64 = 3
    /// Enough to try each other follower of five voters.
    private static let mostTransfers: Int = 3

    /// The member has neither voted nor acknowledged an entry in a later term. nil while that is unknown.
    private(set) var lastTerm: Term?
    private var lastLeader: MemberID = 0
    private(set) var listedVoters: [MemberID] = []
    private var reports: [Report] = []
    /// A log that ends here or later has every entry that was committed with this member's acknowledgement.
    private var floor: LogEnd?
    private var claim: Claim?
    private var transfers: Int = 0
    private var nextTransfer: Instant?

    init(_ doubt: Doubt, term: Term) {
        switch doubt {
        case .entries(let leader):
            lastTerm = term
            lastLeader = leader
        case .everything(let voters): listedVoters = voters
        }
    }

    /// Whether that log has all that was committed with this member's acknowledgement.
    func isComplete(_ end: LogEnd) -> Bool { lastTerm.map { end.term > $0 } == true || floor.map { end >= $0 } == true }

    /// A leader syncs an entry before it commits it, so the last one has them too.
    func mayVote(for candidate: MemberID, withLogEndingAt end: LogEnd) -> Bool { isComplete(end) || candidate == lastLeader }

    // MARK: without a leader

    mutating func record(_ member: MemberID, term: Term, end: LogEnd) {
        guard let known = reports.firstIndex(where: { $0.member == member }) else {
            return reports.append(Report(member: member, term: term, end: end))
        }
        reports[known].term = max(reports[known].term, term)
        reports[known].end = max(reports[known].end, end)
    }

    /// The voters among `others` whose reports are still needed.
    func awaited(among others: [MemberID]) -> [MemberID] {
        floor == nil ? others.filter { member in !reports.contains { $0.member == member } } : []
    }

    /// Whether the members that have reported from `term` or a later one meet every quorum.
    func hasReports(meetingEveryQuorumOf voters: JointVoters, from term: Term) -> Bool {
        voters.result { member in !reports.contains { $0.member == member && $0.term >= term } } != .won
    }

    /// Sets the floor if the reports suffice. A silent voter may be a leader that still counts a lost acknowledgement, so then only
    /// voters that have left its term count. Returns the highest term that was reported, if the floor is new.
    mutating func settle(_ voters: JointVoters, others: [MemberID], term: Term) -> Term? {
        let hasLaterTerms: Bool = lastTerm.map { $0 < .max && hasReports(meetingEveryQuorumOf: voters, from: $0 + 1) } ?? false
        guard floor == nil, hasLaterTerms || awaited(among: others).isEmpty else { return nil }
        floor = reports.map(\.end).max() ?? LogEnd(term: 0, index: 0)
        let highest: Term = reports.map(\.term).reduce(term, max)
        lastTerm = lastTerm ?? highest
        return highest
    }

    // MARK: with a leader

    /// Returns true once the sender has kept a quorum without this member, and so has not been replaced with a lost vote.
    mutating func confirmLeader(by heartbeat: Message, _ configuration: RaftConfiguration, now: Instant) -> Bool {
        var present: Claim = claim.flatMap { $0.term == heartbeat.term ? $0 : nil } ?? Claim(term: heartbeat.term, last: now)
        // A leader that is paused does not check its quorum.
        present.nanoseconds += min((now - present.last).nanoseconds, 2 * configuration.heartbeatInterval.nanoseconds)
        present.last = now
        claim = present
        guard present.nanoseconds / Self.confirmingTimeouts > configuration.electionTimeout.nanoseconds else { return false }
        lastTerm = heartbeat.term
        lastLeader = heartbeat.from
        return true
    }

    /// To be called for each heartbeat that may rest on a lost acknowledgement. Returns the number of the request for another leader,
    /// if one is due.
    /// - Parameter failure: thrown after too many requests. It is nil if nothing proves the loss, and then the first request waits.
    mutating func nextTransferRequest(every pause: Instant.Span, now: Instant, failure: RaftError?) throws(RaftError) -> Int? {
        if let due = nextTransfer, now < due { return nil }
        let isFirst: Bool = nextTransfer.map { now >= $0 + pause } ?? true
        nextTransfer = now + pause
        if isFirst { transfers = 0 }
        if isFirst, failure == nil { return nil }
        if let failure, transfers >= Self.mostTransfers { throw failure }
        transfers += 1
        return transfers - 1
    }
}
