import Host
import Raft
import Records

/// Compares this member's history with that of each process that it meets, and keeps Raft apart from peers on another history.
///
/// Raft matches entries by index and term. A host that was reverted to a time when it was a quorum by itself creates different entries
/// with the same numbers. See docs/design/forks.md.
struct ForkDetector: ~Copyable {
    /// The state of the member at the time of a call.
    struct Context {
        let members: [MemberRecord]
        /// It is the only voter, and follows no other member.
        let isOnlyVoter: Bool
        let isLeader: Bool
        let hasLiveLeader: Bool
        let peers: PeerAccess
        let now: Instant

        fileprivate func link(to peer: MemberID) -> PeerHistory.Link {
            PeerHistory.Link(connection: peers.currentConnection(peer), activeSince: peers.connectedSince?(peer))
        }
    }

    /// Any request can name a stranger. Beyond this many, those without a finding give way.
    private static let mostPeers: Int = 128
    private static let recheckInterval: Instant.Span = .seconds(1)
    private static let grace: Instant.Span = .seconds(2)

    private let id: MemberID
    private let electionTimeout: Instant.Span
    private let retryInterval: Instant.Span
    private var histories: [PeerHistory] = []
    private var lastNumber: UInt64 = 0
    private var released: [(from: MemberID, PeerHistory.Held)] = []
    /// The peer and term of the last leader whose messages were admitted.
    private var followed: (leader: MemberID, term: Term) = (0, 0)
    /// Both are derived from ``histories``, for the paths that every message and every turn take.
    private(set) var blocked: [MemberID] = []
    private(set) var forks: [Fork] = []
    /// The confirmed report of the cluster that this member has to yield to.
    private(set) var trueCluster: HistoryReport?

    init(_ settings: MemberSettings) {
        id = settings.memberID
        electionTimeout = settings.electionTimeout
        retryInterval = settings.heartbeatInterval
    }

    private var longestHold: Instant.Span { Instant.Span(nanoseconds: 2 * electionTimeout.nanoseconds) }

    var hasFollowedLeader: Bool { followed.leader != 0 }

    var nextWake: Instant? {
        var wake = Earliest()
        for at in histories.indices {
            wake.consider(histories[at].holdEnd)
            wake.consider(histories[at].checkDue)
        }
        return wake.instant
    }

    /// nil if there are too many.
    private mutating func position(of peer: MemberID, _ context: Context) -> Int? {
        if let known = histories.firstIndex(where: { $0.id == peer }) { return known }
        if histories.count >= Self.mostPeers {
            let idle: Int? = histories.firstIndex { history in
                history.holdEnd == nil && !history.isBlocked && !context.members.contains { $0.id == history.id }
            }
            guard let idle else { return nil }
            histories.remove(at: idle)
        }
        histories.append(PeerHistory(id: peer))
        return histories.count - 1
    }

    // MARK: what passes

    /// Whether the message could make this member follow the sender or step down. An only voter has no use for any election.
    /// - Parameter looksNew: the check will show whether this member has run before, which a candidate with a history may know.
    func isConsequential(_ message: Message, _ raft: RaftNode, isOnlyVoter: Bool, looksNew: @autoclosure () -> Bool) -> Bool {
        switch message.kind {
        case .proposal, .readIndex, .transferLeader: false
        case .vote, .preVote: isOnlyVoter || message.logTerm > 1 && looksNew()
        case .voteResponse, .preVoteResponse: isOnlyVoter
        case .append, .heartbeat, .snapshot, .timeoutNow:
            (isOnlyVoter || message.term >= raft.term) && (message.from, message.term) != followed
        default: message.term > raft.term
        }
    }

