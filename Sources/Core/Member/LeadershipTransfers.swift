import EtcdAPI
import Host
import Raft

/// Transfers of leadership that somebody waits for, and when this member may next give leadership away of its own accord.
///
/// Each request is answered: when its target leads, or at its deadline.
struct LeadershipTransfers {
    struct Request {
        let target: MemberID
        let reply: ReplyAddress
        let deadline: Instant
        /// Of a leader that stops: everybody it has tried so far. nil when a client asked.
        let triedBeforeStop: [MemberID]?
    }

    /// While leadership is on its way elsewhere nothing can be proposed, so a leader that is not fit for it does not try all the time.
    private static let pause = Instant.Span.seconds(10)

    private var requests: [Request] = []
    private(set) var nextAttempt: Instant

    init(now: Instant) { nextAttempt = now }

    var count: Int { requests.count }
    var nextDeadline: Instant? { requests.lazy.map(\.deadline).min() }

    mutating func add(_ request: Request) { requests.append(request) }

    /// Empties the list. What cannot be answered yet is to be added again.
    mutating func takeAll() -> [Request] {
        guard !requests.isEmpty else { return [] }
        defer { requests = [] }
        return requests
    }

    /// Whether a leader that is not fit for it may try to give leadership away now; then not again for a while.
    mutating func mayAttempt(_ now: Instant) -> Bool {
        guard now >= nextAttempt else { return false }
        nextAttempt = now + LeadershipTransfers.pause
        return true
    }
}

extension Member {
    // MARK: asked for

    func moveLeader(to target: MemberID, _ reply: ReplyAddress, now: Instant) {
        guard raft.role == .leader else { return refuse(reply, .notLeader) }
        guard machine.membership.voters.contains(where: { $0.id == target }) else { return refuse(reply, .badLeaderTransferee) }
        transferLeadership(to: target, reply, now: now)
    }

    /// Before a stop. Answered when this member leads no longer, or cannot help it.
    func handOverLeadership(_ reply: ReplyAddress, tried: [MemberID] = [], now: Instant) {
        guard raft.role == .leader, let next = bestSuccessor(now: now, where: { peers.isConnected($0) && !tried.contains($0) })
        else {
            return output.answers.append((reply, .done))
        }
        transferLeadership(to: next, reply, beforeStop: tried + [next], now: now)
    }

    func transferLeadership(
        to target: MemberID, _ reply: ReplyAddress, beforeStop tried: [MemberID]? = nil, now: Instant
    ) {
        if target != settings.memberID { writeCheckpointsBeforeTransfer(now: now) }
        do throws(Refusal) { try raft.transferLeadership(to: target, now: now) } catch {
            return refuse(reply, EtcdError(error))
        }
        // Raft gives the target an election timeout; only a client waits longer, as it does with etcd.
        let patience = tried == nil ? settings.requestTimeout : settings.electionTimeout
        transfers.add(.init(target: target, reply: reply, deadline: now + patience, triedBeforeStop: tried))
    }

    func answerTransfers(now: Instant) {
        for request in transfers.takeAll() {
            if raft.leader == request.target {
                output.answers.append((request.reply, .done))
            } else if let tried = request.triedBeforeStop, raft.role == .leader, hasFailed(request) {
                handOverLeadership(request.reply, tried: tried, now: now)
            } else if request.deadline <= now {
                refuse(request.reply, .timeout)
            } else {
                transfers.add(request)
            }
        }
    }

    /// Whether it is of no use to wait: the target may be stopping as well.
    private func hasFailed(_ request: LeadershipTransfers.Request) -> Bool {
        raft.status.transferTarget != request.target || !peers.isConnected(request.target)
    }

    /// The voter that holds the most of the log, among those that were heard of lately. A healthy one comes first, and among those
    /// one whose disk is not slow.
    private func bestSuccessor(now: Instant, where isSuitable: (MemberID) -> Bool) -> MemberID? {
        let health = clusterHealth(now: now)
        // Each quorum check clears `isRecentlyActive` for all followers, until their next response.
        let recently = Instant.Span(nanoseconds: settings.electionTimeout.nanoseconds / 2)
        let candidates = raft.status.peers.filter { peer in
            let hasResponded = raft.contact(with: peer.id)?.respondedAt.map { now - $0 <= recently } ?? false
            return peer.id != settings.memberID && !peer.isLearner && (peer.isRecentlyActive || hasResponded)
                && isSuitable(peer.id)
        }
        let healthy = candidates.filter { health?.member($0.id)?.state == .healthy }
        let slower = diskReports.slowerFollowers
        let fast = healthy.filter { !slower.contains($0.id) }
        return [fast, healthy, candidates].first { !$0.isEmpty }?.max { ($0.match, $1.id) < ($1.match, $0.id) }?.id
    }

    // MARK: of its own accord

    /// A leader that stood still for longer than an election timeout may have been replaced without knowing it.
    func stepDownAfterStall(now: Instant) {
        defer { turnStart = now }
        // A turn may sync twice. The entries that it sent in between have restarted the followers' election timers.
        let sent = leaderSync?.sentAt ?? turnStart
        let pause = max(sent - turnStart, now - sent)
        guard raft.role == .leader, !isOnlyVoter, pause > settings.electionTimeout else { return }
        raft.stepDown(.diskStalled, now: now)
        output.events.append(.stalled(pause))
    }

    /// A leader whose page file takes longer than an election timeout for one commit, and than is usual there, lets another member lead,
    /// before what it cannot commit fills its memory. It goes on as a follower: the log is the truth, and its disk is fine.
    func leaveLeadershipIfPageFileHangs(now: Instant) {
        guard let due = pageFileHangDue, due <= now, let began = pageFile.began, giveLeadershipAway(now: now) else { return }
        output.events.append(.stalled(now - began))
    }

    /// When a commit that is under way has taken too long for a leader of others.
    var pageFileHangDue: Instant? {
        guard raft.role == .leader, !isOnlyVoter, let began = pageFile.began,
            let due = pageFile.hangs(electionTimeout: settings.electionTimeout)
        else { return nil }
        return max(due, began + CommitStallDetector.patience(walSync: diskReports.longestOwnSync), transfers.nextAttempt)
    }

    /// A leader whose data is wrong could supply nobody with a snapshot.
    func leaveLeadershipIfCorrupt(now: Instant) {
        if isKnownCorrupt { _ = giveLeadershipAway(now: now) }
    }

    func moveLeadershipToPreferredZone(now: Instant) {
        guard placement.isCheckDue(now), raft.status.transferTarget == 0, let health = clusterHealth(now: now),
            let next = placement.successor(of: settings.memberID, health, slowDisks: diskReports.slowerFollowers, now: now)
        else { return }
        writeCheckpointsBeforeTransfer(now: now)
        guard (try? raft.transferLeadership(to: next.id, now: now)) != nil else { return }
        output.events.append(.movingLeadership(to: next.id, zone: next.zone))
    }

    /// False where nobody whose data is sound can take over, or not now.
    func giveLeadershipAway(now: Instant) -> Bool {
        guard transfers.mayAttempt(now) else { return false }
        guard let next = bestSuccessor(now: now, where: { !machine.alarms.isRaised(.corrupt, against: $0) }) else { return false }
        return (try? raft.transferLeadership(to: next, now: now)) != nil
    }
}
