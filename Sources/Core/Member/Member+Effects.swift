import Host
import Raft
import WAL

/// Raft's effects: messages, WAL writes and committed entries, in the order that keeps acknowledged writes durable.
extension Member {
    /// Carries out raft's effects until there are none: each may make the next possible.
    func carryOutEffects(now: Instant) throws(MemberFailure) {
        while true {
            let holds = raft.role == .leader && leadership.holdsEntries(bytes: raft.unwrittenBytes, commit: raft.commit, now: now)
            let effects = raft.takeEffects(holdingNewEntries: holds)
            if effects.isEmpty { return }
            try carryOut(effects, now: now)
        }
    }

    /// Messages that need not wait for the disk leave first. Then committed entries are applied, the log is written and synced, and the messages
    /// that waited leave. An entry that is written here is applied in a later round: raft hands it out only once it is durable.
    private func carryOut(_ effects: Effects, now: Instant) throws(MemberFailure) {
        try protectLogTail()
        let changesMembership = effects.committed.contains { $0.kind != .normal }
        let sentAt = effects.mustSync ? leadership.timing?.now() : nil
        if !changesMembership { send(effects.messages, now: now) }
        reads.confirmed(effects.readStates)
        if !effects.abandonedReads.isEmpty {
            reads.askAgain(now)
            output.events.append(.readQuestionFailed)
        }
        if let change = effects.leadership { leadershipChanged(change, now: now) }
        if let snapshot = effects.snapshot { try receive(snapshot) }
        // Committed entries are durable already, and need not wait for the sync of later ones. A new term or membership
        // must be on the disk before clients see it.
        let appliesFirst = !changesMembership && effects.leadership == nil && effects.snapshot == nil
        if appliesFirst {
            try apply(effects.committed, now: now)
            if effects.mustSync { answerBeforeSync(now: now) }
        }
        if effects.hardState != nil || !effects.entries.isEmpty {
            // A write that hangs must silence this member, even if it keeps the processor busy.
            let step: BusyHeartbeats.Step? = leadership.busyHeartbeats?.interrupt()
            let syncBegan = effects.mustSync ? leadership.timing?.now() : nil
            do throws(WALError) { _ = try log.append(effects.hardState, effects.entries, sync: effects.mustSync) } catch {
                throw .log(error)
            }
            if appliesFirst, !effects.committed.isEmpty, let step { begin(step) }
            output.syncedEntries += effects.entries.count
            let ended: Instant = syncBegan.flatMap { _ in leadership.timing?.now() } ?? now
            if effects.mustSync { backgroundBudget.recordSync(took: ended - (syncBegan ?? now), now: ended) }
            // Counted here, so that followers know of the writes too.
            backgroundBudget.recordRequests(effects.entries.count)
            if let sentAt, let syncBegan {
                let led = raft.role == .leader ? effects.entries.last.map { ($0.index, raft.term) } : nil
                leadership.synced(led: led, sentAt: sentAt, began: syncBegan, ended: ended)
            }
        }
        if changesMembership {
            // The commit index is synced before others hear of it. Otherwise a removed member could leave, this one crash and forget the
            // commit, and then wait for the vote of a member that is gone.
            leadership.busyHeartbeats?.end()
            do throws(WALError) { try log.sync() } catch { throw .log(error) }
            send(effects.messages, now: now)
        }
        if effects.mustSync { raft.persisted(through: effects.batch, now: now) }
        send(effects.messagesAfterSync, now: now)
        followerSnapshots.want(effects.snapshotsWanted)
        if !appliesFirst { try apply(effects.committed, now: now) }
    }

    private func answerBeforeSync(now: Instant) {
        guard let onEarlyOutput else { return }
        answerReads(now)
        answerRenewalsBeforeSync(now: now)
        guard !output.answers.isEmpty else { return }
        var early = TurnOutput()
        swap(&early.tokens, &output.tokens)
        swap(&early.answers, &output.answers)
        early.published = publish()
        onEarlyOutput(early)
    }

    /// Hands messages out at once, so that followers write while this member does. A snapshot's message leaves at the end of the turn, with the
    /// database. Without a database the snapshot is reported as failed.
    private func send(_ messages: [Raft.Message], now: Instant) {
        guard !messages.isEmpty else { return }
        let messages = toSameHistory(leadership.sending(messages, now: now, &output), now: now)
        guard messages.contains(where: { $0.kind == .snapshot }) else { return peers.send(messages) }
        for message in messages where message.kind == .snapshot {
            if let pages = pageFile.newest?.pages {
                output.snapshots.append(OutgoingSnapshot(message: message, pages: pages))
            } else {
                raft.reportSnapshot(message.to, succeeded: false)
            }
        }
        peers.send(messages.filter { $0.kind != .snapshot })
    }
}
