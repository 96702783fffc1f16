import EtcdAPI
import Host
import MemberControl
import Raft
import Records
import StateMachine

/// This member's part in the cluster: its publication and removal, the members' health, zones and versions, and the sequences that promote,
/// restart, drain and remove members. The replicated list of members is the state machine's `Membership`.
struct MembershipCoordinator: ~Copyable {
    /// A member publishes its name and client URLs through the log after every start. It is ready once the cluster version is decided too.
    private enum Publication { case unpublished, published, ready }

    /// Between two polls of the leader's health report, and two attempts at a promotion or restart.
    private static let tickInterval: Instant.Span = .seconds(1)
    /// A removed member stays for this long, so that its last responses are sent (as etcd does).
    private static let removalDelay: Instant.Span = .seconds(1)
    private static let mostLeaves: Int = 16

    private let id: MemberID
    private let electionTimeout: Instant.Span
    private let versionRule: ClusterVersionRule
    private var publication: Publication = .unpublished
    private var hasJoined: Bool
    /// When this member applied its removal, or another member reported it.
    private var removedAt: Instant?
    private var hasReportedRemoval: Bool = false
    private var nextIdentification: Instant = Instant(nanoseconds: 0)
    private var implementations: PeerImplementations
    var lockClaims = LockClaims()
    private var zones: [MemberID: String]
    private var healthReport: HealthReport?
    /// The term in which the outstanding request for a report was sent.
    private var healthPollTerm: Term?
    private var permits: RestartPermits
    /// Requests for permits that wait for a read index, with the term in which they arrived.
    private var permitRequests: [ReplyAddress: (member: MemberID, term: Term)] = [:]
    private var nextTick: Instant
    private var promotion: Promotion
    private var addressUpdate: AddressUpdate
    private var restart: Restart = Restart()
    private var drain: Drain = Drain()
    private var leaves: [Leave] = []

    init(_ settings: MemberSettings, hasJoined: Bool, now: Instant) {
        id = settings.memberID
        electionTimeout = settings.electionTimeout
        versionRule = ClusterVersionRule(behavingAs: settings.behavesAs)
        self.hasJoined = hasJoined
        implementations = PeerImplementations(now: now)
        zones = [id: settings.zone]
        permits = RestartPermits(electionTimeout: electionTimeout)
        nextTick = now + Self.tickInterval
        promotion = Promotion(settings)
        addressUpdate = AddressUpdate(settings)
    }

    func describe(in status: inout MemberStatus) {
        (status.isReady, status.hasJoined) = (isReady, hasJoined)
        if removedAt != nil { status.isLearner = false }
        status.claimEra = lockClaims.era
        status.isDraining = drain.isActive || removedAt != nil
        (status.zones, status.healthReport) = (zones, healthReport)
        (status.pendingPromotion, status.pendingRestart) = (promotion.obstacle, restart.obstacle)
    }

    mutating func leadershipChanged(isLeader: Bool, now: Instant) {
        permits.leadershipChanged(isLeader: isLeader, now: now)
        implementations.forget()
        if isLeader { implementations.askAll(at: now) }
    }

    // MARK: publication and removal

    var isPublished: Bool { publication != .unpublished }
    var isReady: Bool { publication == .ready }

    mutating func published() {
        if !isPublished { publication = .published }
        hasJoined = true
    }

    mutating func becameReady() { publication = .ready }
    mutating func noticeRemoval(now: Instant) { removedAt = removedAt ?? now }

    /// A leader stays until another has taken over, or the others might never learn that the removal is committed.
    private func exitTime(isLeader: Bool) -> Instant? {
        guard let removedAt, !hasReportedRemoval else { return nil }
        return removedAt + Self.removalDelay + Instant.Span(nanoseconds: isLeader ? 10 * electionTimeout.nanoseconds : 0)
    }

    // MARK: sequences

    func isTickDue(_ now: Instant) -> Bool { nextTick <= now }

