import EtcdAPI
import Host
import Raft

/// What becomes of writes when the leader, or the stream to it, fails. A write is proposed again only if it never left this process, or
/// if its ``ProposalFence`` proves that it was lost and its client still waits.
extension Member {
    private static let resendsPerHeartbeat: Int64 = 5
    /// Until a new stream with TLS is up, or a dial that was reset has been repeated and refused.
    private static let roundTripsPerRedial: Int64 = 4

    private var resendPause: Instant.Span {
        Instant.Span(nanoseconds: settings.heartbeatInterval.nanoseconds / Self.resendsPerHeartbeat)
    }

    /// What Raft takes now, without a fence and without the payload for a resend. nil at an only voter, which loses no proposal.
    var currentAttempt: WaitingRequests.Attempt? {
        isOnlyVoter ? nil : WaitingRequests.Attempt(leader: raft.leader, fence: raft.fence)
    }

    func noteAttempts(of proposals: [QueuedProposals.Proposal], canFence: Bool, now: Instant) {
        // An earlier sync in this turn may have left `now` far behind.
        let proposed: Instant = leadership.timing?.now() ?? now
        let synced: Instant.Span = leadership.totalSyncTime
        let common: WaitingRequests.Attempt? = currentAttempt
        let canProveLoss: Bool = canFence || raft.role == .leader
        for proposal in proposals {
            let origin: ProposalOrigin = proposal.origin
            var attempt: WaitingRequests.Attempt? = common
            attempt?.origin = origin
            attempt?.isFenced = canFence && origin.isResendable
            if canProveLoss, origin.isResendable { attempt?.payload = proposal.payload }
            let timing: WaitingRequests.Timing? = origin.timedAfter.map {
                WaitingRequests.Timing(reportedAfter: $0, proposed: proposed, synced: synced)
            }
            waiting.proposed(proposal.id, attempt, timing: timing)
        }
    }

    // MARK: fenced proposals

    /// Whether a follower's proposals can be fenced now. After the stream has ended, they wait a moment for the next stream or leader.
    func prepareFence(now: Instant) -> Bool {
        guard raft.role == .follower, raft.leader != 0 else { return false }
        let support: FenceSupport = peers.fenceSupport(raft.leader)
        if support.isAvailable { return true }
        guard let interruption = support.interruptedAt else { return false }
        let roundTrip: Instant.Span = peers.linkTimes(raft.leader).shortest ?? .seconds(0)
        let redial: Int64 = min(Self.roundTripsPerRedial * roundTrip.nanoseconds, 2 * settings.electionTimeout.nanoseconds)
        let end: Instant = interruption + settings.heartbeatInterval + Instant.Span(nanoseconds: redial)
        if now < end { queued.pause = (raft.leader, min(end, now + resendPause)) }
        return false
    }

    func peerIsUnreachable(_ member: MemberID) {
        raft.reportUnreachable(member)
        if member == raft.leader { requestEpochAfterInterruption() }
    }

    /// Also for when a leader is found: the stream may have ended while this member had given up on that same leader.
    func requestEpochAfterInterruption() {
        guard raft.leader != 0, let time = peers.fenceSupport(raft.leader).interruptedAt else { return }
        if exchange(&waiting.handledInterruption, with: time) != time { raft.requestNextEpoch() }
    }

    /// Only the event loop knows whether a client still waits, so it decides on each resend.
    func reportLostProposals() {
        guard waiting.count > 0, let settled = raft.settledFence else { return }
        for (id, reply) in waiting.markLost(below: settled) { output.answers.append((reply, .lost(id))) }
    }

    func resend(_ ids: [UInt64], now: Instant) {
        queued.window.forgetBatches(sentBy: now)
        for id in ids {
            guard let attempt = waiting.attempt(of: id), attempt.isLost, let payload = attempt.payload else { continue }
            waiting.forgetAttempt(of: id)
            machine.counts.resentProposals += 1
            enqueueOrHold(QueuedProposals.Proposal(id: id, payload: payload, origin: attempt.origin), now: now)
        }
    }

    // MARK: other proposals

    func peerIsDown(_ member: MemberID, now: Instant) {
        if raft.reportDown(member, now: now) { output.events.append(.leaderDown(member)) }
        // The other voters may have elected a leader before this report arrived. A leader that handed over has passed its proposals on.
        guard settings.preVote, waiting.lostLeader == nil, let term = waiting.unfenced(at: member).last?.term,
            raft.transferTerm <= term
        else { return }
        waiting.lostLeader = WaitingRequests.LostLeader(id: member, term: term, deadline: now + settings.heartbeatInterval)
    }

    /// Writes that the lost leader had replicated are applied before the next leader's first entry, and succeed. The others fail then, or after
    /// a heartbeat interval. They are in doubt, because that leader may be alive behind a firewall.
    func failProposalsInDoubt(now: Instant) {
        guard let lost = waiting.lostLeader else { return }
        if raft.leader == lost.id, !raft.suspectsLeader {
            waiting.lostLeader = nil
        } else if now >= lost.deadline || raft.term(at: raft.applied) ?? 0 > lost.term {
            waiting.lostLeader = nil
            refuseProposals(waiting.unfenced(at: lost.id).map(\.id), .timeoutDueToLeaderFail)
        }
    }

    /// Queues again those of the proposals that a client of this member still waits for. The others may include its publication.
    func requeue(_ messages: [Raft.Message], now: Instant) {
        for message in messages {
            queued.pause = (message.to, now + resendPause)
            for entry in message.entries where entry.kind == .normal {
                guard let id = (try? InternalRaftRequest(decoding: entry.data))?.header?.id,
                    let attempt = waiting.attempt(of: id), attempt.leader == message.to, !attempt.isLost,
                    // The message may belong to an earlier attempt.
                    ProposalFence(of: message) == (attempt.isFenced ? attempt.fence : nil)
                else {
                    ownProposals.forgetPublication()
                    continue
                }
                waiting.forgetAttempt(of: id)
                queued.window.forgetBatches(sentBy: now)
                let proposal = QueuedProposals.Proposal(id: id, payload: entry.data, origin: attempt.origin)
                refuseProposals(queued.add(proposal), .tooManyRequests)
            }
        }
    }
}