    /// For a message that is consequential or comes from a blocked peer. If it has to wait for a check, ``takeReleased()`` returns it.
    mutating func admits(_ message: Message, _ context: Context) -> Bool {
        guard let at = position(of: message.from, context) else { return false }
        let isClaim: Bool = [.append, .heartbeat, .snapshot].contains(message.kind)
        let isCurrent: Bool = histories[at].isCurrent(on: context.link(to: message.from), now: context.now)
        let isAdmitted: Bool =
            switch histories[at].finding {
            case _ where context.members.isEmpty: true
            case .same: isCurrent
            case .lagging(mayLead: false) where isClaim: false
            // A firewall may prevent the check, so the message passes unless this member can do without it.
            case .lagging, .inconclusive: isCurrent && !context.isOnlyVoter && !(isClaim && context.hasLiveLeader)
            case .unchecked, .suspect, .forked: false
            }
        guard !isAdmitted else {
            if isClaim { followed = (message.from, message.term) }
            histories[at].claim = nil
            return true
        }
        if isClaim { histories[at].noteClaim(term: message.term, now: context.now) }
        guard !histories[at].isBlocked else { return false }
        if !isCurrent {
            histories[at].abandonUnansweredCheck(now: context.now)
            histories[at].hold(message, until: context.now + longestHold)
        }
        histories[at].isCheckWanted = true
        return false
    }

    /// An only voter may have been reverted without knowing it. It waits for the check, because etcd would follow it.
    mutating func maySend(to peer: MemberID, _ context: Context) -> Bool {
        guard context.isOnlyVoter, !blocked.contains(peer) else { return !blocked.contains(peer) }
        guard let at = position(of: peer, context) else { return false }
        let link: PeerHistory.Link = context.link(to: peer)
        if histories[at].wasChecked(on: link) { return true }
        if histories[at].hasResponded, histories[at].isCurrent(on: link, now: context.now) { return true }
        histories[at].isCheckWanted = true
        return false
    }

    /// Another history's data must neither raise an alarm nor cause a repair. Returns nil if the response has to wait for a check.
    mutating func screen(_ response: DigestResponse, from peer: MemberID, round: UInt64, _ context: Context) -> DigestResponse? {
        guard let at = histories.firstIndex(where: { $0.id == peer }) else { return response }
        if histories[at].isBlocked { return .unreachable(reason: "it has a different history") }
        guard case .digest = response, !histories[at].isCurrent(on: context.link(to: peer), now: context.now) else {
            return response
        }
        if context.isOnlyVoter {
            guard histories[at].check != nil else { return response }
        } else {
            // Only a leader raises alarms. A peer that has returned may respond before its streams lead to a check.
            guard context.isLeader else { return response }
            histories[at].abandonUnansweredCheck(now: context.now)
            histories[at].isCheckWanted = true
        }
        histories[at].hold(response, round: round, until: context.now + longestHold)
        return nil
    }

    /// Whether this member lacks only a confirmation in order to yield: its own, or that of a leader on the other side.
    func mayYieldSoon(now: Instant) -> Bool {
        histories.contains { history in
            history.check?.response != nil || history.fork?.kind == .behind
                || history.claimsToLead(electionTimeout: electionTimeout, now: now)
        }
    }

    /// What has waited for a check, to be taken in again.
    mutating func takeReleased() -> [(from: MemberID, PeerHistory.Held)] { exchange(&released, with: []) }

    // MARK: checks

    /// A process that is not a member has sent a request. It has no connection that could be noticed, and may send no messages.
    mutating func met(_ stranger: MemberRecord, _ context: Context) {
        guard stranger.id != id, let at = position(of: stranger.id, context), !histories[at].isBlocked else { return }
        histories[at].urls = stranger.peerURLs
        if !histories[at].isCurrent(on: context.link(to: stranger.id), now: context.now) { histories[at].isCheckWanted = true }
    }

    /// A request has brought a report that may conflict with this member's.
    mutating func offered(_ report: HistoryReport, _ context: Context) {
        guard report.member != id, let at = position(of: report.member, context) else { return }
        histories[at].urls = report.own?.peerURLs ?? histories[at].urls
        histories[at].offer = (report, context.now)
        if report.leader == report.member { histories[at].noteClaim(term: report.term, now: context.now) }
        if !histories[at].isBlocked { histories[at].isCheckWanted = true }
    }

    /// This member's report has changed in a way that every peer has to learn.
    mutating func checkAll() {
        for at in histories.indices { histories[at].isCheckWanted = true }
    }