    /// False in most turns, which then need not build a status for ``advance(_:now:_:)``.
    func hasWork(_ now: Instant) -> Bool { isTickDue(now) || removedAt != nil || drain.isActive || !leaves.isEmpty }

    func nextWake(isLeader: Bool, memberCount: Int) -> Instant? {
        var wake = Earliest()
        if memberCount > 1 || !promotion.isFinished || !addressUpdate.isFinished || restart.obstacle != nil {
            wake.consider(nextTick)
        }
        wake.consider(exitTime(isLeader: isLeader))
        wake.consider(drain.nextWake)
        for leave in leaves { wake.consider(leave.nextWake) }
        return wake.instant
    }

    mutating func advance(_ status: MemberStatus, now: Instant, _ output: inout TurnOutput) {
        if nextTick <= now {
            nextTick = now + Self.tickInterval
            pollHealth(status, &output)
            promotion.tick(status, &output)
            addressUpdate.tick(status, &output)
            restart.tick(status, now: now, &output)
        }
        drain.advance(pendingProposals: status.pendingProposals, now: now, &output)
        for position in leaves.indices.reversed() { advanceLeave(at: position, nil, status, now: now, &output) }
        guard let time = exitTime(isLeader: status.role == .leader), time <= now else { return }
        hasReportedRemoval = true
        output.events.append(.removed)
    }

    mutating func handle(
        _ answer: MemberAnswer, to call: MembershipCall, unixSeconds: UInt64, _ status: MemberStatus, _ raft: inout RaftNode,
        now: Instant, _ output: inout TurnOutput
    ) {
        switch call.caller {
        case .defragmentation, .history, .headroom, .deferredNoSpace: break
        case .health: storeHealthReport(answer, status, now: now)
        case .promotion: promotion.handle(answer, own: id, &output)
        case .addressUpdate: addressUpdate.handle(answer, &output)
        case .restart: restart.handle(answer, unixSeconds: unixSeconds, status, &raft, now: now, &output)
        case .leave:
            guard let position = leaves.firstIndex(where: { $0.caller == call.caller }) else { return }
            advanceLeave(at: position, answer, status, now: now, &output)
        }
    }

    mutating func requestRestart(_ status: MemberStatus, now: Instant, _ output: inout TurnOutput) {
        restart.request(&output)
        restart.tick(status, now: now, &output)
    }

    mutating func hostWasSuspended(for span: Instant.Span) { restart.hostWasSuspended(for: span) }
    mutating func cancelRestart(_ output: inout TurnOutput) { restart.cancel(&output) }
    mutating func beginDrain(_ reply: ReplyAddress, now: Instant, _ output: inout TurnOutput) {
        drain.begin(reply, now: now, &output)
    }

    mutating func beginLeave(of name: String, _ reply: ReplyAddress, _ output: inout TurnOutput) {
        guard leaves.count < Self.mostLeaves else { return output.answers.append((reply, .refused(.tooManyRequests))) }
        leaves.append(Leave(name, reply, &output))
    }

    private mutating func advanceLeave(
        at position: Int, _ answer: MemberAnswer?, _ status: MemberStatus, now: Instant, _ output: inout TurnOutput
    ) {
        let isRemoved = removedAt != nil
        guard let outcome = leaves[position].advance(answer, status, isRemoved: isRemoved, now: now, &output) else { return }
        let leave = leaves.remove(at: position)
        if leave.hasDrained(id), !leaves.contains(where: { $0.hasDrained(id) }) { drain.cancel() }
        output.answers.append((leave.reply, .leaveEnded(outcome)))
    }

    // MARK: health and zones

