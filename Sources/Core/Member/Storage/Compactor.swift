import EtcdAPI
import Host
import MVCC
import StateMachine

/// Starts automatic compactions, paces the one in progress, and responds to requests that wait for its end (`physical` in etcd's API).
struct Compactor {
    /// Revisions that a compaction may delete per commit, however small `--backend-batch-limit` is.
    private static let smallestScan: Int = 100

    private let fullBudget: CompactionBudget
    /// With more bytes in use, the space is needed soon.
    private let sizeLimit: Int64
    private let meter: (any MemberMeter)?
    private var automatic: AutoCompaction
    private var pacing: CompactionPacing = CompactionPacing()
    private var began: Instant?
    private var waiting: [(revision: Int64, reply: ReplyAddress, answer: MemberAnswer)] = []

    init(_ settings: MemberSettings, now: Instant) {
        fullBudget = CompactionBudget(revisions: max(settings.commitChanges, Self.smallestScan))
        sizeLimit = (settings.quota ?? .max) / 4 * 3
        meter = settings.meter
        automatic = AutoCompaction(settings.autoCompaction, now: now)
    }

    var waiterCount: Int { waiting.count }
    var nextAutomatic: Instant? { automatic.nextWake }

    mutating func addWaiter(_ reply: ReplyAddress, _ answer: MemberAnswer, revision: Int64) {
        waiting.append((revision, reply, answer))
    }

    /// The revision of the automatic compaction to propose now, if any.
    mutating func dueRevision(_ store: Store, leads: Bool, now: Instant) -> Int64? {
        automatic.due(now: now, revision: store.currentRevision, compacted: store.compactRevision, leads: leads)
    }

    /// For the commit that starts now.
    ///
    /// - Parameters:
    ///   - diskOperations: what the background budget grants.
    ///   - largestStep: see ``CommitPacing/largestStep``.
    mutating func budget(_ machine: StateMachine, hasChunk: Bool, diskOperations: Int, largestStep: Int) -> CompactionBudget {
        let written = machine.store.buffer.openCompactionCost
        guard hasChunk else {
            pacing.skipChunk(writtenBytes: written, isCompacting: machine.store.isCompacting)
            var budget: CompactionBudget = fullBudget
            (budget.diskOperations, budget.readBytes) = (0, 0)
            return budget
        }
        var budget: CompactionBudget = pacing.beginChunk(of: fullBudget, writtenBytes: written, diskOperations: diskOperations)
        budget.leastSearched = min(machine.store.rowBytes >> 10, 4 * RevisionBatch.slotLimit)
        // Matching one large value with many small, scattered ones would make for a very long commit.
        if !isLate(machine) { budget.mostDiskOperations = largestStep + 4 * machine.store.buffer.openRevisionCount }
        return budget
    }

    /// A request waits for the compaction, or its space is needed soon.
    func isAwaited(_ machine: StateMachine) -> Bool { machine.store.isCompacting && (!waiting.isEmpty || isLate(machine)) }

    private func isLate(_ machine: StateMachine) -> Bool {
        machine.store.hasQueuedCompaction || machine.pageFileInUse > sizeLimit
    }

    /// More writes before the next commit would make a late compaction fall further behind.
    func isOutpaced(_ machine: StateMachine) -> Bool {
        machine.store.isCompacting && isLate(machine) && pacing.isSaturated(writtenBytes: machine.store.buffer.openCompactionCost)
    }

    /// The member thread's share of a compaction: one short step per turn. Returns whether the compaction has finished with it.
    mutating func step(_ machine: StateMachine, now: Instant, _ output: inout TurnOutput) throws(MemberFailure) -> Bool {
        let limit = pacing.trimLimit(appendedRevisions: machine.store.buffer.appendedRevisions)
        guard machine.store.hasCompactionStep else { return false }
        let stepBegan = meter?.now() ?? now
        let first = began ?? stepBegan
        began = first
        let removed = machine.store.removedRevisions
        let finished: FinishedCompaction?
        do throws(StoreError) { finished = try machine.store.compactionStep(limit: limit) } catch { throw .apply(.store(error)) }
        meter?.compacted(revisions: machine.store.removedRevisions - removed, since: stepBegan, isFinished: finished != nil)
        guard let finished else { return false }
        output.events.append(
            .compactionFinished(
                CompactionOutcome(
                    revision: finished.revision, hash: finished.hash?.hash, took: (meter?.now() ?? now) - first,
                    size: machine.pageFileSize,
                    sizeInUse: machine.pageFileInUse)))
        output.answers += end(through: finished.revision)
        return true
    }

    /// The compaction to `revision` has finished, or the store was replaced. Returns the responses that are due.
    mutating func end(through revision: Int64 = .max) -> [(ReplyAddress, MemberAnswer)] {
        began = nil
        defer { waiting.removeAll { $0.revision <= revision } }
        return waiting.filter { $0.revision <= revision }.map { ($0.reply, $0.answer) }
    }
}
