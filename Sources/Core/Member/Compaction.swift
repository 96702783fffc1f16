import EtcdAPI
import Host
import MVCC
import StateMachine

/// The compaction that is under way, and who waits for its end (`physical` in etcd's API).
struct CompactionProgress {
    private var began: Instant?
    private var waiting: [(revision: Int64, reply: ReplyAddress, answer: MemberAnswer)] = []

    var waiterCount: Int { waiting.count }

    mutating func addWaiter(_ reply: ReplyAddress, _ answer: MemberAnswer, revision: Int64) {
        waiting.append((revision, reply, answer))
    }

    /// Returns when the first step began.
    mutating func begin(_ now: Instant) -> Instant {
        let first = began ?? now
        began = first
        return first
    }

    /// The compaction to `revision` is finished, or the store was replaced by a leader's. Returns the answers that are due.
    mutating func end(through revision: Int64 = .max) -> [(ReplyAddress, MemberAnswer)] {
        began = nil
        defer { waiting.removeAll { $0.revision <= revision } }
        return waiting.filter { $0.revision <= revision }.map { ($0.reply, $0.answer) }
    }
}

extension Member {
    /// Keys trimmed in one turn, which takes well under a millisecond.
    private static let compactionStepKeys: Int = 500
    /// Revisions that a compaction may delete per commit, however small `--backend-batch-limit` is.
    private static let smallestScan: Int = 100

    /// A stop does not wait for a compaction, which the next start takes up again.
    var compactionNeedsCommit: Bool { machine.store.compactionNeedsCommit && stopPreparation == nil && !awaitsStateMachine }

    /// For the commit that starts now.
    func compactionBudget(_ now: Instant) -> CompactionBudget {
        let full = CompactionBudget(revisions: max(settings.commitChanges, Member.smallestScan))
        guard compactionNeedsCommit else { return full }
        let written = max(machine.store.openByteCount, machine.store.buffer.openRevisionCount * CompactionBudget.smallestCost)
        return compactionPacing.beginChunk(of: full, writtenBytes: written, isUrgent: isCompactionUrgent, now: now)
    }

    /// A client or the next compaction is waiting, or the space is needed soon.
    private var isCompactionUrgent: Bool {
        compaction.waiterCount > 0 || pageFile.waiterCount > 0 || machine.store.hasQueuedCompaction
            || machine.pageFileInUse > (settings.quota ?? .max) / 4 * 3
    }

    /// The member thread's share of a compaction, a step per turn, so that nobody waits for it.
    func compactSome() throws(MemberFailure) {
        // Turns grow longer with the load, and compaction has to outpace the writes.
        let limit = Member.compactionStepKeys + 4 * output.syncedEntries
        let stepBegan = settings.meter?.now()
        let began = compaction.begin(stepBegan ?? turnStart)
        let removed = machine.store.removedRevisions
        let finished: KeyValueHash?
        do throws(StoreError) { finished = try machine.store.compactionStep(limit: limit) } catch { throw .apply(.store(error)) }
        if let meter = settings.meter, let stepBegan {
            meter.compacted(
                revisions: machine.store.removedRevisions - removed, since: stepBegan, isFinished: finished != nil)
        }
        guard let finished else { return }
        pageFile.commit(by: turnStart + settings.commitInterval)
        output.events.append(
            .compactionFinished(
                CompactionOutcome(
                    hash: finished, took: (settings.meter?.now() ?? turnStart) - began, size: machine.pageFileSize,
                    sizeInUse: machine.pageFileInUse)))
        output.answers += compaction.end(through: finished.revision)
    }

    func autoCompactIfDue(_ now: Instant) {
        let store = machine.store
        let revision = autoCompaction.due(
            now: now, revision: store.currentRevision, compacted: store.compactRevision,
            leads: stopPreparation == nil && raft.role == .leader && raft.applied == raft.commit)
        if let revision { propose(.compact(revision: revision)) }
    }
}
