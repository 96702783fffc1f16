import Host

/// What a damaged bucket still holds. The pointers borrow from the transaction.
public enum SalvagedRow {
    /// - Parameter isVerified: false if it has no checksum.
    case intact(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, isVerified: Bool)
    /// The row fails its checksum, so any part of it may be wrong.
    /// - Parameter checksum: nil unless the node's link confirms it.
    case damaged(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, checksum: RowChecksum?)
    case lost(LostNode)
}

/// A node that is unusable.
public struct LostNode {
    /// Its keys were at or after this one.
    public let from: [UInt8]
    /// Its keys were before this one.
    public let before: [UInt8]?
    fileprivate let link: NodeLink
    fileprivate let pageSize: Int

    /// Whether its link proves that it was a leaf with exactly these rows. The pointers are only read during the call.
    public func held(_ rows: [(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer)]) -> Bool {
        guard link.isSealed, rows.count < UInt16.max else { return false }
        let image = NodeImage(isLeaf: true, entries: rows.map { Entry.row($0.key, $0.value, flags: 0) }[...])
        let pages: Int = (image.size + pageSize - 1) / pageSize
        var bytes: [UInt8] = Array(repeating: 0, count: image.size)
        return bytes.withUnsafeMutableBytes { image.write(to: $0, id: link.id, pages: pages) } == link
    }
}

extension Bucket {
    /// Visits the rows in key order, and goes on past damage. Buckets inside are not entered.
    public func salvage(_ body: (SalvagedRow) throws -> Void) rethrows {
        if let inlinePage { return try inlinePage.forEachRow(isConfirmed: false, body) }
        let source: PageSource = source.takeUnretainedValue()
        var seen = PageBitmap()
        var walk = TreeWalk(below: header.link)
        while let place = walk.next() {
            guard let node = try? source.view(place.link, limit: limit), seen.insert(node.id), node.isInOrder(at: place) else {
                try body(
                    .lost(
                        LostNode(
                            from: Array(place.low), before: place.high.map(Array.init), link: place.link,
                            pageSize: source.pageSize)))
                continue
            }
            if node.isLeaf { try node.forEachRow(isConfirmed: place.link.isSealed, body) }
            walk.enter(node, at: place)
        }
    }
}

extension ReadTransaction {
    /// The tree has no damage that can be found. The meta pages do not matter.
    public var hasSoundTree: Bool { (try? source.checkedPages(of: meta, visitor: nil, badBlocks: BadBlocks())) != nil }

    /// In addition, checksums cover all of it.
    public var isProvenIntact: Bool {
        (try? source.checkedPages(of: meta, visitor: nil, badBlocks: BadBlocks()))?.isSealed == true
    }

    /// Visits the verified rows of every page that looks like a leaf, in no order. This finds those below a lost branch, but also
    /// rows of any bucket that have been replaced or deleted. The pointers borrow from the transaction.
    public func forEachLooseRow(_ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Void) {
        for id in 2..<meta.highWater {
            guard let node = try? source.view(id, limit: meta.highWater), node.isLeaf else { continue }
            node.forEachRow(isConfirmed: false) {
                if case .intact(let key, let value, isVerified: true) = $0 { body(key, value) }
            }
        }
    }
}

extension PageView {
    /// - Parameter isConfirmed: the node matches a link.
    fileprivate func forEachRow(isConfirmed: Bool, _ body: (SalvagedRow) throws -> Void) rethrows {
        // Such a row lies outside the node.
        let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
        for index in 0..<count {
            guard let key = key(index), let value = value(index, after: key) else {
                try body(.damaged(key: nothing, value: nothing, checksum: nil))
                continue
            }
            if isSealed, !isIntact(key: key, value: value) {
                try body(
                    .damaged(
                        key: key, value: value, checksum: isConfirmed ? RowChecksum(stored: storedChecksum(before: key)) : nil))
            } else {
                try body(.intact(key: key, value: value, isVerified: isSealed))
            }
        }
    }

    /// What can be checked of a node without a checksum.
    fileprivate func isInOrder(at place: TreeWalk.Place) -> Bool {
        guard !place.link.isSealed else { return true }
        var previous: UnsafeRawBufferPointer = place.low
        for index in 0..<count {
            guard let key = key(index), !isLeaf || value(index, after: key) != nil,
                compareKeys(previous, key) < (index == 0 ? 1 : 0)
            else { return false }
            previous = key
        }
        return place.high.map { compareKeys(previous, $0) < 0 && count > 0 } ?? true
    }
}
