import Bytes
import EtcdAPI
import Host
import MVCC
import Raft
import StateMachine

/// Clients' requests: proposals, reads, and what the member answers from what it knows.
extension Member {
    /// Committed entries not applied yet, past which proposals are refused (etcd's `maxGapBetweenApplyAndCommitIndex`).
    private static let largestApplyGap: UInt64 = 5000

    /// Changes that wait for the page file, past which proposals are refused: a hung page file must not fill the memory.
    private static let largestBacklog = (changes: 1_000_000, bytes: 256 << 20)

    private var isOverloaded: Bool {
        raft.commit > raft.applied + Member.largestApplyGap || machine.store.openByteCount >= Member.largestBacklog.bytes
            || machine.store.openChangeCount >= Member.largestBacklog.changes
    }

    var pageFileBacklog: PageFileBacklog {
        let store = machine.store
        guard store.groupsInFlight > 0 else { return .normal }
        return compactor.isOutpaced(machine)
            ? .outpaced : PageFileBacklog(bytes: store.openByteCount, changes: store.openChangeCount)
    }

    func accept(_ requests: [ClientRequest], now: Instant) {
        adaptProposalWindow(now)
        for request in requests {
            if case .propose(let payload, let id, let afterCompaction) = request.command {
                progress.writeArrived(now: now)
                if isOverloaded {
                    refuse(request.reply, .tooManyRequests)
                    continue
                }
                waiting.add(
                    id, WaitingRequests.Request(reply: request.reply, afterCompaction: afterCompaction),
                    deadline: now + settings.requestTimeout)
                enqueueOrHold(QueuedProposals.Proposal(id: id, payload: payload, origin: request.origin), now: now)
            } else {
                carryOut(request, now: now)
            }
        }
        askForReadIndex(now)
        proposeQueued(now: now)
    }

    private func carryOut(_ request: ClientRequest, now: Instant) {
        let reply = request.reply
        switch request.command {
        case .propose: preconditionFailure("proposals are taken together")
        case .ping: output.answers.append((reply, .done))
        case .withdraw(let ids):
            let lost: [UInt64] = ids.filter { waiting.attempt(of: $0)?.isLost == true }.sorted()
            refuseProposals(lost + queued.remove(ids) + fileSizeLimit.remove { ids.contains($0.id) }, .canceled)
            output.answers.append((reply, .done))
        case .resend(let ids):
            resend(ids, now: now)
            output.answers.append((reply, .done))
        case .renewLease(let id): leases.renew(id, reply, now: now)
        case .leaseTimeToLive(let id, let keys): output.answers.append((reply, timeToLive(of: id, keys: keys, now: now)))
        case .findLease(let id): output.answers.append((reply, machine.leases.contains(id) ? .done : .refused(.leaseNotFound)))
        case .listLeases:
            beginLongStep()
            output.answers.append((reply, .leases(machine.leases.list(now: now))))
        case .mayAccess(let access, let ids, let user, let revision):
            if ids.count > 1 { beginLongStep() }
            let refusal: EtcdError? = machine.refusal(of: access, toKeysOf: ids, user, at: revision)
            output.answers.append((reply, refusal.map(MemberAnswer.refused) ?? .done))
        case .changeMembership(let change, let report): changeMembership(change, leaderReport: report, reply, now: now)
        case .clusterHealth:
            output.answers.append((reply, clusterHealth(now: now).map(MemberAnswer.clusterHealth) ?? .refused(whyNotLeading)))
        case .announceStop:
            raft.announceStop()
            output.answers.append((reply, .done))
        case .autoPromote(let id, let allowsTwoVoters): autoPromote(id, allowsTwoVoters: allowsTwoVoters, reply, now: now)
        case .requestRestartPermit(let id): requestRestartPermit(for: id, reply, now: now)
        case .restart:
            membership.requestRestart(status, now: now, &output)
            output.answers.append((reply, .done))
        case .cancelRestart:
            membership.cancelRestart(&output)
            output.answers.append((reply, .done))
        case .learnZones(let reported):
            membership.learnZones(reported, members: machine.membership.members)
            output.answers.append((reply, .done))
        case .drain: membership.beginDrain(reply, now: now, &output)
        case .leave(let name): membership.beginLeave(of: name, reply, &output)
        case .seat(let wanted, let report): seat(wanted, leaderReport: report, reply, now: now)
        case .headroom: output.answers.append((reply, noSpaceClearing.hasHeadroom ? .done : .refused(.noSpace)))
        case .history(let other): reportHistory(to: other, reply, now: now)
        case .confirmHistory: confirmHistory(reply, now: now)
        case .moveLeader(let target): moveLeader(to: target, reply, now: now)
        case .takeLeadership: transferLeadership(to: settings.memberID, reply, now: now)
        case .handOverLeadership: handOverLeadership(reply, now: now)
        case .readIndex: reads.add(reply, deadline: now + settings.requestTimeout)
        case .commitPages: pageFile.waitForNextGroup(reply)
        case .repair(let source, let token): integrity.beginRepair(from: source, token: token, reply, integrityContext, &output)
        case .defragment: defragmenter.request(reply, machine.store)
        case .defragmentationTurn:
            output.answers.append((reply, autoDefragmentation.isClaiming || defragmenter.isRunning ? .deferred(.turn) : .done))
        }
    }

