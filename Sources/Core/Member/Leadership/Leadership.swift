import EtcdAPI
import Host
import MemberControl
import Raft

/// What a member measures about its own leadership, and the transfers that requests wait for. It finds the reasons to hand over, and
/// ``LeadershipPolicy`` decides on them.
struct Leadership: ~Copyable {
    /// The last sync of new entries in a turn. The next turn compares it with the followers' acknowledgements.
    private struct Sync {
        /// When the entries were sent to the followers.
        let sentAt: Instant
        let duration: Instant.Span
        let term: Term
        let lastIndex: LogIndex
    }

    private struct Transfer {
        let target: MemberID
        let reply: ReplyAddress
        let deadline: Instant
        /// Before a stop, all successors so far; nil if a client chose the target.
        let tried: [MemberID]?
    }

    private static let zoneCheckInterval: Instant.Span = .milliseconds(500)

    var timing: SyncTiming?
    var busyHeartbeats: BusyHeartbeats?
    var suspends: SuspendDetector?
    private(set) var totalSyncTime: Instant.Span = .seconds(0)
    private let memberID: MemberID
    private let electionTimeout: Instant.Span
    private let requestTimeout: Instant.Span
    private var policy: LeadershipPolicy
    private var transfers: [Transfer] = []
    private var nextZoneCheck: Instant
    private var lastElection: (leader: MemberID, time: Instant)?
    private var heartbeats: LateHeartbeatDetector
    private var pacing: AppendPacing = AppendPacing()
    var sharing = LinkSharing()
    private var lastSync: Sync?
    private var lastStall: (end: Instant, duration: Instant.Span)?
    private var slowLeader: SlowLeaderDetector
    private var syncs = SyncHistory()
    private let surveyTimes: SurveyTimes
    var links: LinkReview
    var survey: LinkSurvey
    var unreached = UnreachedVoters()
    private(set) var reports = FollowerReports()
    /// See ``FollowerReport/hasGivenWay``.
    var hasGivenWay: Bool = false
    /// The last transfer that this leader has started.
    private var pendingTransfer: (target: MemberID, reason: TransferReason)?
    private var hasReportedTransfer: Bool = false

    init(_ settings: MemberSettings, now: Instant) {
        memberID = settings.memberID
        electionTimeout = settings.electionTimeout
        requestTimeout = settings.requestTimeout
        surveyTimes = SurveyTimes(settings)
        policy = LeadershipPolicy(
            ownZone: settings.zone, preferredZones: settings.leaderZones, surveyTime: surveyTimes.shortestSurvey, now: now)
        links = LinkReview(surveyTimes)
        survey = LinkSurvey(surveyTimes)
        nextZoneCheck = now
        slowLeader = SlowLeaderDetector(electionTimeout: settings.electionTimeout)
        heartbeats = LateHeartbeatDetector(heartbeatInterval: settings.heartbeatInterval)
    }

    // MARK: elections

    /// Returns whether `leader` differs from the last known one. A time without a leader is no change.
    mutating func changed(leader: MemberID, now: Instant) -> Bool {
        heartbeats.reset()
        policy.leadershipChanged()
        slowLeader.reset()
        restartLinkReview()
        sharing = LinkSharing()
        survey = LinkSurvey(surveyTimes)
        reports = FollowerReports()
        pendingTransfer = nil
        hasReportedTransfer = false
        guard leader != 0, leader != lastElection?.leader else { return false }
        lastElection = (leader, now)
        return true
    }

    /// etcd's error for a request that has reached `deadline`.
    func timeoutError(_ deadline: Instant) -> EtcdError {
        guard let elected = lastElection?.time else { return .timeout }
        let began = deadline + Instant.Span(nanoseconds: -requestTimeout.nanoseconds)
        let lost = elected + Instant.Span(nanoseconds: -2 * electionTimeout.nanoseconds)
        return began > lost && began < elected ? .timeoutDueToLeaderFail : .timeout
    }

    // MARK: messages and syncs

    mutating func received(_ message: Raft.Message) { reports.record(message) }

    /// Returns the messages with this member's report or its request for a survey. Reports late heartbeats, and transfers.
    mutating func sending(_ messages: [Raft.Message], now: Instant, _ output: inout TurnOutput) -> [Raft.Message] {
        for message in messages where message.kind == .heartbeat {
            guard let late = heartbeats.sent(to: message.to, now) else { continue }
            if busyHeartbeats?.lastSent.map({ now - $0 > heartbeats.limit }) ?? true {
                output.events.append(.heartbeatLate(to: message.to, by: late))
            }
        }
        if let last = messages.last(where: { $0.kind == .timeoutNow }), !exchange(&hasReportedTransfer, with: true) {
            let reason: TransferReason? = pendingTransfer.flatMap { $0.target == last.to ? $0.reason : nil }
            output.events.append(.leadershipTransfer(to: last.to, reason ?? .requested))
        }
        guard isSurveying else { return ownReport(now: now).attached(to: messages) }
        return messages.map { message in
            var message: Raft.Message = message
            if message.kind == .heartbeat { message.rejectHint = LinkSurvey.request }
            return message
        }
    }

