import MVCC

/// Views from just before recent compactions, so that a compaction does not cut off watchers who are being sent what it removes.
///
/// A view keeps pages from being reused, so there are few, and none stays long.
struct RetainedViews {
    static let idleTicks = 5
    static let lifeTicks = 60
    static let countLimit = 4
    /// While watchers wait for the disk. Each compaction meanwhile needs a view.
    static let countLimitForColdReads: Int = 32

    private struct Entry {
        let view: ReadView
        var idle = 0
        var age = 0
    }

    /// Oldest first.
    private var entries: [Entry] = []

    var isEmpty: Bool { entries.isEmpty }

    var count: Int { entries.count }

    mutating func remove(before revision: Int64) { entries.removeAll { $0.view.currentRevision < revision } }

    mutating func add(_ view: ReadView, limit: Int) {
        // The oldest serve the longest transfers.
        if entries.count >= limit { entries.removeLast() }
        entries.append(Entry(view: view))
    }

    /// The oldest view that fits.
    mutating func use(where fits: (ReadView) -> Bool) -> ReadView? {
        guard let index = entries.firstIndex(where: { fits($0.view) }) else { return nil }
        entries[index].idle = 0
        return entries[index].view
    }

    mutating func tick() {
        entries = entries.map { Entry(view: $0.view, idle: $0.idle + 1, age: $0.age + 1) }
            .filter { $0.idle <= Self.idleTicks && $0.age <= Self.lifeTicks }
    }

    mutating func removeAll() { if !entries.isEmpty { entries = [] } }
}