    /// nil unless this member leads. A new leader counts a member as silent until its first response, one round trip later.
    func health(_ raft: RaftNode, _ cluster: Membership, _ alarms: AlarmTable, _ peers: PeerAccess, now: Instant)
        -> ClusterHealth?
    {
        guard raft.role == .leader else { return nil }
        let rule = HealthRule(electionTimeout: electionTimeout)
        let own = FollowerContact(respondedAt: now, caughtUpAt: now, isStopping: raft.isStopping)
        return ClusterHealth(
            members: cluster.members.map { member in
                // A closed connection proves at once what silence would prove later.
                let contact = member.id == id ? own : peers.isConnected(member.id) ? raft.contact(with: member.id) : nil
                let state = rule.state(
                    contact ?? FollowerContact(), isCorrupt: alarms.isRaised(.corrupt, against: member.id),
                    holdsPermit: permits.isHeld(by: member.id, now: now), now: now)
                var entry: ClusterHealth.Entry = ClusterHealth.Entry(
                    id: member.id, isLearner: member.isLearner, state: state, zone: zones[member.id] ?? "")
                // A leader that has never seen the standby caught up knows only a lower bound.
                if member.isStandby, let since = raft.contact(with: member.id)?.caughtUpAt ?? permits.leadingSince {
                    entry.lagSeconds = UInt64(clamping: (now - min(since, now)).nanoseconds / 1_000_000_000)
                }
                return entry
            })
    }

    /// This member's own zone comes from its settings alone, and zones of members that have left are dropped.
    mutating func learnZones(_ reported: [MemberID: String], members: [MemberRecord]) {
        for (member, zone) in reported where member != id { zones[member] = zone }
        zones = zones.filter { [id] entry in entry.key == id || members.contains { $0.id == entry.key } }
    }

    /// Whether the leader has just reported that this member responds and keeps up, which spares it a probe.
    func isVouchedFor(term: Term, now: Instant) -> Bool {
        guard let report = healthReport, !report.health.isEstimate, report.term == term,
            now - report.time < ProgressEvidence.grace
        else { return false }
        return report.health.member(id)?.state == .healthy
    }

    private mutating func pollHealth(_ status: MemberStatus, _ output: inout TurnOutput) {
        // A lone member's own estimate is exact.
        guard healthPollTerm == nil, status.hasLeader, status.membership.members.count > 1 else { return }
        // A leader without reports stays one for its whole term.
        if let report = healthReport, report.health.isEstimate, report.term == status.term { return }
        healthPollTerm = status.term
        output.call(.leader(.clusterHealth), for: .health)
    }

    private mutating func storeHealthReport(_ answer: MemberAnswer, _ status: MemberStatus, now: Instant) {
        guard let term = healthPollTerm.take(), case .clusterHealth(let health) = answer else { return }
        healthReport = HealthReport(health: health, term: term, time: now)
        guard status.role != .leader else { return }
        // Kept for the time when this member leads. A leader that has not heard from a member may not know its zone.
        let known = health.members.filter { !$0.zone.isEmpty || $0.state != .silent }.map { ($0.id, $0.zone) }
        learnZones(Dictionary(known) { first, _ in first }, members: status.membership.members)
    }

    // MARK: restart permits, on the leader

    var hasPermitRequests: Bool { !permitRequests.isEmpty }

    mutating func addPermitRequest(_ reply: ReplyAddress, for member: MemberID, term: Term) {
        permitRequests[reply] = (member, term)
    }
    mutating func dropPermitRequest(_ reply: ReplyAddress) { permitRequests[reply] = nil }

    /// After the request's read index has confirmed the leadership. nil if it is not a request for a permit.
    mutating func decidePermit(
        _ reply: ReplyAddress, _ health: ClusterHealth?, _ raft: RaftNode, now: Instant, _ output: inout TurnOutput
    ) -> MemberAnswer? {
        guard let (member, term) = permitRequests.removeValue(forKey: reply) else { return nil }
        guard raft.term == term, let health else { return .deferred(.noLeader) }
        guard health.member(member) != nil else { return .refused(.memberNotFound) }
        // The quorum that the permit relies on is about to change.
        guard !raft.hasPendingChange else { return .deferred(.membershipChange) }
        if let obstacle = permits.request(for: member, health, now: now) { return .deferred(obstacle) }
        output.events.append(.restartPermitted(member))
        return .done
    }

