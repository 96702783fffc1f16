import Host

extension WriteTransaction {
    /// A read of this many pages counts as one disk operation. Most of them are holes at the end of the file.
    private static let pagesPerRead: Int = 64

    /// Durably overwrites the free pages from `start` on that hold anything, including those after the last page in use.
    /// - Returns: the page at which to continue; nil at the end of the file.
    func eraseFreePages(from start: PageID, maximumPages: Int) throws(PageFileError) -> PageID? {
        let zeros: [UInt8] = Array(repeating: 0, count: source.pageSize)
        var (next, erased): (PageID, Int) = (start, 0)
        while erased < maximumPages, diskReads < maximumPages, let run = freeRun(from: next) {
            diskReads += 1
            writer.noteScan(pages: run.count)
            // A page that cannot be read is overwritten too.
            let bytes: [UInt8] = (try? file.file.bytes(Int(run.id) << source.shift..<Int(run.end) << source.shift)) ?? []
            for index in 0..<run.count where !Self.page(index, of: bytes, equals: zeros) {
                try writer.image(PageRun(id: run.id + PageID(index), count: 1), end: freeSpace.highWater)
                    .initializeMemory(as: UInt8.self, repeating: 0)
                erased += 1
            }
            next = run.end
        }
        if erased > 0 {
            try writer.flush(end: freeSpace.highWater)
            try file.mustSucceed { (file) throws(DiskError) in try file.syncData() }
        }
        return freeRun(from: next)?.id
    }

    private func freeRun(from page: PageID) -> PageRun? {
        let first: PageID = freeSpace.free.firstSet(from: page) ?? max(page, freeSpace.highWater)
        let end: PageID =
            first < freeSpace.highWater ? freeSpace.free.firstClear(from: first) : PageID(writer.fileSize >> source.shift)
        return first < end ? PageRun(id: first, count: min(Int(end - first), Self.pagesPerRead)) : nil
    }

    private static func page(_ index: Int, of bytes: [UInt8], equals other: [UInt8]) -> Bool {
        bytes.dropFirst(index * other.count).prefix(other.count) == other[...]
    }
}
