import Host
import Raft
import WAL

/// How much of the log is kept in memory, and the segments it is written to.
extension Member {
    /// Entries kept while a database is on its way to a follower or, for a repair, to this member, beyond those kept anyway.
    private static let largestHeldBack: LogIndex = 100_000
    /// Entries kept by a member that is alone: nobody is behind it, and one that joins begins with a snapshot.
    private static let keptAlone: LogIndex = 100
    /// Entries kept although no member is known to lack them, for the next leader's followers.
    private static let keptUsually: LogIndex = 5_000
    /// What an entry takes in memory beyond the size that raft counts: its slot in the log, and its allocation.
    private static let entryOverhead: Int = 64

    /// What entries in memory may take. A follower further behind is sent the database, which costs no more than four times as much.
    private var largestLogInMemory: Int {
        let wanted = machine.membership.members.count == 1 ? 4 << 20 : max(Int(clamping: machine.pageFileInUse) / 4, 64 << 20)
        return min(wanted, settings.largestHeldLogBytes / 2)
    }

    /// Whether the entries from `index` on are worth keeping for a database that is on its way. Past the limits it is sent again.
    private func mayHoldBack(from index: LogIndex) -> Bool {
        raft.applied - index < Member.largestHeldBack && logBytes <= 2 * largestLogInMemory
    }

    /// What the entries in memory take.
    public var logBytes: Int { raft.logBytes + Int(raft.lastIndex + 1 - raft.firstIndex) * Member.entryOverhead }

    /// Entries in memory serve followers that are a little behind, and nothing else. The log on disk has them all, so there is no reason to
    /// keep more of them until the next snapshot.
    func compactLogIfDue() {
        let isAlone = machine.membership.members.count == 1
        let catchUpEntries = min(settings.catchUpEntries ?? Member.keptUsually, isAlone ? Member.keptAlone : .max)
        // Operators may set any number.
        let most = catchUpEntries.multipliedReportingOverflow(by: 2)
        let isTooLarge = logBytes > largestLogInMemory
        guard !awaitsStateMachine, raft.applied > raft.firstIndex,
            isTooLarge || (!most.overflow && raft.applied - raft.firstIndex > most.partialValue)
        else { return }
        if integrity.holdsLog, mayHoldBack(from: raft.firstIndex) { return }
        // A follower goes on where its snapshot ends; were that entry gone, it would need another snapshot, and so on.
        var last = raft.applied
        if let needed = oldestNeededIndex, mayHoldBack(from: needed) { last = min(last, needed) }
        if !ownSnapshots.damage.isEmpty, let pending = ownSnapshots.pending { last = min(last, pending.index) }
        var index = raft.applied - min(raft.applied, catchUpEntries)
        if settings.catchUpEntries == nil, let matched = oldestMatchedIndex { index = min(index, matched) }
        // While a follower catches up, these advance in every turn.
        guard last >= raft.firstIndex, isTooLarge || min(index, last) >= raft.firstIndex + catchUpEntries else { return }
        if isTooLarge {
            // Raft measures without the overhead.
            let share = Double(largestLogInMemory / 8 * 7) / Double(logBytes)
            index = max(index, raft.index(beforeLast: Int(Double(raft.logBytes) * share)))
        }
        index = min(index, last)
        guard index >= raft.firstIndex else { return }
        raft.compactLog(through: index)
        output.events.append(.logCompacted(index: index))
    }

    /// Where the log of the member that is furthest behind ends, among those that can still catch up from this log; 0 if that is unknown.
    /// A follower only sees that a member is away, and keeps its log because it may lead when that member returns.
    private var oldestMatchedIndex: LogIndex? {
        guard raft.role == .leader else { return others.allSatisfy(peers.isConnected) ? nil : 0 }
        return raft.status.peers.filter { $0.id != settings.memberID && ($0.match == 0 || $0.match + 1 >= raft.firstIndex) }
            .map(\.match).min()
    }

    private var oldestNeededIndex: LogIndex? {
        guard raft.role == .leader, !isOnlyVoter || !confState.learners.isEmpty else { return nil }
        let recovering = raft.status.peers.map(\.recoveryIndex).filter { $0 > 0 }
        return (recovering + (followerSnapshots.isSupplying ? pageFile.supplied : [])).filter { $0 + 1 >= raft.firstIndex }.min()
    }

    /// After a failed preparation, such as for want of space, the next is tried after this long.
    private static let segmentPreparationPause = Instant.Span.seconds(1)

    /// The next segment is allocated before it is needed, so that no turn waits for that.
    func prepareSegmentIfDue(_ now: Instant) {
        guard log.needsNextSegment, now >= segmentPreparationDue else { return }
        output.segmentPreparation = log.segmentPreparation()
    }

    func take(_ segments: [PreparedSegment?], now: Instant) {
        for segment in segments {
            if let segment {
                log.adopt(segment)
            } else {
                log.preparationFailed()
                segmentPreparationDue = now + Member.segmentPreparationPause
            }
        }
    }
}
