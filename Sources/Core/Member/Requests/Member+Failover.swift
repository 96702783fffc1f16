import EtcdAPI
import Host
import Raft

/// What becomes of forwarded writes when the leader's process exits. A write is proposed again only if it never left this process.
extension Member {
    private static let resendsPerHeartbeat: Int64 = 5

    func note(_ outcome: ProposalOutcome, of id: UInt64, origin: ProposalOrigin = ProposalOrigin()) {
        guard case .forwarded(let leader) = outcome else { return }
        waiting.setForwarding(of: id, WaitingRequests.Forwarding(leader: leader, term: raft.term, origin: origin))
    }

    func peerIsDown(_ member: MemberID, now: Instant) {
        if raft.reportDown(member, now: now) { output.events.append(.leaderDown(member)) }
        // The other voters may have elected a leader before this report arrived. A leader that handed over has passed its proposals on.
        guard settings.preVote, waiting.lostLeader == nil, let term = waiting.forwarded(to: member).last?.term,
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
            refuseProposals(waiting.forwarded(to: lost.id).map(\.id), .timeoutDueToLeaderFail)
        }
    }

    /// Queues again those of the proposals that a client of this member still waits for. The others may include its publication.
    func requeue(_ messages: [Raft.Message], now: Instant) {
        let pause = Instant.Span(nanoseconds: settings.heartbeatInterval.nanoseconds / Self.resendsPerHeartbeat)
        for message in messages {
            queued.pause = (message.to, now + pause)
            for entry in message.entries where entry.kind == .normal {
                guard let id = (try? InternalRaftRequest(decoding: entry.data))?.header?.id,
                    let forwarding = waiting.forwarding(of: id), forwarding.leader == message.to
                else {
                    ownProposals.forgetPublication()
                    continue
                }
                waiting.setForwarding(of: id, nil)
                queued.window.forgetBatches(sentBy: now)
                let proposal = QueuedProposals.Proposal(id: id, payload: entry.data, origin: forwarding.origin)
                refuseProposals(queued.add(proposal), .tooManyRequests)
            }
        }
    }
}
