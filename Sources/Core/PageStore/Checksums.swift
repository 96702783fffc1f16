import Bytes

// bbolt finds keys through their offsets, and ignores the bytes between them. A sealed node has four bytes before each key: in a leaf the
// checksum of that row, and in a branch the checksum of that child. See docs/design/checksums.md.

/// Leads from a branch, a bucket's header or a meta page to a node.
struct NodeLink: Equatable, Sendable {
    var id: PageID
    /// The node's ``PageView/checksum``; 0 if the link's writer did not know it.
    var checksum: UInt32 = 0

    @inline(__always) var isSealed: Bool { checksum != 0 }
}

public struct RowChecksum {
    let stored: UInt32

    /// The pointers are only read during the call.
    public func matches(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) -> Bool {
        Self.of(key: key, value: value) == stored
    }

    @inline(__always)
    static func of(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) -> UInt32 {
        CRC32C.update(CRC32C.update(0, key), value)
    }
}

// Keys and values have passed the view's bounds checks, and a key begins after the page's header, so the bytes before it are in the page.
extension PageView {
    /// bbolt puts the first key directly after the element table.
    @inline(__always)
    var isSealed: Bool {
        guard count > 0 else { return true }
        let position = UInt32(littleEndian: start.loadUnaligned(fromByteOffset: PageFormat.headerSize &+ field, as: UInt32.self))
        return Int(position) == count &* PageFormat.elementSize &+ PageFormat.checksumSize
    }

    /// Of a sealed node.
    @inline(__always)
    func storedChecksum(before key: UnsafeRawBufferPointer) -> UInt32 {
        UInt32(littleEndian: (key.baseAddress.unsafelyUnwrapped - PageFormat.checksumSize).loadUnaligned(as: UInt32.self))
    }

    /// Of a sealed leaf, in which a value follows its key.
    @inline(__always)
    func isIntact(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) -> Bool {
        CRC32C.update(0, UnsafeRawBufferPointer(start: key.baseAddress, count: key.count &+ value.count))
            == storedChecksum(before: key)
    }

    /// Of a branch.
    @inline(__always)
    func link(_ index: Int) -> NodeLink {
        guard isSealed, let key = key(index) else { return NodeLink(id: child(index)) }
        return NodeLink(id: child(index), checksum: storedChecksum(before: key))
    }

    /// Covers all of a sealed node except a leaf's keys and values, for which their stored checksums stand. It is never 0.
    /// nil if a key lies outside the node.
    var checksum: UInt32? {
        let table: Int = PageFormat.headerSize + count * PageFormat.elementSize
        guard isLeaf || count == 0 else {
            guard let last = key(count - 1), let lastStart = last.baseAddress else { return nil }
            return max(1, CRC32C.update(0, UnsafeRawBufferPointer(start: start, count: lastStart - start + last.count)))
        }
        var sum: UInt32 = CRC32C.update(0, UnsafeRawBufferPointer(start: start, count: table))
        for index in 0..<count {
            guard let row = key(index)?.baseAddress else { return nil }
            sum = CRC32C.update(sum, UnsafeRawBufferPointer(start: row - PageFormat.checksumSize, count: PageFormat.checksumSize))
        }
        return max(1, sum)
    }

    /// False for an older version of the node too.
    func matches(_ link: NodeLink) -> Bool { !link.isSealed || isSealed && checksum == link.checksum }

    /// The first row that lies outside the node or fails its checksum.
    var damagedRow: Int? {
        guard isLeaf, isSealed else { return nil }
        return (0..<count).first { index in
            guard let key = key(index), let value = value(index, after: key) else { return true }
            return !isIntact(key: key, value: value)
        }
    }
}

extension PageSource {
    /// The node that a link was made for. Its rows are verified when they are read.
    func view(_ link: NodeLink, limit: PageID) throws(PageFileError) -> PageView {
        let node: PageView = try view(link.id, limit: limit)
        guard node.matches(link) else { throw corrupt(link.id, .nodeChecksum) }
        return node
    }

    /// Verifies the node and all of its rows.
    func verify(_ node: PageView, _ link: NodeLink) throws(PageFileError) {
        guard node.matches(link) else { throw corrupt(link.id, .nodeChecksum) }
        if let index = node.damagedRow { throw corrupt(link.id, .rowChecksum(index: index)) }
    }
}
