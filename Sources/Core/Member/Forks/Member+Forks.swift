import Host
import Raft
import Records

/// Connects ``ForkDetector`` with Raft's messages and the other members' requests.
extension Member {
    /// Beyond this many, requests are answered without a confirmation.
    private static let mostHistoryRequests: Int = 64

    private var isQuorumByItself: Bool { isOnlyVoter && (raft.leader == 0 || raft.role == .leader) }

    private func forkContext(_ now: Instant) -> ForkDetector.Context {
        ForkDetector.Context(
            members: machine.membership.members, isOnlyVoter: isQuorumByItself, isLeader: raft.role == .leader,
            hasLiveLeader: raft.isLeaderAlive(now), peers: peers, now: now)
    }

    func historyReport(isConfirmed: Bool = false, now: Instant) -> HistoryReport {
        let record: MembershipRecord = machine.membership.record
        // Raft's configuration decides, because records that etcd has written may contradict it.
        var members: [MemberRecord] = record.members.filter {
            confState.voters.contains($0.id) || confState.learners.contains($0.id)
        }
        for at in members.indices { members[at].isLearner = confState.learners.contains(members[at].id) }
        var report = HistoryReport(member: settings.memberID, members: members, removed: record.removed)
        let isLed: Bool = isConfirmed || raft.isLeaderAlive(now) && (isOnlyVoter || raft.term(at: raft.applied) == raft.term)
        report.leader = isLed ? raft.leader : 0
        report.term = raft.term
        report.hasPendingChange = false
        raft.forEachUnapplied { if $0.kind != .normal { report.hasPendingChange = true } }
        report.isConfirmed = isConfirmed
        report.isContradicted = isContradicted
        return report
    }

    /// The membership follows from the log, so it is incomplete until the committed entries have been applied again.
    func replayBeforeMeeting(_ inbox: Inbox, now: Instant) throws(MemberFailure) {
        if !startup.hasReplayed, !inbox.isEmpty, peers.comparesHistories { try carryOutEffects(now: now) }
    }

    /// An only voter can confirm a fork only once it leads. Clients that have waited for its start would be served before that.
    func postponesStartForFork(now: Instant) -> Bool {
        isQuorumByItself && forks.mayYieldSoon(now: now) && startup.waitsForComparison(now: now)
    }

    // MARK: messages

    func isOfSameHistory(_ message: Message, now: Instant) -> Bool {
        guard !isContradicted else { return false }
        guard
            forks.blocked.contains(message.from)
                || forks.isConsequential(message, raft, isOnlyVoter: isQuorumByItself, looksNew: looksNewlyBootstrapped)
        else {
            return true
        }
        return !peers.comparesHistories || forks.admits(message, forkContext(now))
    }

    /// The messages whose receivers may get them.
    func toSameHistory(_ messages: [Message], now: Instant) -> [Message] {
        guard !isContradicted else { return [] }
        guard isQuorumByItself || !forks.blocked.isEmpty, peers.comparesHistories else { return messages }
        let context: ForkDetector.Context = forkContext(now)
        return messages.filter { message in
            if forks.maySend(to: message.to, context) { return true }
            if message.kind == .snapshot { raft.reportSnapshot(message.to, succeeded: false) }
            return false
        }
    }

    /// Throws unless the error shows that the leader, and not this member, has lost entries.
    func keepData(after error: RaftError) throws(MemberFailure) {
        guard case .conflictBelowCommit(let index, _) = error else { throw .raft(error) }
        do { try ContradictionRecord.write(opening.disk, opening.directory) } catch { throw .disk(error) }
        isContradicted = true
        raft.commitWholeLog()
        forks.checkAll()
        output.events.append(.contradicted(index: index))
    }

    func take(_ response: DigestResponse, from member: MemberID, round: UInt64, now: Instant) {
        guard let response = forks.screen(response, from: member, round: round, forkContext(now)) else { return }
        perform(integrity.record(response, from: member, round: round, integrityContext, &output))
    }

    // MARK: checks

    func met(_ stranger: MemberRecord, now: Instant) {
        if peers.comparesHistories { forks.met(stranger, forkContext(now)) }
    }

    /// A quorum is asked only if the reports may conflict, because a new leader may need the requester for its quorum.
    func reportHistory(to other: HistoryReport, _ reply: ReplyAddress, now: Instant) {
        let own: HistoryReport = historyReport(now: now)
        if other.isContradicted, own.stage(of: other.member) != .removed { forks.offered(other, forkContext(now)) }
        guard own.mayConflict(with: other) else { return output.answers.append((reply, .history(own))) }
        if own.stage(of: other.member) != .removed { forks.offered(other, forkContext(now)) }
        confirmHistory(reply, now: now)
    }

    func confirmHistory(_ reply: ReplyAddress, now: Instant) {
        let own: HistoryReport = historyReport(now: now)
        guard own.leader != 0 || own.isOnlyVoter, historyRequests.count < Self.mostHistoryRequests else {
            return output.answers.append((reply, .history(own)))
        }
        historyRequests.insert(reply)
        reads.add(reply, deadline: now + settings.requestTimeout, returnsData: false)
    }

    func takeHistory(_ answer: MemberAnswer, check: UInt64, now: Instant) throws(MemberFailure) {
        let report: HistoryReport? = if case .history(let report) = answer { report } else { nil }
        if let report { try abstainIfKnown(to: report, now: now) }
        forks.handle(report, check: check, historyReport(now: now), now: now, &output)
    }

    /// Takes in what has waited for a check. Throws once this member has yielded.
    func checkHistories(now: Instant) throws(MemberFailure) {
        forks.endHolds(now: now, &output)
        for (peer, held) in forks.takeReleased() {
            switch held {
            case .message(let message): try step([message], now: now)
            case .digest(let round, let response): take(response, from: peer, round: round, now: now)
            }
        }
        guard let cluster = forks.trueCluster else { return }
        if yield == nil {
            try ForkRecord.write(cluster, opening.disk, opening.directory)
            yield = Yield(isOnlyVoter: isOnlyVoter, electionTimeout: settings.electionTimeout, now: now)
        }
        let isCommitted: Bool = !machine.store.hasChanges && machine.store.groupsInFlight == 0
        if yield?.isOver(isCommitted: isCommitted, now: now) == true { throw .forked }
        if machine.store.hasChanges { pageFile.commit(by: now) }
    }

    func beginHistoryChecks(now: Instant) {
        if forks.isCheckDue(now) { forks.beginChecks(historyReport(now: now), forkContext(now), &output) }
    }

    func reviewHistories(now: Instant) {
        if peers.comparesHistories { forks.review(removed: machine.membership.record.removed, forkContext(now), &output) }
    }
}