    /// - Parameter raft: only read, but the compiler would copy it in most turns if it were passed by value.
    func longStep(items: Int64, _ raft: inout RaftNode, now: Instant) -> BusyHeartbeats.Step? {
        guard let busyHeartbeats, let messages = raft.idleMessages else { return nil }
        let allowance: Instant.Span = busyHeartbeats.allowance(forItems: items)
        return BusyHeartbeats.Step(messages: messages, report: ownReport(now: now), allowance: allowance)
    }

    private func ownReport(now: Instant) -> FollowerReport {
        var report = FollowerReport()
        report.syncMilliseconds = syncs.slowMilliseconds(now: now)
        report.hasGivenWay = hasGivenWay
        report.unreached = unreached.mask
        survey.describe(in: &report, now: now)
        return report
    }

    /// The WAL was synced from `began` to `ended`.
    ///
    /// - Parameter led: the last of the new entries if this member leads, which were sent to the followers at `sentAt`.
    mutating func synced(led: (index: LogIndex, term: Term)?, sentAt: Instant, began: Instant, ended: Instant) {
        syncs.record(ended - began, ended: ended)
        totalSyncTime = Instant.Span(nanoseconds: totalSyncTime.nanoseconds &+ (ended - began).nanoseconds)
        guard let led else { return }
        lastSync = Sync(sentAt: sentAt, duration: ended - began, term: led.term, lastIndex: led.index)
        pacing.synced(through: led.index, duration: ended - began, now: ended)
        sharing.synced(through: led.index, duration: ended - began, now: ended)
    }

    /// See ``AppendPacing``, ``LinkSharing`` and ``DrainedProbes``.
    mutating func holdsEntries(bytes: Int, commit: LogIndex, now: Instant) -> Bool {
        sharing.holdsEntries(commit: commit, now: now) || links.drainedProbes?.holdsEntries == true
            || pacing.holds(bytes: bytes, commit: commit, now: now)
    }

    /// nil while only a follower's response can release them.
    func heldEntriesDeadline(_ now: Instant) -> Instant? {
        guard let probes = links.drainedProbes, probes.holdsEntries else {
            return sharing.isDraining ? nil : pacing.deadline ?? now
        }
        return probes.nextWake
    }

    // MARK: stalls

    /// How long the followers have not heard from this leader, if they may have replaced it by now.
    func stall(lastTurn: Instant, now: Instant) -> Instant.Span? {
        // A turn may sync twice. The entries that it sent in between have restarted the followers' election timers.
        let sent = lastSync?.sentAt ?? lastTurn
        let pause = max(sent - lastTurn, now - sent)
        return pause > electionTimeout ? pause : nil
    }

    /// Holders could not renew their leases during a stall. Of stalls in a row only the longest counts, or no lease would ever expire.
    mutating func leaseExtension(afterStall stall: Instant.Span, now: Instant) -> Instant.Span {
        var counted: Instant.Span = .seconds(0)
        if let lastStall, now - (lastStall.end + stall) < electionTimeout { counted = lastStall.duration }
        lastStall = (now, max(stall, counted))
        return Instant.Span(nanoseconds: max(0, stall.nanoseconds - counted.nanoseconds))
    }

    // MARK: reasons

    /// For a new term, and after a stall, which makes all links look slow.
    mutating func restartLinkReview() { links = LinkReview(surveyTimes) }

    var isSurveying: Bool { links.isSurveying || policy.wantsSurvey }

    func mayGiveWay(_ now: Instant) -> Bool { policy.mayGiveWay(because: .cannotReplicate, now: now) }
    func isPaused(_ now: Instant) -> Bool { !policy.mayGiveWay(because: .slowLink, now: now) }

    /// The target of a transfer that has failed on the very link which was its reason. Another attempt would fare no better.
    func overdueSuccessor(_ raft: RaftNode) -> MemberID? {
        guard let pendingTransfer, pendingTransfer.reason == .slowLink, raft.status.transferTarget == 0 else { return nil }
        return pendingTransfer.target
    }

    mutating func beganTransfer(to target: MemberID, _ reason: TransferReason) {
        pendingTransfer = (target, reason)
        // The successor needs the entries that are held back.
        if links.drainedProbes != nil { restartLinkReview() }
    }

