import Bytes

/// The watchers of one ``Cohort`` that have the same selection.
final class WatcherGroup: TreeNode {
    let key: Selection
    var left: WatcherGroup?
    var right: WatcherGroup?
    var height = 1
    /// The furthest end of a range in this subtree.
    private(set) var furthest: UpperBound
    var watchers = WatcherList()
    /// The group's events in the slice that is being scanned.
    var span: EventSpan?

    init(_ selection: Selection) {
        key = selection
        furthest = UpperBound(selection.range)
    }

    static func compare(_ a: Selection, _ b: Selection) -> Int { Selection.compare(a, b) }

    func summarize() -> Bool {
        var end = UpperBound(key.range)
        if let left, UpperBound.compare(left.furthest, end) > 0 { end = left.furthest }
        if let right, UpperBound.compare(right.furthest, end) > 0 { end = right.furthest }
        return UpperBound.compare(exchange(&furthest, with: end), end) != 0
    }
}

/// Finds the watchers of a key: an interval tree of groups. Insertion, removal and each group found take logarithmic time.
struct WatcherIndex {
    private(set) var groups = BalancedTree<WatcherGroup>()
    private(set) var count = 0

    var first: Watcher? { groups.first?.watchers.first }

    mutating func insert(_ watcher: Watcher) {
        let existing = groups.find(watcher.selection)
        let group = existing ?? WatcherGroup(watcher.selection)
        if existing == nil { groups.insert(group) }
        group.watchers.append(watcher)
        watcher.group = group
        count += 1
    }

    mutating func remove(_ watcher: Watcher) {
        guard let group = watcher.group else { return }
        group.watchers.remove(watcher)
        if group.watchers.isEmpty { groups.remove(group) }
        watcher.group = nil
        count -= 1
    }

    /// Appends every group whose range holds the key.
    func collect(watching key: UnsafeRawBufferPointer, into found: inout [WatcherGroup]) {
        Self.collect(groups.root, key, &found)
    }

    private static func collect(_ group: WatcherGroup?, _ key: UnsafeRawBufferPointer, _ found: inout [WatcherGroup]) {
        guard let group, group.furthest.covers(key) else { return }
        collect(group.left, key, &found)
        guard compareBytes(key, group.key.range.first) >= 0 else { return }
        if UpperBound(group.key.range).covers(key) { found.append(group) }
        collect(group.right, key, &found)
    }
}

/// Watchers that need the same revision next, so that one scan of history serves them all.
final class Cohort: TreeNode {
    var next: Int64
    var index = WatcherIndex()
    var left: Cohort?
    var right: Cohort?
    var height = 1

    init(next: Int64) { self.next = next }

    var key: Int64 { next }
    var count: Int { index.count }

    static func compare(_ a: Int64, _ b: Int64) -> Int { a < b ? -1 : a > b ? 1 : 0 }
    func summarize() -> Bool { false }
}
