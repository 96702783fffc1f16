/// Where a pass over the top-level buckets continues. The empty name stands for the root bucket.
struct TreePosition: Sendable {
    var bucket: [UInt8] = []
    var key: [UInt8] = []
}

/// Visits the nodes of one bucket in key order, parents first. It can begin where an earlier walk has stopped.
struct TreeWalk {
    /// A node that has not been read yet. The keys point into its ancestors.
    struct Place {
        let link: NodeLink
        /// No key below the node is lower. Empty for the root.
        let low: UnsafeRawBufferPointer
        /// All keys below the node are lower; nil for the last one.
        let high: UnsafeRawBufferPointer?
    }

    private let start: [UInt8]
    /// The next one is last.
    private var waiting: [Place]

    /// - Parameter start: nodes that hold only lower keys are skipped.
    init(below root: NodeLink, from start: [UInt8] = []) {
        self.start = start
        waiting = [Place(link: root, low: UnsafeRawBufferPointer(start: nil, count: 0), high: nil)]
    }

    mutating func next() -> Place? { waiting.popLast() }

    /// Adds the children of the node that ``next()`` has returned. Otherwise they are skipped.
    mutating func enter(_ node: PageView, at place: Place) {
        var high: UnsafeRawBufferPointer? = place.high
        for index in (0..<node.count).reversed() where !node.isLeaf && high.map(start.lexicographicallyPrecedes) != false {
            let low: UnsafeRawBufferPointer = node.key(index) ?? place.low
            waiting.append(Place(link: node.link(index), low: low, high: high))
            high = low
        }
    }
}

extension Bucket {
    /// Walks this bucket and those directly inside it. Returns where to continue; nil at the end.
    /// - Parameters:
    ///   - isSpent: whether to stop. The nodes that lead to `start` are visited regardless.
    ///   - visit: gets the name of the node's bucket. It returns the node, or nil to skip what is below it.
    func walk(
        from start: TreePosition, isSpent: () -> Bool, _ visit: ([UInt8], TreeWalk.Place) throws(PageFileError) -> PageView?
    ) throws(PageFileError) -> TreePosition? {
        var roots: [(name: [UInt8], link: NodeLink)] = [([], header.link)]
        var cursor: Cursor = cursor()
        var stands: Bool = try cursor.first()
        while stands {
            if cursor.isBucket { roots.append((Array(cursor.key), try bucket(at: cursor).header.link)) }
            stands = try cursor.next()
        }
        // An inline bucket is a row of its parent.
        for (name, link) in roots where link.id != 0 && !name.lexicographicallyPrecedes(start.bucket) {
            let key: [UInt8] = name == start.bucket ? start.key : []
            var walk = TreeWalk(below: link, from: key)
            while let place = walk.next() {
                if key.lexicographicallyPrecedes(place.low), isSpent() {
                    return TreePosition(bucket: name, key: Array(place.low))
                }
                if let node = try visit(name, place) { walk.enter(node, at: place) }
            }
        }
        return nil
    }
}
