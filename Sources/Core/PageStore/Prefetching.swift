/// Read-ahead for walks over many leaves. The kernel only reads around a page fault, and the next leaves may be anywhere in the
/// file once pages have been reused.
extension PageSource {
    /// Leaves that are at most this many pages apart are read together with what lies between them.
    private static let largestGap: PageID = 8
    /// A leaf's length is in its own header, so this many pages are assumed. ``prefetch(restOf:)`` reads the others.
    private static let assumedLeafPages: PageID = 2
    /// The kernel's own read-ahead is about three times as fast for runs of this many pages, because it allocates large folios.
    private static let longRun: Int = 64

    /// Starts to read the children of a branch, from `first` on.
    ///
    /// - Parameter onlyScattered: Leaves long runs to the kernel. Only for a new mapping: random reads turn its read-ahead off.
    func prefetch(childrenOf branch: PageView, from first: Int, limit: PageID, onlyScattered: Bool = false) {
        guard let mapping, first < branch.count else { return }
        let children = (first..<branch.count).map { branch.child($0) }.filter { $0 < limit }
        for run in PageSource.runs(covering: children, limit: limit) where !onlyScattered || run.count < PageSource.longRun {
            mapping.prefetch(Int(run.lowerBound) << shift..<Int(run.upperBound) << shift)
        }
    }

    /// Starts to read the overflow pages of a long leaf.
    func prefetch(restOf leaf: PageView) {
        guard leaf.extent > Int(PageSource.assumedLeafPages) << shift else { return }
        let start = Int(leaf.id) << shift
        mapping?.prefetch(start..<start + leaf.extent)
    }

    /// Ascending ranges of pages below `limit` that cover leaves which start at `pages`.
    static func runs(covering pages: [PageID], limit: PageID) -> [Range<PageID>] {
        var runs: [Range<PageID>] = []
        for page in pages.sorted() {
            let end = min(page + assumedLeafPages, limit)
            if let last = runs.last, page <= last.upperBound + largestGap {
                runs[runs.count - 1] = last.lowerBound..<end
            } else {
                runs.append(page..<end)
            }
        }
        return runs
    }
}

extension Cursor {
    /// From here on ``next()`` reads leaves from the disk ahead of their use, one branch at a time.
    public mutating func startPrefetching() {
        prefetches = true
        if depth > 0 { prefetchSiblings() }
    }

    /// Starts to read the leaves after the current one that have the same parent.
    func prefetchSiblings() {
        source.takeUnretainedValue().prefetch(
            childrenOf: frameView(depth - 1), from: Int(frames[depth - 1].index) + 1, limit: limit)
    }
}