    /// To be called about once a second.
    mutating func review(removed: [MemberID], _ context: Context, _ output: inout TurnOutput) {
        for member in context.members where member.id != id { _ = position(of: member.id, context) }
        for at in histories.indices {
            let link: PeerHistory.Link = context.link(to: histories[at].id)
            let isSettled: Bool = histories[at].finding == .same && histories[at].wasChecked(on: link)
            if removed.contains(histories[at].id) {
                conclude(at: at, .unchecked, on: PeerHistory.Link(), context.now, &output)
            } else if link.connection != nil, !isSettled {
                histories[at].isCheckWanted = true
            }
        }
        histories.removeAll { removed.contains($0.id) }
    }

    /// The finding is for no connection, because no check has failed on it.
    mutating func endHolds(now: Instant, _ output: inout TurnOutput) {
        for at in histories.indices {
            guard let end = histories[at].holdEnd, end <= now else { continue }
            conclude(at: at, .inconclusive, on: PeerHistory.Link(), now, &output)
        }
    }

    func isCheckDue(_ now: Instant) -> Bool { histories.contains { $0.checkDue.map { $0 <= now } ?? false } }

    mutating func beginChecks(_ own: HistoryReport, _ context: Context, _ output: inout TurnOutput) {
        for at in histories.indices {
            let history: PeerHistory = histories[at]
            guard let due = history.checkDue, due <= context.now else { continue }
            histories[at].isCheckWanted = false
            let peer: MemberRecord =
                context.members.first { $0.id == history.id } ?? MemberRecord(id: history.id, peerURLs: history.urls)
            guard !peer.peerURLs.isEmpty, !context.members.isEmpty else { continue }
            lastNumber += 1
            histories[at].nextCheck = context.now + retryInterval
            histories[at].check = PeerHistory.Check(number: lastNumber, own: own, link: context.link(to: history.id))
            output.call(.history(of: peer, own), for: .history(lastNumber))
        }
    }

    /// Takes the peer's report, and then this member's own if that has to be confirmed. nil stands for a failed request.
    mutating func handle(
        _ report: HistoryReport?, check number: UInt64, _ own: HistoryReport, now: Instant, _ output: inout TurnOutput
    ) {
        guard let at = histories.firstIndex(where: { $0.check?.number == number }), let check = histories[at].check.take() else {
            return
        }
        let own: HistoryReport = check.response == nil ? own : report ?? own
        guard let other = check.response ?? histories[at].takeResponse(report, now: now) else {
            return conclude(at: at, histories[at].findingWithoutResponse(now: now), on: check.link, now, &output)
        }
        if check.response == nil, own.mayConflict(with: other), own.mayHaveLostChange(of: other) {
            histories[at].check = check
            histories[at].check?.response = other
            return output.call(.local(.confirmHistory), for: .history(number))
        }
        let comparison = HistoryComparison(before: check.own, other: other, after: own)
        let hasQuorum: Bool = other.isConfirmed || histories[at].hasKeptLeading(electionTimeout: electionTimeout, now: now)
        if comparison.mayYield, hasQuorum { trueCluster = other }
        let finding: PeerHistory.Finding = comparison.finding(
            after: histories[at].finding, lasting: now - (histories[at].blockedSince ?? now))
        conclude(at: at, finding, on: check.link, now, &output)
    }

    private mutating func conclude(
        at: Int, _ finding: PeerHistory.Finding, on link: PeerHistory.Link, _ now: Instant, _ output: inout TurnOutput
    ) {
        let before: Fork? = histories[at].fork
        histories[at].finding = finding
        histories[at].link = link
        histories[at].graceEnd = now + Self.grace
        histories[at].blockedSince = finding.isBlocking ? histories[at].blockedSince ?? now : nil
        // A lone member has no timer of its own that would end the report.
        histories[at].isCheckWanted = finding.isBlocking
        if finding.isBlocking { histories[at].nextCheck = now + Self.recheckInterval }
        released += histories[at].release().map { [peer = histories[at].id] in (peer, $0) }
        blocked = histories.filter(\.isBlocked).map(\.id)
        forks = histories.compactMap(\.fork)
        if let fork = histories[at].fork {
            if fork != before { output.events.append(.forkFound(fork)) }
        } else if let before {
            output.events.append(.forkEnded(before))
        }
    }
}
