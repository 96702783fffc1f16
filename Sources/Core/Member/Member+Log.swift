import Host
import Raft
import WAL

/// How much of the log is kept in memory, and the segments it is written to.
extension Member {
    /// Entries kept while a database is on its way to a follower or, for a repair, to this member, beyond those kept anyway.
    private static let largestHeldBack: LogIndex = 100_000
    /// Entries kept by a member that is alone: nobody is behind it, and one that joins begins with a snapshot.
    private static let keptAlone: LogIndex = 100

    /// What entries in memory may take. A follower further behind is sent the database, which costs no more than four times as much.
    private var largestLogInMemory: Int {
        let wanted = machine.membership.members.count == 1 ? 4 << 20 : max(Int(clamping: machine.pageFileInUse) / 4, 64 << 20)
        return min(wanted, settings.largestHeldLogBytes / 2)
    }

    /// Whether the entries from `index` on are worth keeping for a database that is on its way. Past the limits it is sent again.
    private func mayHoldBack(from index: LogIndex) -> Bool {
        raft.applied - index < Member.largestHeldBack && raft.logBytes <= 2 * largestLogInMemory
    }

    /// What the entries in memory take.
    public var logBytes: Int { raft.logBytes }

    /// Entries in memory serve followers that are a little behind, and nothing else. The log on disk has them all, so there is no reason to
    /// keep more of them until the next snapshot.
    func compactLogIfDue() {
        let isAlone = machine.membership.members.count == 1
        let catchUpEntries = isAlone ? min(settings.catchUpEntries, Member.keptAlone) : settings.catchUpEntries
        // Operators may set any number.
        let most = catchUpEntries.multipliedReportingOverflow(by: 2)
        let isTooLarge = raft.logBytes > largestLogInMemory
        guard !awaitsStateMachine, raft.applied > raft.firstIndex,
            isTooLarge || (!most.overflow && raft.applied - raft.firstIndex > most.partialValue)
        else { return }
        if repair?.holdsLog ?? false, mayHoldBack(from: raft.firstIndex) { return }
        // A follower goes on where its snapshot ends; were that entry gone, it would need another snapshot, and so on.
        var last = raft.applied
        if let needed = oldestNeededIndex, mayHoldBack(from: needed) { last = min(last, needed) }
        // While that follower catches up, `last` advances in every turn.
        guard last >= raft.firstIndex, isTooLarge || last - raft.firstIndex >= catchUpEntries else { return }
        var index = raft.applied - min(raft.applied, catchUpEntries)
        if isTooLarge { index = max(index, raft.index(beforeLast: largestLogInMemory / 2)) }
        index = min(index, last)
        guard index >= raft.firstIndex else { return }
        raft.compactLog(through: index)
        output.events.append(.logCompacted(index: index))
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
