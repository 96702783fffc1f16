extension PageSource {
    /// Such a leaf wastes less than a sixteenth of its pages, so rewriting it gains nothing.
    func isLong(_ id: PageID) -> Bool { lengths.length(of: id) ?? 1 > PageFormat.pagesOfLongEntry }
}

/// Rewrites sparse leaves into fewer pages, in key order.
extension WriteTransaction {
    /// Neighbouring leaves under one branch of the base state.
    private struct LeafGroup {
        let parent: PageID
        var leaves: [NodeLink] = []
        var pages: Int = 0
        /// The key of the next leaf; nil at the end of the bucket.
        var next: [UInt8]?
    }

    /// Rewrites about `maximumPages` of the top-level buckets, or examines a few times as many. Returns nil at the end of the last one.
    /// The transaction must have no other changes.
    func repack(from start: TreePosition, maximumPages: Int) throws(PageFileError) -> TreePosition? {
        var (examined, rewritten): (Int, Int) = (0, 0)
        for name in try topLevelBucketNames() where !name.lexicographicallyPrecedes(start.bucket) {
            guard let bucket = try root.bucket(name), bucket.header.root != 0 else { continue }
            bucket.fillPercent = TreeBuilder.fillPercent
            var next: [UInt8]? = name == start.bucket ? start.key : []
            while let key = next, let group = try leafGroup(at: key, below: bucket.header.root, maximumPages: maximumPages) {
                let isSpent: Bool = max(rewritten + group.pages, examined / 4, 2 * diskReads) > maximumPages
                if isSpent, examined > 0 { return TreePosition(bucket: name, key: key) }
                examined += 1 + group.pages
                if try merge(group, in: bucket) { rewritten += group.pages }
                writer.noteScan(pages: group.pages)
                next = group.next
                if let next, !key.lexicographicallyPrecedes(next) { throw source.corrupt(group.parent, .keysOutOfOrder) }
            }
        }
        return nil
    }

    /// The leaves from that of `key` on, without long ones. nil if the tree has a single leaf.
    private func leafGroup(at key: [UInt8], below root: PageID, maximumPages: Int) throws(PageFileError) -> LeafGroup? {
        var branch: PageView = try source.view(root, limit: limit)
        guard !branch.isLeaf else { return nil }
        var next: [UInt8]?
        for _ in 0..<PageFormat.depthLimit {
            guard branch.count > 0, var index = key.withBytes({ branch.childIndex(BytesProbe($0), start: nil) }) else {
                throw source.corrupt(branch.id, .emptyPage)
            }
            let child: PageView = try source.view(branch.child(index), limit: limit)
            guard child.isLeaf else {
                if index + 1 < branch.count { next = branch.key(index + 1).map(Array.init) }
                branch = child
                continue
            }
            var group: LeafGroup = LeafGroup(parent: branch.id)
            while index < branch.count, source.isLong(branch.child(index)) { index += 1 }
            while index < branch.count, group.pages < maximumPages, !source.isLong(branch.child(index)) {
                group.leaves.append(branch.link(index))
                group.pages += source.lengths.length(of: branch.child(index)) ?? 1
                index += 1
            }
            group.next = index < branch.count ? branch.key(index).map(Array.init) : next
            return group
        }
        throw source.corrupt(root, .treeTooDeep)
    }

    /// Joins the leaves into one node, which the commit splits into full pages, if that saves a sixteenth of them.
    private func merge(_ group: LeafGroup, in bucket: WritableBucket) throws(PageFileError) -> Bool {
        guard group.leaves.count > 1 else { return false }
        diskReads += source.fetch(group.leaves.map(\.id), limit: limit).operations
        let merged: Node = Node(isLeaf: true)
        var origins: [PageRun] = []
        for link in group.leaves {
            let leaf: Node = try Node(try source.view(link, limit: limit), source: source)
            guard leaf.isLeaf, let origin = leaf.origin else {
                throw source.corrupt(link.id, .wrongKind(flags: PageFormat.branchFlag))
            }
            merged.append(contentsOf: leaf)
            origins.append(origin)
        }
        let pages: Int = merged.entries.leafRanges(pageSize: source.pageSize, fillPercent: bucket.fillPercent).reduce(0) {
            $0 + (NodeImage(isLeaf: true, entries: merged.entries[$1]).size + source.pageSize - 1) >> source.shift
        }
        guard 16 * (group.pages - pages) >= group.pages, let key = merged.entries.first?.key else { return false }
        let parent: Node = try bucket.take(key, until: group.parent)
        let first: Int = parent.childIndex(key)
        guard parent.entries.dropFirst(first).lazy.map(\.link).starts(with: group.leaves) else {
            throw source.corrupt(group.parent, .keysOutOfOrder)
        }
        for origin in origins { try release(origin) }
        for _ in 1..<origins.count { parent.removeChild(at: first + 1) }
        parent.children[first] = merged
        return true
    }
}
