/// Moves nodes within the file, inside an ordinary write transaction. Pages of buckets inside top-level buckets are not moved.
///
/// Once the last pages are free and no reader or meta page reaches them, commits lower the high water mark and truncate the file.
extension WriteTransaction {
    /// Moves the last nodes of the file into free pages further down, until one does not fit. Returns how many pages will move.
    ///
    /// That is at most `maximumPages`, or one node. The branches above them are rewritten besides.
    func relocateTail(maximumPages: Int) throws(PageFileError) -> Int {
        precondition(isOpen, "the write transaction has ended")
        let buckets = try topLevelBuckets()
        var moved = 0
        var end = limit
        var (fetchedStart, reservedEnd): (PageID, PageID) = (limit, 2)
        while let top = freeSpace.unused.lastClear(before: end), top >= reservedEnd {
            if top < fetchedStart { fetchedStart = fetchUsedPages(through: top, count: maximumPages - moved) }
            guard let run = try owner(of: top, in: buckets) else { break }
            end = run.pages.id
            // A node that is in memory already moves in any case.
            guard let bucket = run.bucket else { continue }
            if moved > 0, moved + run.pages.count > maximumPages { break }
            guard let place = freeSpace.lowestFree(run.pages.count), place < run.pages.id else { break }
            try bucket.take(run.key, until: run.pages.id).hasReservation = true
            // Reserved now, because smaller nodes that are written first would break the run up.
            let target: PageRun = freeSpace.allocate(run.pages.count, transaction: number)
            reservations[target.count, default: []].append(target)
            reservedEnd = max(reservedEnd, target.end)
            moved += run.pages.count
            writer.noteScan(pages: 1)
        }
        return moved
    }

    /// Moves away the nodes that follow the first unused page in `range`, so that the gaps between them merge into one.
    /// Returns the last page that was vacated, or nil if there is no such node.
    func widenGap(in range: Range<PageID>, maximumPages: Int) throws(PageFileError) -> PageID? {
        guard var next = freeSpace.unused.firstSet(from: range.lowerBound) else { return nil }
        var (nodes, pages): ([PageID], Int) = ([], 0)
        while pages < maximumPages, case let start = freeSpace.unused.firstClear(from: next), start < range.upperBound {
            let length: Int = source.lengths.length(of: start) ?? 1
            nodes.append(start)
            (next, pages) = (start + PageID(length), pages + length)
        }
        diskReads += source.fetch(nodes, limit: limit).operations
        let buckets: [WritableBucket] = try topLevelBuckets()
        for start in nodes {
            if let owner = try owner(ofNodeAt: start, in: buckets) { _ = try owner.bucket?.take(owner.key, until: start) }
            writer.noteScan(pages: 1)
        }
        return nodes.isEmpty ? nil : next - 1
    }

    /// Writes a node into the pages that were reserved for it, and returns its branch entry. nil if its length has changed.
    func writeIntoReservation(_ node: Node) throws(PageFileError) -> Entry? {
        let pages: Int = (node.bytes + source.pageSize - 1) >> source.shift
        guard let first = node.entries.first, let run = reservations[pages]?.popFirst() else { return nil }
        let link: NodeLink = NodeImage(isLeaf: node.isLeaf, entries: node.entries[...])
            .write(to: try writer.image(run, end: freeSpace.highWater), id: run.id, pages: pages)
        return .branch(first.key, link)
    }

    /// Reads one batch of up to `count` pages that are in use, from `top` downwards. Returns the lowest.
    private func fetchUsedPages(through top: PageID, count: Int) -> PageID {
        let pages: [Range<PageID>] = sequence(first: top) { self.freeSpace.unused.lastClear(before: $0) }
            .prefix(min(max(count, 1), PageSource.batchBytes >> source.shift)).map { $0..<$0 + 1 }
        diskReads += source.load(PageSource.runs(covering: pages, gap: 0))
        return pages.last?.lowerBound ?? top
    }

