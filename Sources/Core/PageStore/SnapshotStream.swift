import Host

/// The file as one transaction sees it, piece by piece: what bbolt's `Tx.WriteTo` writes.
///
/// Two meta pages that lead to the transaction's state, the second with a transaction number one less, then all pages up to the
/// high water mark, free ones with whatever they hold. Keeps the transaction alive.
public struct SnapshotStream: ~Copyable {
    private let transaction: ReadTransaction
    private let chunkSize: Int
    private var position = 0
    private var prefetchedEnd: Int = 0
    /// Known only after a read error.
    private var usedPages: PageBitmap?

    /// Bytes in all.
    public var totalSize: Int { transaction.size }
    /// Bytes handed out so far.
    public var bytesRead: Int { position }

    /// - Parameter chunkSize: bytes of each piece but the last, from 64 KiB to 1 MiB; rounded to whole pages.
    public init(_ transaction: ReadTransaction, chunkSize: Int = 256 << 10) {
        self.transaction = transaction
        let pageSize = transaction.source.pageSize
        self.chunkSize = max(min(max(chunkSize, 64 << 10), 1 << 20) / pageSize, 2) * pageSize
    }

    /// Bytes of the next piece, 0 when all were handed out.
    public var nextCount: Int { min(chunkSize, totalSize - position) }

    /// The next piece, or nil when all were handed out.
    public mutating func next() throws(PageFileError) -> [UInt8]? {
        let count = nextCount
        guard count > 0 else { return nil }
        var result: Result<Void, PageFileError> = .success(())
        let chunk = [UInt8](unsafeUninitializedCapacity: count) { buffer, initialized in
            let target = UnsafeMutableRawBufferPointer(rebasing: UnsafeMutableRawBufferPointer(buffer)[..<count])
            do throws(PageFileError) {
                try read(into: target)
                initialized = count
            } catch {
                result = .failure(error)
            }
        }
        try result.get()
        return chunk
    }

    /// Copies the next piece into `target`, which is ``nextCount`` bytes long.
    public mutating func read(into target: UnsafeMutableRawBufferPointer) throws(PageFileError) {
        precondition(target.count == nextCount, "a piece is taken whole")
        prefetch()
        do { try transaction.source.copy(at: position, into: target) } catch {
            guard case .disk(let cause) = error.reason, cause.isFailedRead, try readSkippingFreePages(into: target) else {
                throw error
            }
        }
        if position == 0 { writeMetas(into: target) }
        position += target.count
    }

    /// Puts zeros in place of the pages that cannot be read. Returns false if one of them is in use.
    private mutating func readSkippingFreePages(into target: UnsafeMutableRawBufferPointer) throws(PageFileError) -> Bool {
        let source: PageSource = transaction.source
        var unreadable: [Range<Int>] = []
        source.file.letGo(of: position..<position + target.count)
        for start in stride(from: 0, to: target.count, by: source.pageSize) {
            // A part of `target`, which is lent for this call.
            let page = UnsafeMutableRawBufferPointer(rebasing: target[start..<start + source.pageSize])
            guard (try? source.file.read(at: position + start, into: page)) != page.count else { continue }
            page.initializeMemory(as: UInt8.self, repeating: 0)
            unreadable.append(position + start..<position + start + page.count)
        }
        if usedPages == nil { usedPages = try source.treePages(of: transaction.meta, avoiding: BadBlocks(unreadable)) }
        guard let usedPages, transaction.meta.freeList == PageFormat.noFreeList else { return false }
        return !unreadable.contains { usedPages[PageID($0.lowerBound >> source.shift)] }
    }

    /// The kernel's read-ahead may be turned off.
    private mutating func prefetch() {
        let window: Int = DiskOperations.queueDepth * DiskOperations.bytesEach
        guard prefetchedEnd < min(position + window / 2, totalSize) else { return }
        let end: Int = min(position + window, totalSize)
        transaction.source.mapping?.prefetch(prefetchedEnd..<end)
        prefetchedEnd = end
    }

    private func writeMetas(into bytes: UnsafeMutableRawBufferPointer) {
        let pageSize = transaction.source.pageSize
        for slot in 0..<2 {
            var meta = transaction.meta
            if slot == 1 && meta.transaction > 0 { meta.transaction -= 1 }
            meta.encode(UnsafeMutableRawBufferPointer(rebasing: bytes[slot * pageSize..<(slot + 1) * pageSize]), slot: slot)
        }
    }
}