    func refuse(_ reply: ReplyAddress, _ error: EtcdError) { output.answers.append((reply, .refused(error))) }

    /// What a member that does not lead says to requests for leaders.
    var whyNotLeading: EtcdError { raft.leader == 0 ? .noLeader : .notLeader }

    // MARK: proposals

    /// Proposes one of the member's own requests. Returns false if Raft refuses it.
    @discardableResult
    func propose(_ request: OwnRequest) -> Bool {
        (request != .publish || queued.pause == nil) && ownProposals.propose(request, &raft, machine, now: turnStart)
    }

    /// Proposes what the window admits of what has come and what waited.
    func proposeQueued(now: Instant) {
        if let pause = queued.pause, pause.end <= now || pause.leader != raft.leader { queued.pause = nil }
        guard !queued.isEmpty else { return }
        limitProposalsToQuota(now: now)
        queued.window.forgetBatches(sentBy: now + Instant.Span(nanoseconds: -settings.electionTimeout.nanoseconds))
        let proposals = queued.admit(backlog: pageFileBacklog)
        guard !proposals.isEmpty else { return }
        let canFence: Bool = prepareFence(now: now)
        guard queued.pause == nil else { return }
        do throws(Refusal) {
            try propose(proposals, canFence: canFence)
            noteAttempts(of: proposals, canFence: canFence, now: now)
            queued.proposed(isTaken: true, now: now)
        } catch {
            switch error {
            case .noLeader, .notLeader, .transferringLeadership: break
            case .tooManyUncommittedBytes, .tooManyPendingReads, .notMember, .changePending, .invalidChange, .notVoter:
                queued.proposed(isTaken: false, now: now)
                refuseProposals(proposals.map(\.id), EtcdError(error))
            }
        }
    }

    /// A proposal that is not resent gets no fence, so that a leader which hands over can still pass it on. A follower forwards either
    /// all groups or none.
    private func propose(_ proposals: [QueuedProposals.Proposal], canFence: Bool) throws(Refusal) {
        var rest: ArraySlice<QueuedProposals.Proposal> = proposals[...]
        while let isResendable = rest.first?.origin.isResendable {
            let group = canFence ? rest.prefix { $0.origin.isResendable == isResendable } : rest
            try raft.propose(group.map(\.payload), fenced: canFence && isResendable)
            rest = rest.dropFirst(group.count)
        }
    }

    func adaptProposalWindow(_ now: Instant) {
        let longestLatency = Instant.Span(nanoseconds: settings.electionTimeout.nanoseconds / 4)
        queued.window.adapt(now: now, hasBacklog: queued.hasBacklog, longestLatency: longestLatency)
    }

    func refuseProposals(_ ids: [UInt64], _ error: EtcdError) {
        for id in ids {
            machine.counts.failedProposals += 1
            if let request = waiting.take(id) { refuse(proposal: id, request, error) }
        }
    }

    private func refuse(proposal id: UInt64, _ request: WaitingRequests.Request, _ error: EtcdError) {
        guard let attempt = request.attempt, attempt.origin.awaitsOutcome, !attempt.isLost else {
            return refuse(request.reply, error)
        }
        waiting.doubtful.add(id, request.reply, now: turnStart)
        output.answers.append((request.reply, .inDoubt(error)))
    }

    func giveUpDoubtfulProposals(now: Instant) {
        for reply in waiting.doubtful.expire(hasLeader: raft.leader != 0, now: now) { refuse(reply, .timeout) }
    }

    func answerLateProposals(now: Instant) {
        refuseLongHeldWrites(now: now)
        var late: [(id: UInt64, request: WaitingRequests.Request, deadline: Instant)] = []
        waiting.expire(now) { late.append(($0, $1, $2)) }
        guard !late.isEmpty else { return }
        let unsent = Set(queued.remove(Set(late.map(\.id))))
        for (id, request, deadline) in late {
            machine.counts.failedProposals += 1
            // What no leader ever heard of is not said to be lost on the way.
            refuse(proposal: id, request, unsent.contains(id) ? .deadlineExceeded : leadership.timeoutError(deadline))
        }
    }

    // MARK: reads

    /// Without a leader the question stays, and is asked when there is one.
    func askForReadIndex(_ now: Instant) {
        if let question = reads.dueQuestion(now) {
            try? raft.readIndex(question, askingAllAt: now + PendingReads.patienceWithQuickest)
        }
    }

    func answerReads(_ now: Instant) {
        for reply in reads.takeAnswerable(applied: raft.applied) {
            guard reply != ProgressEvidence.probeAddress else {
                hasNewEvidence = progress.probePassed(now: now)
                continue
            }
            let answer = answerAfterReadIndex(reply, now: now)
            output.answers.append((reply, answer))
        }
        var hasExpired = false
        reads.expire(now) {
            guard $0 != ProgressEvidence.probeAddress else { return progress.probeFailed() }
            membership.dropPermitRequest($0)
            historyRequests.remove($0)
            refuse($0, .timeout)
            hasExpired = true
        }
        if hasExpired { output.events.append(.readsTimedOut(after: settings.requestTimeout)) }
    }
}