    private struct Owner {
        let pages: PageRun
        let key: UnsafeRawBufferPointer
        /// nil when the pages will be written anew already.
        let bucket: WritableBucket?
    }

    /// In ascending order.
    func topLevelBucketNames() throws(PageFileError) -> [[UInt8]] {
        var names: [[UInt8]] = []
        var cursor = root.cursor()
        var stands = try cursor.first()
        while stands {
            if cursor.isBucket { names.append(Array(cursor.key)) }
            stands = try cursor.next()
        }
        return names
    }

    private func topLevelBuckets() throws(PageFileError) -> [WritableBucket] {
        var buckets: [WritableBucket] = [root]
        for name in try topLevelBucketNames() {
            guard let bucket = try root.bucket(name) else { continue }
            bucket.fillPercent = TreeBuilder.fillPercent
            buckets.append(bucket)
        }
        return buckets
    }

    /// The node whose last page is `top`, found by its first key in the bucket that leads to it.
    private func owner(of top: PageID, in buckets: [WritableBucket]) throws(PageFileError) -> Owner? {
        if base.meta.freeList != PageFormat.noFreeList {
            let list = PageRun(id: base.meta.freeList, count: Int(try source.header(base.meta.freeList).overflow) + 1)
            let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
            if top >= list.id && top < list.end { return Owner(pages: list, key: nothing, bucket: nil) }
        }
        // An overflow page has no header: what stands there may look like one, so each candidate must be reached from a root.
        let lowest = max(top - min(top, PageID(WriteTransaction.longestRun)), 2)
        for start in (lowest...top).reversed() {
            let header = try source.header(start)
            guard header.id == start, start + PageID(header.overflow) == top else { continue }
            if let owner = try owner(ofNodeAt: start, in: buckets) { return owner }
        }
        return nil
    }

    private func owner(ofNodeAt start: PageID, in buckets: [WritableBucket]) throws(PageFileError) -> Owner? {
        guard let view = try? page(NodeLink(id: start)),
            let key = view.count == 0 ? UnsafeRawBufferPointer(start: nil, count: 0) : view.key(0)
        else { return nil }
        let run: PageRun = PageRun(id: start, count: view.extent >> source.shift)
        for bucket in buckets {
            switch try bucket.place(of: start, key) {
            case .elsewhere: continue
            case .page: return Owner(pages: run, key: key, bucket: bucket)
            case .memory: return Owner(pages: run, key: key, bucket: nil)
            }
        }
        return nil
    }

    /// Pages of one node that are looked through for its start: 256 MiB of 4 KiB pages.
    private static let longestRun = 1 << 16
}

extension WritableBucket {
    enum Whereabouts {
        case elsewhere
        case page
        case memory
    }

    /// Whether the way down to `key` passes page `id`.
    func place(of id: PageID, _ key: UnsafeRawBufferPointer) throws(PageFileError) -> Whereabouts {
        if rootNode == nil && header.root == 0 { return .elsewhere }
        var step = try rootStep()
        for _ in 0...PageFormat.depthLimit {
            switch step {
            case .node(let node):
                if node.origin?.id == id { return .memory }
                if node.isLeaf || node.entries.isEmpty { return .elsewhere }
                step = try childStep(node, node.childIndex(key))
            case .page(let view):
                if view.id == id { return .page }
                if view.isLeaf || view.count == 0 { return .elsewhere }
                guard let index = view.childIndex(BytesProbe(key), start: nil) else { return .elsewhere }
                step = .page(try transaction.page(view.link(index)))
            }
        }
        return .elsewhere
    }

    /// Takes the nodes on the way down to `key` into memory, as far as page `id`.
    func take(_ key: UnsafeRawBufferPointer, until id: PageID) throws(PageFileError) -> Node {
        var node = try writableRoot()
        var depth = 0
        while node.origin?.id != id && !node.isLeaf && depth < PageFormat.depthLimit {
            node = try writableChild(node, node.childIndex(key))
            depth += 1
        }
        return node
    }
}
