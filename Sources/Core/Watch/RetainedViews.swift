import MVCC

/// Views from just before recent compactions, so that a compaction does not cut off watchers who are being sent what it removes.
///
/// A view keeps pages and memory from being reused. Beyond the limits the oldest go first, which cancels the slowest watchers.
struct RetainedViews {
    /// For how long a stream that takes no output counts as reading. A slow client may open its window only rarely.
    static let idleTicks = 30
    /// From then on, what such a stream needs of the views should move into its own memory.
    static let stalledTicks: Int = 2
    static let lifeTicks = 600
    /// For how long a view waits for the watchers of a proxy. A defragmentation has to wait as long.
    static let lingerTicks: Int = 2
    static let byteLimit: Int = 128 << 20
    /// Kept whatever they cost.
    static let leastCount: Int = 4
    /// While watchers wait for the disk. Each compaction meanwhile needs a view.
    static let leastCountForColdReads: Int = 32

    private struct Entry {
        let view: ReadView
        let bytes: Int
        let lingers: Bool
        var age = 0
    }

    /// Oldest first.
    private var entries: [Entry] = []

    var isEmpty: Bool { entries.isEmpty }

    var count: Int { entries.count }

    /// Half of the time or of the memory is used up.
    var isNearLimit: Bool { entries.first?.age ?? 0 > Self.lifeTicks / 2 || byteCount > Self.byteLimit / 2 }

    private var byteCount: Int { entries.reduce(0) { $0 + $1.bytes } }

    mutating func remove(before revision: Int64) {
        guard !entries.isEmpty else { return }
        entries.removeAll { $0.view.currentRevision < revision && !($0.lingers && $0.age <= Self.lingerTicks) }
    }

    mutating func add(_ view: ReadView, lingers: Bool, keepingAtLeast least: Int) {
        entries.append(
            Entry(view: view, bytes: Self.bytes(of: view, after: entries.last?.view.currentRevision ?? 0), lingers: lingers))
        while entries.count > least, byteCount > Self.byteLimit { entries.removeFirst() }
    }

    /// Estimates what a view holds beyond the previous one: a batch, its uncommitted values, and a node of the index for each revision.
    private static func bytes(of view: ReadView, after revision: Int64) -> Int {
        let nodes: Int = min(Int(clamping: max(0, view.currentRevision - revision)), view.visibleKeyCount / 32)
        var bytes: Int = (256 << 10) + 4096 * nodes
        view.recent.forEach(fromMain: revision + 1, sub: 0) {
            bytes += $0.value.count
            return true
        }
        return bytes
    }

    /// The oldest view that fits.
    func first(where fits: (ReadView) -> Bool) -> ReadView? { entries.first { fits($0.view) }?.view }

    mutating func tick() {
        for index in entries.indices { entries[index].age += 1 }
        entries.removeAll { $0.age > Self.lifeTicks }
    }

    mutating func removeAll() { if !entries.isEmpty { entries = [] } }
}
