/// Reads nodes in batches, ahead of their use. The kernel cannot do that, because neighbours in the tree may be anywhere in the file.
extension PageSource {
    /// A larger batch could evict its own pages before they are used.
    static let batchBytes: Int = 4 << 20
    /// A scan also reads up to this many pages between two leaves, to save a disk operation.
    private static let largestGap: PageID = 4

    struct Fetched {
        /// How many of the requested nodes the batch had space for.
        let nodes: Int
        let operations: Int
    }

    /// Brings nodes into the page cache, from the first of `ids` on. Invalid ids are left for the reader to report.
    ///
    /// - Parameters:
    ///   - assumedLength: in pages, where ``NodeLengths`` does not know.
    ///   - runLimit: the batch ends after this many runs of adjacent nodes.
    func fetch(
        _ ids: some Sequence<PageID>, limit: PageID, gap: PageID = 0, assumedLength: Int = 2, runLimit: Int = .max,
        footprint: ScanFootprint? = nil
    ) -> Fetched {
        var nodes: [Range<PageID>] = []
        var (count, bytes, runs): (Int, Int, Int) = (0, 0, 0)
        for id in ids {
            guard bytes < Self.batchBytes, runs < runLimit else { break }
            count += 1
            guard id < limit, id != nodes.last?.lowerBound else { continue }
            if id != nodes.last?.upperBound { runs += 1 }
            let length: Int = lengths.length(of: id) ?? assumedLength
            nodes.append(id..<min(id + PageID(length), limit))
            bytes += length << shift
        }
        return Fetched(nodes: count, operations: load(Self.runs(covering: nodes, gap: gap), footprint: footprint))
    }

    func fetch(childrenOf branch: PageView, from first: Int, limit: PageID, assumedLength: Int, footprint: ScanFootprint? = nil)
        -> Fetched
    {
        fetch(
            (first..<branch.count).lazy.map(branch.child), limit: limit, gap: Self.largestGap, assumedLength: assumedLength,
            footprint: footprint)
    }

    /// For the walk that finds the lengths of nodes. Siblings tend to be as long as the first, and a second batch completes those that
    /// are longer. Returns how many children have been read, at least one.
    func fetch(unmeasuredChildrenOf branch: PageView, from first: Int, limit: PageID) -> Int {
        guard mapping != nil, let sample = try? view(branch.child(first), limit: limit) else { return 1 }
        let assumed: Int = min(sample.extent >> shift, 2 * PageFormat.pagesOfLongEntry)
        let end: Int = first + fetch(childrenOf: branch, from: first, limit: limit, assumedLength: assumed).nodes
        var remainders: [Range<PageID>] = []
        var (next, bytes): (Int, Int) = (first, 0)
        while next < end, bytes < Self.batchBytes, let node = try? view(branch.child(next), limit: limit) {
            next += 1
            guard node.extent > assumed << shift else { continue }
            remainders.append(node.id + PageID(assumed)..<node.id + PageID(node.extent >> shift))
            bytes += node.extent
        }
        _ = load(remainders)
        return max(1, next - first)
    }

    /// Returns the number of disk operations that this took. Cached runs take none.
    func load(_ runs: [Range<PageID>], footprint: ScanFootprint? = nil) -> Int {
        var (operations, completed): (Int, Int) = (0, 0)
        var pendingEnds: [Int] = []
        var uncached: [Range<PageID>] = []
        for run in runs {
            let bytes: Range<Int> = Int(run.lowerBound) << shift..<Int(run.upperBound) << shift
            mapping?.prefetch(bytes)
            if file.isCached(bytes.upperBound - 1..<bytes.upperBound) { continue }
            uncached.append(run)
            operations += DiskOperations.count(bytes: bytes.count)
            pendingEnds.append(bytes.upperBound - 1)
            guard operations - completed >= DiskOperations.queueDepth else { continue }
            waitForBytes(at: exchange(&pendingEnds, with: []))
            completed = operations
        }
        waitForBytes(at: pendingEnds)
        footprint?.add(uncached, readFrom: self)
        return operations
    }

    private func waitForBytes(at offsets: [Int]) {
        guard mapping != nil else { return }
        var byte: UInt8 = 0
        // The pointer does not leave the call. An error recurs when the page is used.
        for offset in offsets { _ = withUnsafeMutableBytes(of: &byte) { try? file.read(at: offset, into: $0) } }
    }

    /// Sorts the ranges, and joins those that are at most `gap` pages apart.
    static func runs(covering nodes: [Range<PageID>], gap: PageID) -> [Range<PageID>] {
        var runs: [Range<PageID>] = []
        for node in nodes.sorted(by: { $0.lowerBound < $1.lowerBound }) {
            if let last = runs.last, node.lowerBound <= last.upperBound + gap {
                runs[runs.count - 1] = last.lowerBound..<max(last.upperBound, node.upperBound)
            } else {
                runs.append(node)
            }
        }
        return runs
    }
}

extension Cursor {
    /// From here on ``next()`` reads leaves from the disk in batches.
    public mutating func startPrefetching() {
        prefetches = true
        onCacheMiss = .fault
        if depth > 0 { prefetchSiblings() }
    }

    /// The caller keeps `footprint` alive while it uses the cursor.
    public mutating func recordBatches(in footprint: ScanFootprint) { self.footprint = .passUnretained(footprint) }

    /// Reads the current leaf, and the next ones that have the same parent.
    mutating func prefetchSiblings() {
        let first: Int = Int(frames[depth - 1].index)
        let fetched: PageSource.Fetched = source.takeUnretainedValue().fetch(
            childrenOf: frameView(depth - 1), from: first, limit: limit, assumedLength: leaf.extent >> shift,
            footprint: footprint?.takeUnretainedValue())
        prefetchedEnd = first + fetched.nodes
        diskOperations += fetched.operations
    }

    /// Starts to read all of the current leaf.
    public func prefetchLeaf() {
        let start: Int = Int(leaf.id) << shift
        source.takeUnretainedValue().mapping?.prefetch(start..<start + leaf.extent)
    }

    /// Reads the pages that lead to these revisions, one batch for each level of the tree. Returns how many of the revisions it had space for.
    public mutating func fetch(revisions: [(main: UInt64, sub: UInt64)], runLimit: Int) throws(PageFileError) -> Int {
        let source: PageSource = source.takeUnretainedValue()
        var pages: [PageID] = revisions.map { _ in root.id }
        for _ in 0..<PageFormat.depthLimit where inlinePage == nil {
            let fetched: PageSource.Fetched = source.fetch(pages, limit: limit, runLimit: runLimit)
            diskOperations += fetched.operations
            pages.removeLast(pages.count - fetched.nodes)
            for index in pages.indices {
                let node: PageView = try source.view(pages[index], limit: limit)
                let probe: RevisionProbe = RevisionProbe(main: revisions[index].main, sub: revisions[index].sub)
                guard !node.isLeaf, node.count > 0, let child = node.childIndex(probe, start: nil) else { return pages.count }
                pages[index] = node.child(child)
            }
        }
        return pages.count
    }
}
