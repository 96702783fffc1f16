import Host

/// One pass over a page file, which reads its nodes from the disk and verifies them. Each step may get a newer state, so the pass
/// keeps no pages from being reused.
public struct PageScrub: Sendable {
    public private(set) var bytesRead: Int = 0
    /// The offsets of nodes that were damaged on the disk, and have been rewritten from the page cache.
    public private(set) var rewritten: [Int] = []
    private var position: TreePosition? = TreePosition()

    public init() {}

    public var isOver: Bool { position == nil }

    /// Reads about as much as `diskOperations` allow. Throws at damage that it cannot repair.
    public mutating func step(_ pages: ReadTransaction, diskOperations: Int) throws(PageFileError) {
        guard let start = position else { return }
        defer { withExtendedLifetime(pages) {} }
        var operations: Int = 0
        let isSpent: () -> Bool = { operations >= diskOperations }
        position = try pages.root.walk(from: start, isSpent: isSpent) { (bucket, place) throws(PageFileError) in
            let source: PageSource = pages.source
            // The nodes that lead to the position have been read by an earlier step, or written since.
            if bucket != start.bucket || !place.low.lexicographicallyPrecedes(start.key) {
                let first: Int = Int(min(place.link.id, pages.meta.highWater)) << source.shift
                let range: Range<Int> = first..<first + (source.lengths.length(of: place.link.id) ?? 1) << source.shift
                operations += DiskOperations.count(bytes: range.count)
                bytesRead += range.count
                if try verify(place.link, at: range, of: pages) { return nil }
            }
            return try source.view(place.link, limit: pages.meta.highWater)
        }
    }

    /// Returns whether the node is a leaf.
    private mutating func verify(_ link: NodeLink, at range: Range<Int>, of pages: ReadTransaction) throws(PageFileError) -> Bool
    {
        let file: any DiskFile = pages.source.file
        do throws(DiskError) {
            let stored: [UInt8] = try file.storedBytes(range)
            if let isLeaf = try? Self.verify(stored, link, of: pages) { return isLeaf }
        } catch {
            guard error.isFailedRead else { throw pages.source.failure(.disk(error)) }
        }
        // The page cache may have the only intact copy.
        let cached: [UInt8] = try PageFile.onDisk(file.path) { () throws(DiskError) in try file.bytes(range) }
        let isLeaf: Bool = try Self.verify(cached, link, of: pages)
        try pages.file.mustSucceed { (file) throws(DiskError) in
            try cached.withBytes { (bytes) throws(DiskError) in try file.write(bytes, at: range.lowerBound) }
            try file.syncData()
        }
        rewritten.append(range.lowerBound)
        return isLeaf
    }

    private static func verify(_ bytes: [UInt8], _ link: NodeLink, of pages: ReadTransaction) throws(PageFileError) -> Bool {
        let source: PageSource = pages.source
        // The view does not leave the closure, and its limit keeps it within the bytes.
        return try bytes.withBytes { (buffer) throws(PageFileError) in
            guard let start = buffer.baseAddress, buffer.count >= source.pageSize,
                let node = PageView(
                    start, id: link.id, limit: link.id + PageID(buffer.count >> source.shift), shift: source.shift)
            else { throw source.corrupt(link.id, .nodeChecksum) }
            try source.verify(node, link)
            return node.isLeaf
        }
    }
}
