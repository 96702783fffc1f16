import EtcdAPI
import Host
import Raft

/// Connects ``Leadership`` with Raft.
extension Member {
    func leadershipChanged(_ change: LeadershipChange, now: Instant) {
        output.events.append(.leadership(change))
        queued.window.forgetBatches(sentBy: now)
        if leadership.changed(leader: change.leader, now: now) { reads.askAgain(now) }
        if change.leader != 0 { ownProposals.forgetPublication() }
        if waiting.count > 0 { requestEpochAfterInterruption() }
        leases.leadershipChanged()
        progress.leaderChanged(hasLeader: change.leader != 0, now: now)
        membership.leadershipChanged(isLeader: change.role == .leader, now: now)
        if change.role != .leader {
            machine.leases.demote()
            if change.stepDownReason != nil { ownProposals.steppedDown() }
        }
    }

    // MARK: on request

    func moveLeader(to target: MemberID, _ reply: ReplyAddress, now: Instant) {
        guard raft.role == .leader else { return refuse(reply, .notLeader) }
        guard machine.membership.voters.contains(where: { $0.id == target }) else { return refuse(reply, .badLeaderTransferee) }
        transferLeadership(to: target, reply, now: now)
    }

    func transferLeadership(to target: MemberID, _ reply: ReplyAddress, now: Instant) {
        do throws(Refusal) { try transferLeadership(to: target, savesLeaseTimes: target != settings.memberID, now: now) } catch {
            return refuse(reply, EtcdError(error))
        }
        leadership.beganTransfer(to: target, .requested)
        leadership.awaitTransfer(to: target, reply, tried: nil, now: now)
    }

    /// Before a stop. Responds when this member no longer leads, or has no successor left to try.
    func handOverLeadership(_ reply: ReplyAddress, tried: [MemberID] = [], now: Instant) {
        guard let next = handOver(because: .stop(tried: tried), now: now) else { return output.answers.append((reply, .done)) }
        leadership.awaitTransfer(to: next, reply, tried: tried + [next], now: now)
    }

    func answerTransfers(now: Instant) {
        guard leadership.transferCount > 0 else { return }
        for (reply, tried) in leadership.finishTransfers(raft, peers, now: now, &output) {
            handOverLeadership(reply, tried: tried, now: now)
        }
    }

    // MARK: without a request

    /// Runs before a turn accepts proposals: another slow sync would use up the election timeout that Raft allows for a transfer.
    func reviewLastTurn(now: Instant) {
        guard let evidence = leadership.slowDisk(term: raft.term, voters: confState.voters), stopPreparation == nil else {
            return
        }
        handOver(because: .outperformed(evidence), now: now)
    }

    /// Without it, a slow WAL goes unnoticed and appends are not paced.
    public func measureSyncs(with timing: SyncTiming) { leadership.timing = timing }

    var commitHangDeadline: Instant? { raft.role == .leader && !isOnlyVoter ? leadership.hangDeadline(of: pageFile) : nil }

    func handOverIfUnfitOrMisplaced(now: Instant) {
        if let due = commitHangDeadline, due <= now, let began = pageFile.began {
            handOver(because: .hangingCommit(now - began), now: now)
        }
        if let successor = leadership.overdueSuccessor(raft) { raft.abdicate(to: successor, now: now) }
        reviewLinks(now: now)
        guard raft.role == .leader, raft.applied == raft.commit else { return }
        if leadership.isZoneCheckDue(now) { handOver(because: .preferredZone, now: now) }
        if isKnownCorrupt { handOver(because: .suspectData, now: now) }
    }

    /// Starts a transfer if the policy names a successor, and returns it.
    @discardableResult
    func handOver(because reason: LeadershipPolicy.Reason, now: Instant) -> MemberID? {
        guard raft.role == .leader, reason.isUrgent || raft.status.transferTarget == 0,
            let next = leadership.successor(for: reason, raft, peers, memberStates(now: now), now: now)
        else { return nil }
        if reason.name == .cannotReplicate {
            raft.abdicate(to: next.id, now: now)
        } else if (try? transferLeadership(to: next.id, savesLeaseTimes: reason.trustsData, now: now)) == nil {
            return nil
        }
        leadership.beganTransfer(to: next.id, reason.name)
        if case .outperformed = reason { leadership.hasGivenWay = true }
        if let event = reason.event(successor: next) { output.events.append(event) }
        return next.id
    }

    private func transferLeadership(to target: MemberID, savesLeaseTimes: Bool, now: Instant) throws(Refusal) {
        if savesLeaseTimes { writeCheckpointsBeforeTransfer(now: now) }
        try raft.transferLeadership(to: target, now: now)
    }
}
