import EtcdAPI
import Host
import Raft

extension Member {
    /// A turn for reads and for messages about leadership, which need neither this member's disk nor change its state. It is short enough
    /// for the thread that an inbox arrived on. Returns nil, and nothing has happened, when there is anything else in the inbox; then it
    /// is for ``turn(_:now:)``.
    ///
    /// Nothing is published, as nothing changed. `nextWake` tells only of what this turn may have brought forward: whoever sleeps until
    /// the last turn's wakes at the earlier of both.
    public func briefTurn(_ inbox: Inbox, now: Instant) throws(MemberFailure) -> TurnOutput? {
        // A renewal may wait for the very answer of another member that is in it.
        guard stopPreparation == nil, leases.renewalCount == 0, inbox.isBrief, inbox.messages.allSatisfy(raft.isRoutine) else {
            return nil
        }
        // Entries that are held back may be due for the WAL by now.
        guard raft.unwrittenBytes == 0 else { return nil }
        output = TurnOutput()
        try step(inbox.messages, now: now)
        for request in inbox.requests { reads.add(request.reply, deadline: now + settings.requestTimeout) }
        askForReadIndex(now)
        try carryOutEffects(now: now)
        // A question that has been answered makes room for the next.
        askForReadIndex(now)
        try carryOutEffects(now: now)
        answerReads(now)
        output.nextWake = [raft.nextWake, reads.nextWake, forks.nextWake, leadership.survey.nextWake, hasNewEvidence ? now : nil]
            .compactMap(\.self).min()
        return output
    }

    /// Whether a whole turn for `inbox` is the work of a client or two, for which it does not pay to wake a thread. Such a turn needs no more than
    /// ``stackForLightTurns``.
    public func isLight(_ inbox: Inbox) -> Bool {
        guard !integrity.isRepairing, !raft.holdsProposals, queued.isEmpty, inbox.hasOnlyRequestsAndMessages else { return false }
        let arriving = inbox.messages.reduce(inbox.requests.count) { $0 + $1.entries.count }
        guard raft.lastIndex - raft.applied + LogIndex(arriving) <= Self.mostLightEntries else { return false }
        var longest = 0
        for message in inbox.messages { for entry in message.entries { longest = max(longest, entry.data.count) } }
        raft.forEachUnapplied { longest = max(longest, $0.data.count) }
        return longest <= Self.longestLightEntry
    }

    private static let mostLightEntries: LogIndex = 8
    /// An entry may be one of a member of etcd, with transactions nested as deep as it has room for: six bytes a level, beyond the first few.
    private static let longestLightEntry = 6 << 10
    public static let stackForLightTurns = stackForLog / 8
}

extension Inbox {
    fileprivate var hasOnlyRequestsAndMessages: Bool {
        commits.isEmpty && installations.isEmpty && reports.isEmpty && segments.isEmpty
    }

    /// Nothing but messages and reads.
    public var isBrief: Bool {
        guard hasOnlyRequestsAndMessages else { return false }
        return requests.allSatisfy {
            if case .readIndex = $0.command { true } else { false }
        }
    }
}
