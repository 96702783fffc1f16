import Host
import Raft
import Records

/// What is known of one peer's history, and what the peer has sent while that was being checked.
struct PeerHistory {
    enum Finding: Equatable {
        case unchecked
        case same
        /// The peer lacks a change that this member has applied. It cannot be a rightful leader unless its log has one pending.
        case lagging(mayLead: Bool)
        /// The peer has not responded, or no quorum has.
        case inconclusive
        /// One of the two members may be serving its own history, but no quorum has confirmed that yet.
        case suspect
        case forked(Fork)

        var isBlocking: Bool { if case .forked = self { true } else { self == .suspect } }
    }

    enum Held {
        case message(Message)
        case digest(round: UInt64, DigestResponse)
    }

    /// The way to the peer at one moment. Both are nil while no messages get through.
    struct Link {
        /// It changes with each stream that opens, and so with the process at the other end.
        var connection: UInt64?
        var activeSince: Instant?
    }

    struct Check {
        let number: UInt64
        /// This member's report when the check began.
        let own: HistoryReport
        let link: Link
        /// The peer's response, while this member waits for its own quorum.
        var response: HistoryReport?
    }

    /// The messages and requests of a leader that this member does not follow.
    struct Claim {
        let term: Term
        let first: Instant
        var last: Instant
    }

    /// Further ones are dropped. Raft sends again what it needs.
    private static let mostHeld: (count: Int, bytes: Int) = (32, 2 << 20)

    /// A fork is no longer reported once the peer has been silent for so long.
    private static let memory: Instant.Span = .seconds(5)

    let id: MemberID
    /// From its own requests. They count only while it is not a member.
    var urls: [String] = []
    var finding: Finding = .unchecked
    /// The finding is for the process on this link. Until ``graceEnd`` it also covers further streams, which open one by one.
    var link = Link()
    var graceEnd = Instant(nanoseconds: 0)
    var check: Check?
    var isCheckWanted: Bool = false
    var nextCheck = Instant(nanoseconds: 0)
    private var lastResponse = Instant(nanoseconds: 0)
    var blockedSince: Instant?
    var claim: Claim?
    /// The report in its last request that may conflict. It stands in for a response if a firewall lets only the peer dial.
    var offer: (report: HistoryReport, time: Instant)?
    private var held: [Held] = []
    private var heldBytes: Int = 0
    /// When held messages stop waiting for the check.
    private(set) var holdEnd: Instant?

    init(id: MemberID) { self.id = id }

    var fork: Fork? { if case .forked(let fork) = finding { fork } else { nil } }
    var hasResponded: Bool { if case .lagging = finding { true } else { finding == .same } }
    var checkDue: Instant? { isCheckWanted && check == nil ? nextCheck : nil }
    var isBlocked: Bool { finding.isBlocking }

    /// Whether the finding is about the process that is at the other end now.
    func isCurrent(on present: Link, now: Instant) -> Bool {
        let isUnbroken: Bool = link.activeSince == nil || link.activeSince == present.activeSince
        return finding != .unchecked && (wasChecked(on: present) || isUnbroken && now < graceEnd)
    }

    func wasChecked(on present: Link) -> Bool { present.connection != nil && present.connection == link.connection }

    /// The peer's response, or else a recent offer.
    mutating func takeResponse(_ report: HistoryReport?, now: Instant) -> HistoryReport? {
        let offered: (report: HistoryReport, time: Instant)? = offer.take()
        let response: (report: HistoryReport, time: Instant)? = report.flatMap { $0.member == id ? ($0, now) : nil } ?? offered
        guard let response, now - response.time < Self.memory else { return nil }
        lastResponse = response.time
        return response.report
    }

    func findingWithoutResponse(now: Instant) -> Finding {
        isBlocked && now - lastResponse < Self.memory ? finding : .inconclusive
    }

    /// A request from before the peer's return may wait for its timeout, and a new one would be answered.
    mutating func abandonUnansweredCheck(now: Instant) {
        if holdEnd == nil, check?.response == nil, nextCheck <= now { check = nil }
    }

    mutating func hold(_ message: Message, until end: Instant) {
        guard held.count < Self.mostHeld.count, heldBytes + message.entryBytes <= Self.mostHeld.bytes else { return }
        held.append(.message(message))
        heldBytes += message.entryBytes
        holdEnd = holdEnd ?? end
    }

    /// Never dropped, because its round waits for it. A round has one request at a time for each member.
    mutating func hold(_ response: DigestResponse, round: UInt64, until end: Instant) {
        held.append(.digest(round: round, response))
        holdEnd = holdEnd ?? end
    }

    mutating func release() -> [Held] {
        heldBytes = 0
        holdEnd = nil
        return exchange(&held, with: [])
    }

    mutating func noteClaim(term: Term, now: Instant) {
        if claim?.term == term { claim?.last = now } else { claim = Claim(term: term, first: now, last: now) }
    }

    func claimsToLead(electionTimeout: Instant.Span, now: Instant) -> Bool {
        claim.map { now - $0.last < max(electionTimeout, .seconds(2)) } ?? false
    }

    /// A leader steps down within two election timeouts of losing its quorum. etcd gives no other confirmation.
    func hasKeptLeading(electionTimeout: Instant.Span, now: Instant) -> Bool {
        guard let claim, claimsToLead(electionTimeout: electionTimeout, now: now) else { return false }
        return (claim.last - claim.first).nanoseconds > 3 * electionTimeout.nanoseconds
    }
}
