/// The end of a turn: everything decided since the last one, in one value.
extension RaftNode {
    /// Hands out what is to be done. Take them again after reporting writes or applied entries, until they are empty.
    ///
    /// - Parameter holdingNewEntries: a leader neither writes nor sends the entries that it has not handed out yet.
    public mutating func takeEffects(holdingNewEntries: Bool = false) -> Effects {
        releaseHeldProposals()
        if role == .leader {
            leaveJointAutomatically()
            startReadRound()
        }
        let last = holdingNewEntries && role == .leader ? writes.handedOut : log.lastIndex
        if role == .leader { replicate(through: last) }
        var effects = Effects()
        effects.batch = writes.newest
        effects.committed = takeCommitted()
        // The owner asks until there is nothing, so every second answer is this one.
        if effects.committed.isEmpty, outbox.isEmpty, !hasWrites(through: last), !isLeadershipNews { return effects }
        takeWrites(through: last, into: &effects)
        effects.messages = outbox.messages
        // With nothing on its way to the disk there is nothing to wait for.
        if writes.isIdle {
            effects.messages += outbox.messagesAfterSync
        } else {
            effects.messagesAfterSync = outbox.messagesAfterSync
        }
        effects.readStates = outbox.readStates
        effects.abandonedReads = outbox.abandonedReads
        effects.snapshotsWanted = outbox.snapshotsWanted
        effects.leadership = takeLeadershipChange()
        outbox = Outbox(reported: outbox.reported)
        return effects
    }

    /// The size of the entries that no effects have handed out yet.
    public var unwrittenBytes: Int {
        var bytes = 0
        log.forEach(from: writes.handedOut + 1, through: log.lastIndex) { bytes += $0.size }
        return bytes
    }

    private var hardState: HardState { HardState(term: term, vote: vote, commit: commit) }

    private func hasWrites(through last: LogIndex) -> Bool { last != writes.handedOut || hardState != writes.hardState }

    private var isLeadershipNews: Bool {
        role != outbox.reported.role || term != outbox.reported.term || leader != outbox.reported.leader
    }

    private mutating func takeWrites(through last: LogIndex, into effects: inout Effects) {
        let state = hardState
        if state != writes.hardState { effects.hardState = state }
        effects.snapshot = outbox.snapshot
        let base = max(writes.handedOut, log.baseIndex)
        effects.entries = log.slice(from: base + 1, through: last, maximumBytes: .max)
        effects.mustSync = writes.handOut(lastIndex: last, hasSnapshot: effects.snapshot != nil, state)
        effects.batch = writes.newest
    }

    private mutating func takeLeadershipChange() -> LeadershipChange? {
        guard isLeadershipNews else { return nil }
        var change = LeadershipChange(role: role, term: term, leader: leader)
        outbox.reported = change
        change.stepDownReason = outbox.stepDownReason
        return change
    }
}