    // MARK: versions and implementations

    var nextVersionQuery: Instant? { isPublished ? implementations.nextQuestion : nil }

    /// nil while it is unknown.
    func implementation(of member: MemberID, _ peers: PeerAccess) -> PeerImplementations.Implementation? {
        implementations.implementation(of: member, connection: peers.currentConnection(member))
    }

    var lastSeenAsEtcd: Set<MemberID> { implementations.lastSeenAsEtcd }
    mutating func forgetImplementations() { implementations.forget() }
    func mayAskVersions(_ now: Instant) -> Bool { implementations.mayAsk(now) }

    /// Queries the other members for their versions, which also name their implementations.
    mutating func askVersions(_ cluster: Membership, _ peers: PeerAccess, now: Instant, _ output: inout TurnOutput) {
        var connections: [MemberID: UInt64] = [:]
        for member in cluster.members where member.id != id { connections[member.id] = peers.currentConnection(member.id) }
        output.versionQuestion = implementations.ask(connections, now: now)
    }

    /// Queries the others if the implementation of one that is connected is unknown.
    mutating func identifyPeers(_ cluster: Membership, _ peers: PeerAccess, now: Instant, _ output: inout TurnOutput) {
        guard now >= nextIdentification else { return }
        nextIdentification = now + .seconds(1)
        if hasUnknownPeer(cluster, peers), implementations.isQuestionDue(now, isSomebodyNew: false) {
            askVersions(cluster, peers, now: now, &output)
        }
    }

    /// Before its own publication, this member may still be replaying an older membership.
    mutating func reviewLockClaims(_ cluster: Membership, _ peers: PeerAccess, now: Instant, _ output: inout TurnOutput) {
        guard lockClaims.era == nil, isPublished else { return }
        let others: [MemberRecord] = cluster.members.filter { [id] in $0.id != id }
        guard lockClaims.review(others, isConnected: peers.isConnected, mayQuery: mayAskVersions(now), now: now) else { return }
        askVersions(cluster, peers, now: now, &output)
    }

    private func hasUnknownPeer(_ cluster: Membership, _ peers: PeerAccess) -> Bool {
        cluster.members.contains { $0.id != id && peers.isConnected($0.id) && implementation(of: $0.id, peers) == nil }
    }

    /// A leader's part in each turn. Returns what to propose.
    mutating func watchVersions(
        _ cluster: Membership, hasLeases: Bool, _ peers: PeerAccess, now: Instant, _ output: inout TurnOutput
    )
        -> [OwnRequest]
    {
        guard isPublished else { return [] }
        if cluster.members.count == 1 { return versionProposals(cluster, [:]) }
        // The peer on a new connection is queried at once, because lease checkpoints wait for its response.
        let isSomebodyNew = hasLeases && hasUnknownPeer(cluster, peers)
        if implementations.isQuestionDue(now, isSomebodyNew: isSomebodyNew) { askVersions(cluster, peers, now: now, &output) }
        return []
    }

    /// Returns what a leader is to propose.
    mutating func recordVersions(_ answers: [MemberID: PeerVersions], to question: UInt64, _ cluster: Membership) -> [OwnRequest]
    {
        implementations.heard(answers, to: question)
        lockClaims.heard(answers)
        return isPublished ? versionProposals(cluster, answers) : []
    }

    private func versionProposals(_ cluster: Membership, _ answers: [MemberID: PeerVersions]) -> [OwnRequest] {
        let others = cluster.members.filter { $0.id != id }.map { answers[$0.id]?.server }
        let downgrade = cluster.record.downgrade
        let next = versionRule.next(present: cluster.clusterVersion, others: others, downgrade: downgrade)
        return (next.map { [.clusterVersion($0)] } ?? []) + (versionRule.isOver(downgrade, others: others) ? [.endDowngrade] : [])
    }
}
