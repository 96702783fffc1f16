/// A node in the tree of ``TimeShares``, such as a tenant or one of its connections. Its children share its time equally.
final class TimeShare {
    /// Nanoseconds, comparable with those of its siblings.
    private(set) var used: Int64 = 0
    /// Jobs in its subtree.
    private(set) var waiting: Int = 0
    private var running: Int = 0
    /// How long its last job took.
    var lastDuration: Int64?
    /// Of a leaf: its waiting jobs, oldest first.
    var tickets: ArraySlice<UInt64> = []
    /// The children that have waiting jobs. The last one is served next.
    private(set) var ready: [TimeShare] = []
    private var children: [Int: TimeShare] = [:]
    private var activeChildren: Int = 0
    /// A child that begins to wait has used at least this much, so that idle time earns no credit.
    private var clock: Int64 = 0
    /// Decides between siblings that have used the same time.
    private var sequence: UInt64 = 0
    private var lastSequence: UInt64 = 0

    private var isActive: Bool { waiting + running > 0 }

    func child(_ key: Int) -> TimeShare {
        if let child = children[key] { return child }
        // Idle children are kept only for their debts, which are forgiven if there are too many.
        if children.count > 2 * activeChildren + 64 { children = children.filter(\.value.isActive) }
        let child = TimeShare()
        children[key] = child
        return child
    }

    /// Adds to a child's figures.
    func update(_ child: TimeShare, waiting: Int, running: Int, used: Int64) {
        if !child.isActive { activeChildren += 1 }
        if child.waiting > 0 { ready.remove(at: position(of: child)) } else if waiting > 0 { child.used = max(child.used, clock) }
        if running > 0 { clock = max(clock, child.used) }
        if child.waiting == 0 || running > 0 {
            lastSequence &+= 1
            child.sequence = lastSequence
        }
        child.waiting += waiting
        child.running += running
        // The refund of an estimate that was too high earns no credit either.
        child.used = max(child.used &+ used, min(child.used, clock))
        if child.waiting > 0 { ready.insert(child, at: position(of: child)) }
        guard !child.isActive else { return }
        // Otherwise a stream of new children would hold the clock still, and starve the older ones.
        clock &+= max(0, child.used &- clock) / Int64(activeChildren)
        activeChildren -= 1
        if activeChildren == 0 { (children, clock) = ([:], 0) }
    }

    private func position(of child: TimeShare) -> Int {
        var (low, high): (Int, Int) = (0, ready.count)
        while low < high {
            let middle: Int = (low + high) / 2
            if (ready[middle].used, ready[middle].sequence) > (child.used, child.sequence) {
                low = middle + 1
            } else {
                high = middle
            }
        }
        return low
    }
}