    /// Compares the last turn's sync with the followers' acknowledgements.
    mutating func slowDisk(term: Term, voters: [MemberID]) -> SlowLeaderDetector.Evidence? {
        guard let sync = lastSync.take(), sync.term == term else { return nil }
        var latencies: [MemberID: Instant.Span] = [:]
        if sync.duration >= SlowLeaderDetector.slowWait, let times = timing?.acknowledgements() {
            for voter in voters where voter != memberID {
                // A disk that stalls in bursts may have been lucky this time.
                let usual: Instant.Span = reports[voter].syncTime
                latencies[voter] = times.time(of: voter, reaching: sync.lastIndex, term: term).map {
                    max($0 - sync.sentAt, usual)
                }
            }
        }
        return slowLeader.record(
            .init(
                began: sync.sentAt, duration: sync.duration, wait: sync.duration, followerWaits: latencies,
                needed: voters.count / 2 + 1))
    }

    /// When the page-file commit in progress becomes a reason to hand over.
    func hangDeadline(of pageFile: PageFileCommits) -> Instant? {
        guard let began = pageFile.began, let due = pageFile.hangs(electionTimeout: electionTimeout) else { return nil }
        return max(due, began + CommitStallDetector.patience(walSync: syncs.longest), nextUnfitAttempt)
    }

    var nextUnfitAttempt: Instant { policy.nextUnfitAttempt }

    mutating func isZoneCheckDue(_ now: Instant) -> Bool {
        guard now >= nextZoneCheck else { return false }
        nextZoneCheck = now + Self.zoneCheckInterval
        return policy.prefersAnotherZone
    }

    /// - Parameter health: nil unless this member leads.
    mutating func successor(
        for reason: LeadershipPolicy.Reason, _ raft: RaftNode, _ peers: PeerAccess, _ health: @autoclosure () -> ClusterHealth?,
        now: Instant
    ) -> LeadershipPolicy.Voter? {
        let memberID: MemberID = memberID
        let reports: FollowerReports = reports
        let times: SurveyTimes = surveyTimes
        let ownSyncs: UInt64 = syncs.slowMilliseconds(now: now)
        // Each quorum check clears `isRecentlyActive` for all followers, until their next response.
        let recently = Instant.Span(nanoseconds: electionTimeout.nanoseconds / 2)
        func voters(_ health: ClusterHealth?) -> [LeadershipPolicy.Voter] {
            let followers = raft.status.peers.filter { $0.id != memberID && !$0.isLearner }
            let reached: Int = followers.count { times.isSound(peers.linkTimes($0.id), now: now) }
            return followers.compactMap { peer in
                guard let entry = health?.member(peer.id) else { return nil }
                let hasResponded = raft.contact(with: peer.id)?.respondedAt.map { now - $0 <= recently } ?? false
                return LeadershipPolicy.Voter(
                    id: peer.id, state: entry.state, zone: entry.zone, isResponsive: peer.isRecentlyActive || hasResponded,
                    hasSlowDisk: reports.hasSlowerDisk(peer.id, than: ownSyncs), hasGivenWay: reports[peer.id].hasGivenWay,
                    hasWorseLinks: reports[peer.id].links.map { $0.reachedVoters < reached } ?? false, match: peer.match)
            }
        }
        return policy.successor(for: reason, among: voters(health()), now: now)
    }

    // MARK: transfers that requests wait for

    var transferCount: Int { transfers.count }
    var nextDeadline: Instant? { transfers.lazy.map(\.deadline).min() }

    /// Raft gives the target an election timeout. Only a client waits longer, as it does with etcd.
    mutating func awaitTransfer(to target: MemberID, _ reply: ReplyAddress, tried: [MemberID]?, now: Instant) {
        let deadline = now + (tried == nil ? requestTimeout : electionTimeout)
        transfers.append(Transfer(target: target, reply: reply, deadline: deadline, tried: tried))
    }

    /// Responds where the target leads or the deadline has passed. Returns the stops that need another successor.
    mutating func finishTransfers(
        _ raft: RaftNode, _ peers: PeerAccess, now: Instant, _ output: inout TurnOutput
    ) -> [(reply: ReplyAddress, tried: [MemberID])] {
        var failed: [(reply: ReplyAddress, tried: [MemberID])] = []
        for transfer in exchange(&transfers, with: []) {
            if raft.leader == transfer.target {
                output.answers.append((transfer.reply, .done))
            } else if let tried = transfer.tried, raft.role == .leader,
                raft.status.transferTarget != transfer.target || !peers.isConnected(transfer.target)
            {
                failed.append((transfer.reply, tried))
            } else if transfer.deadline <= now {
                output.answers.append((transfer.reply, .refused(.timeout)))
            } else {
                transfers.append(transfer)
            }
        }
        return failed
    }
}
