import Host

extension WriteTransaction {
    /// A read of this many pages counts as one disk operation.
    private static let pagesPerRead: PageID = 64

    /// Durably overwrites the free pages from `start` on that hold anything, and then those after the last page in use.
    /// - Returns: the page at which to continue; nil if none is left.
    func eraseFreePages(from start: PageID, maximumPages: Int) throws(PageFileError) -> PageID? {
        var (next, erased, isDone): (PageID, Int, Bool) = (start, 0, false)
        freeSpace.writtenEnd = min(freeSpace.writtenEnd, PageID(writer.fileSize >> source.shift))
        while !isDone, erased < maximumPages, diskReads < maximumPages {
            if let first = freeSpace.free.firstSet(from: next) {
                next = min(freeSpace.free.firstClear(from: first), first + Self.pagesPerRead)
                erased += try erase(first..<next)
            } else if freeSpace.writtenEnd > freeSpace.highWater {
                // Backwards, so that the file may grow and shrink between two steps.
                let end: PageID = freeSpace.writtenEnd
                let first: PageID = end - min(end - freeSpace.highWater, Self.pagesPerRead)
                erased += try erase(first..<end)
                freeSpace.writtenEnd = first
            } else {
                isDone = true
            }
        }
        if erased > 0 {
            try writer.flush(end: freeSpace.highWater)
            try file.mustSucceed { (file) throws(DiskError) in try file.syncData() }
        }
        return isDone ? nil : next
    }

    /// Returns the number of pages that it overwrites. One that cannot be read is among them.
    private func erase(_ pages: Range<PageID>) throws(PageFileError) -> Int {
        diskReads += 1
        writer.noteScan(pages: pages.count)
        let size: Int = source.pageSize
        let bytes: [UInt8] = (try? file.file.bytes(Int(pages.lowerBound) * size..<Int(pages.upperBound) * size)) ?? []
        var erased: Int = 0
        for (index, page) in pages.enumerated() {
            if bytes.count >= (index + 1) * size, bytes[index * size..<(index + 1) * size].reduce(0, |) == 0 { continue }
            try writer.image(PageRun(id: page, count: 1), end: freeSpace.highWater).initializeMemory(as: UInt8.self, repeating: 0)
            erased += 1
        }
        return erased
    }
}
