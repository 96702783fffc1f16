/// Verifies the checksums of a state in the order of its pages, so that a copy of the file needs no second pass over the disk.
struct SequentialVerification {
    private let transaction: ReadTransaction
    private var next: PageID = 2
    /// By page: what the link to it says, and what it has. 0 for no checksum.
    private var checksums: [(expected: UInt32, found: UInt32)]

    init(_ transaction: ReadTransaction) {
        self.transaction = transaction
        checksums = Array(repeating: (0, 0), count: Int(transaction.meta.highWater))
        expect(transaction.meta.rootHeader.link)
    }

    /// Verifies the nodes that end at or before `end`. Their pages have just been read, so the mapping needs no disk.
    /// At the last page, it compares all nodes with their links.
    mutating func advance(to end: PageID, skipping unused: PageBitmap) throws(PageFileError) {
        let source: PageSource = transaction.source
        let limit: PageID = transaction.meta.highWater
        while case let id = unused.firstClear(from: next), id < end {
            let following: PageID = id + PageID(try source.header(id).overflow) + 1
            if following > end, end < limit { return }
            if id != transaction.meta.freeList { try record(source.view(id, limit: limit)) }
            next = following
        }
        guard end == limit, let page = checksums.firstIndex(where: { $0.expected != 0 && $0.expected != $0.found }) else {
            return
        }
        throw source.corrupt(PageID(page), .nodeChecksum)
    }

    private mutating func record(_ node: PageView) throws(PageFileError) {
        try transaction.source.verify(node, NodeLink(id: node.id))
        if node.isSealed { checksums[Int(node.id)].found = node.checksum ?? 0 }
        for index in 0..<node.count {
            if !node.isLeaf {
                expect(node.link(index))
            } else if node.leafFlags(index) & PageFormat.bucketElementFlag != 0, let key = node.key(index),
                let header = node.value(index, after: key).flatMap(BucketHeader.load)
            {
                expect(header.link)
            }
        }
    }

    private mutating func expect(_ link: NodeLink) {
        if link.id < checksums.count { checksums[Int(link.id)].expected = link.checksum }
    }
}
