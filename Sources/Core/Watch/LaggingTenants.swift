import Budget
import DequeModule

/// Chooses among the watchers that are behind, so that each tenant's get the same amount of work however many they are.
struct LaggingTenants {
    /// Weak, because the keys of an ended watcher are no longer charged to its connection.
    private struct Entry { weak var watcher: Watcher? }

    private var watchers: [Int: Deque<Entry>] = [:]
    private var turns = FairQueue<Int, Int>()
    private var additions: Int = 0
    /// Ended watchers are removed after so many additions.
    private var purgeCount: Int = 64
    /// The tenant that was chosen last. It gets its next turn once the cost of this one is known.
    private var served: Int?

    mutating func add(_ watcher: Watcher) {
        guard !exchange(&watcher.isListedAsLagging, with: true) else { return }
        let tenant: Int = watcher.stream.tenant
        if watchers[tenant] == nil { turns.add(tenant, flow: tenant, cost: 1) }
        watchers[tenant, default: []].append(Entry(watcher: watcher))
        additions += 1
        guard additions >= purgeCount else { return }
        watchers = watchers.mapValues { $0.filter { $0.watcher != nil } }.filter { !$0.value.isEmpty || $0.key == served }
        _ = turns.remove { [watchers] in watchers[$0] == nil }
        (additions, purgeCount) = (0, watchers.values.reduce(64) { $0 + $1.count })
    }

    /// A cohort before `revision` of the tenant whose turn it is; nil unless several tenants are behind.
    /// - Parameter lastCost: of the slice for the cohort that was returned last.
    mutating func next(before revision: Int64, lastCost: Int) -> Cohort? {
        if let tenant = served.take() { turns.add(tenant, flow: tenant, cost: max(1, lastCost)) }
        while watchers.count > 1, let tenant = turns.popFirst() {
            while let entry = watchers[tenant]?.popFirst() {
                guard let cohort = entry.watcher?.cohort, cohort.next < revision else {
                    entry.watcher?.isListedAsLagging = false
                    continue
                }
                watchers[tenant]?.append(entry)
                served = tenant
                return cohort
            }
            watchers[tenant] = nil
        }
        return nil
    }
}
