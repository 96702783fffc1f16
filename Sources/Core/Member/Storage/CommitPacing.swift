import Host
import MVCC

/// Fits the background work of page file commits, compaction and defragmentation, into the ``BackgroundBudget``.
struct CommitPacing {
    /// Applied writes stay in memory during a commit, and a long one makes a leader hand over.
    private static let durations: Range<Instant.Span> = .milliseconds(100) ..< .milliseconds(200)
    private static let stepSizes: ClosedRange<Int> = 64...2_048
    /// Below this, the commit's own pages and syncs would take most of the budget.
    private static let smallestStep: Int = 32

    /// Disk operations that keep a commit within `durations`.
    private(set) var largestStep: Int = 256
    private var running: (priority: BackgroundBudget.Priority, began: Instant)?
    private var pause: (priority: BackgroundBudget.Priority, end: Instant)?

    /// A request does not wait for the pause after deferrable work.
    func nextStep(_ priority: BackgroundBudget.Priority, now: Instant) -> Instant {
        guard let pause, pause.priority == priority else { return now }
        return max(pause.end, now)
    }

    /// Returns the disk operations that the commit may spend: none during a pause.
    mutating func begin(_ priority: BackgroundBudget.Priority, _ budget: BackgroundBudget, now: Instant) -> Int {
        running = (priority, now)
        guard nextStep(priority, now: now) <= now else { return 0 }
        guard priority == .deferrable, let share = budget.operationsPerStep(now: now) else { return largestStep }
        return min(max(share, Self.smallestStep), largestStep)
    }

    mutating func end(_ commit: PageCommit, _ budget: BackgroundBudget, now: Instant) {
        guard let (priority, began) = running.take(), commit.backgroundOperations > 0 else { return }
        if now - began >= (budget.isDiskCongested(now: now) ? Self.durations.lowerBound : Self.durations.upperBound) {
            largestStep = max(largestStep / 2, Self.stepSizes.lowerBound)
        } else if now - began < Self.durations.lowerBound, commit.backgroundOperations >= largestStep / 8,
            !budget.isDiskCongested(now: now)
        {
            largestStep = min(2 * largestStep, Self.stepSizes.upperBound)
        }
        let cost: BackgroundBudget.Cost = BackgroundBudget.Cost(
            diskOperations: commit.backgroundOperations, cpuTime: commit.cpuTime, duration: now - began)
        let end: Instant = now + budget.charge(cost, priority, now: now)
        // Otherwise frequent commits would extend a pause for ever.
        if nextStep(priority, now: began) <= began { pause = (priority, end) }
    }
}
