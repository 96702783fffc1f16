import Bytes
import Host

extension PageFile {
    /// Opens a page file, creating it when it is missing (unless read-only).
    ///
    /// Takes `flock` on it: exclusive for writing, shared for reading only. When one meta page is torn the other one is used. For
    /// writing all reachable pages are visited, because that alone tells the free ones; damage found on the way is thrown.
    /// `visitor` takes part in that walk, and so gets nothing from a read-only file.
    public static func open(
        disk: any Disk, path: String, options: PageFileOptions = PageFileOptions(), visitor: (any BucketVisitor)? = nil
    ) throws(PageFileError) -> PageFile {
        guard PageFormat.isSupported(pageSize: options.pageSize) else {
            throw PageFileError(path: path, reason: .unsupportedPageSize(options.pageSize))
        }
        let file = try onDisk(path) { () throws(DiskError) in try disk.open(path, openMode(options)) }
        do {
            return try open(disk: disk, file: file, path: path, options: options, visitor: visitor)
        } catch {
            file.close()
            throw error
        }
    }

    /// Throws what is wrong with a file that should hold a database, as far as its meta pages and its size tell. Takes no lock.
    public static func judge(_ file: any DiskFile, path: String) throws(PageFileError) {
        let size = try onDisk(path) { () throws(DiskError) in try file.size() }
        let newest = try readMetas(file, path: path, size: size).current.meta
        let needed = Int(newest.highWater) * newest.pageSize
        if size < needed { throw PageFileError(path: path, reason: .fileTooShort(size: size, needed: needed)) }
    }

    private static func openMode(_ options: PageFileOptions) -> OpenMode {
        if options.isReadOnly { return .readOnly }
        return options.createsNew
            ? .createNew(permissions: options.permissions) : .readWriteCreating(permissions: options.permissions)
    }

    private static func open(
        disk: any Disk, file: any DiskFile, path: String, options: PageFileOptions, visitor: (any BucketVisitor)?
    ) throws(PageFileError) -> PageFile {
        let lock: FileLock = options.isReadOnly ? .flockShared : .flockExclusive
        guard try onDisk(path, { () throws(DiskError) in options.isLocked ? true : try file.tryLock(lock) }) else {
            throw PageFileError(path: path, reason: .lockedByAnotherProcess)
        }
        var size = try onDisk(path) { () throws(DiskError) in try file.size() }
        let bad: BadBlocks = options.badBlocks
        let isNew =
            try options.isReadOnly || !bad.isEmpty ? false : isUnwritten(file, path: path, size: size, pageSize: options.pageSize)
        if isNew { size = try create(disk: disk, file: file, path: path, pageSize: options.pageSize) }
        let metas = try readMetas(file, path: path, size: size, bad)
        let needed = Int(metas.current.meta.highWater) * metas.current.meta.pageSize
        if size < needed { throw PageFileError(path: path, reason: .fileTooShort(size: size, needed: needed)) }
        if !options.isReadOnly, !isNew { try settle(metas.current, disk: disk, file: file, path: path) }
        let source = try makeSource(
            file: file, path: path, pageSize: metas.current.meta.pageSize, options: options, needed: max(size, needed))
        if needed <= options.readAheadLimit && source.mapping != nil && bad.isEmpty { try source.readAhead(needed) }
        if !options.usesKernelReadAhead { file.adviseRandomAccess() }
        var state = State(current: metas.current, older: metas.older, source: source, fileSize: size)
        if options.isReadOnly, !bad.isEmpty {
            _ = try scan(source: source, current: metas.current.meta, older: nil, badBlocks: bad)
        }
        if !options.isReadOnly {
            let found: (freeSpace: FreeSpace, isSealed: Bool) = try scan(
                source: source, current: metas.current.meta, older: metas.older?.meta, visitor: visitor, badBlocks: bad)
            var freeSpace: FreeSpace = found.freeSpace
            state.isSealed = found.isSealed
            freeSpace.writtenEnd = PageID((size + source.pageSize - 1) >> source.shift)
            // A disk remaps a bad sector when it is written.
            try onDisk(path) { () throws(DiskError) in
                for range in bad.ranges { try file.writeZeros(range) }
                if !bad.isEmpty { try file.syncData() }
            }
            state.freePages = freeSpace.freeCount
            state.pendingPages = freeSpace.pendingCount
            state.freeSpace = freeSpace
            state.unusedPages = freeSpace.unused
            source.cache?.trim()
        }
        return PageFile(path: path, options: options, file: file, state: state)
    }

    /// Makes the newest state durable before anybody relies on it.
    ///
    /// What was read need not be on the disk: after a sync that failed the kernel keeps showing what it could not write, and the next sync
    /// succeeds without writing it. Of a state that can only be the meta page, which is therefore written again: its other pages were
    /// synced before it was written. The file's name may be as new as the state.
    private static func settle(
        _ newest: Slot, disk: any Disk, file: any DiskFile, path: String
    ) throws(PageFileError) {
        let offset = newest.number * newest.meta.pageSize
        let page = try readPrefix(file, path: path, at: offset, count: newest.meta.pageSize)
        try onDisk(path) { () throws(DiskError) in
            try page.withBytes { (bytes) throws(DiskError) in try file.write(bytes, at: offset) }
            try file.syncData()
            try disk.syncDirectory(directory(of: path))
        }
    }

    /// A way to the pages: mapped with room for the file to grow, or through a cache.
    static func makeSource(
        file: any DiskFile, path: String, pageSize: Int, options: PageFileOptions, needed: Int,
        lengths: NodeLengths = NodeLengths()
    ) throws(PageFileError) -> PageSource {
        var mapping: (any FileMapping)?
        if case .mapped = options.access {
            let capacity = needed <= options.mapCapacity ? options.mapCapacity : needed + needed / 2
            mapping = try onDisk(path) { () throws(DiskError) in try file.map(capacity: capacity) }
            if !options.usesKernelReadAhead { mapping?.adviseRandomAccess() }
        }
        return PageSource(path: path, file: file, pageSize: pageSize, mapping: mapping, lengths: lengths)
    }

    /// Runs a disk operation, naming the page file in its error.
    static func onDisk<R>(_ path: String, _ body: () throws(DiskError) -> R) throws(PageFileError) -> R {
        do { return try body() } catch { throw PageFileError(path: path, reason: .disk(error)) }
    }
}

/// Creation: pages 2 and 3 are durable before the first meta page says so.
extension PageFile {
    /// Whether the file holds nothing yet: empty, or left behind by a creation that did not reach its meta pages.
    private static func isUnwritten(
        _ file: any DiskFile, path: String, size: Int, pageSize: Int
    ) throws(PageFileError) -> Bool {
        if size == 0 { return true }
        guard size <= 4 * pageSize else { return false }
        return try readPrefix(file, path: path, at: 0, count: min(2 * pageSize, size)).allSatisfy { $0 == 0 }
    }

    private static func readPrefix(
        _ file: any DiskFile, path: String, at offset: Int, count: Int
    ) throws(PageFileError) -> [UInt8] {
        try onDisk(path) { () throws(DiskError) in try file.bytes(offset..<offset + count) }
    }

    /// Writes an empty tree, as bbolt does: meta pages 0 and 1, an empty free list in page 2, an empty root leaf in page 3.
    private static func create(
        disk: any Disk, file: any DiskFile, path: String, pageSize: Int
    ) throws(PageFileError) -> Int {
        var bytes = [UInt8](repeating: 0, count: 4 * pageSize)
        bytes.withUnsafeMutableBytes { buffer in
            let base = buffer.baseAddress!
            PageHeader(id: 2, flags: PageFormat.freeListFlag, count: 0, overflow: 0).store(base + 2 * pageSize)
            let root: NodeLink = NodeImage(isLeaf: true, entries: [])
                .write(to: UnsafeMutableRawBufferPointer(rebasing: buffer[(3 * pageSize)...]), id: 3, pages: 1)
            for slot in 0..<2 {
                let meta = Meta(
                    pageSize: pageSize, root: 3, rootChecksum: root.checksum, freeList: 2, highWater: 4, transaction: UInt64(slot)
                )
                meta.encode(UnsafeMutableRawBufferPointer(rebasing: buffer[slot * pageSize..<(slot + 1) * pageSize]), slot: slot)
            }
        }
        try onDisk(path) { () throws(DiskError) in
            try bytes.withBytes { (buffer) throws(DiskError) in
                try file.write(UnsafeRawBufferPointer(rebasing: buffer[(2 * pageSize)...]), at: 2 * pageSize)
                try file.syncData()
                try file.write(UnsafeRawBufferPointer(rebasing: buffer[..<(2 * pageSize)]), at: 0)
                try file.syncData()
            }
            try disk.syncDirectory(directory(of: path))
        }
        return bytes.count
    }

    static func directory(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }
}

/// Finding the meta pages.
extension PageFile {
    /// The usable meta pages, the newest first.
    private static func readMetas(
        _ file: any DiskFile, path: String, size: Int, _ bad: BadBlocks = BadBlocks()
    ) throws(PageFileError) -> (current: Slot, older: Slot?) {
        func meta(at offset: Int) throws(PageFileError) -> Result<Meta, MetaFault> {
            bad.overlap(offset..<offset + 1) ? .failure(MetaFault(.unreadable)) : try decodeMeta(file, path: path, at: offset)
        }
        let first = try meta(at: 0)
        let pageSize: Int
        if case .success(let meta) = first { pageSize = meta.pageSize } else { pageSize = 0 }
        var second: Result<Meta, MetaFault> = .failure(MetaFault(.missing))
        // Without the first meta page the page size is unknown: the second stands at one of these offsets.
        for candidate in [1024, 2048, 4096, 8192, 16384, 32768, 65536] where pageSize == 0 || pageSize == candidate {
            let found = try meta(at: candidate)
            if case .success(let meta) = found {
                if meta.pageSize != candidate { continue }
                second = found
                break
            }
            if candidate == 4096 || pageSize == candidate { second = found }
        }
        switch (first, second) {
        case (.success(let zero), .success(let one)):
            let slots = [Slot(meta: zero, number: 0), Slot(meta: one, number: 1)]
            return one.transaction > zero.transaction ? (slots[1], slots[0]) : (slots[0], slots[1])
        case (.success(let zero), .failure):
            return (Slot(meta: zero, number: 0), nil)
        case (.failure, .success(let one)):
            return (Slot(meta: one, number: 1), nil)
        case (.failure(let zero), .failure(let one)):
            throw PageFileError(path: path, reason: .notAPageFile(meta0: zero.problem, meta1: one.problem))
        }
    }

    static func decodeMeta(_ file: any DiskFile, path: String, at offset: Int) throws(PageFileError) -> Result<Meta, MetaFault> {
        let bytes = try readPrefix(file, path: path, at: offset, count: PageFormat.headerSize + PageFormat.sealedMetaSize)
        return bytes.withUnsafeBytes { Meta.decode($0) }
    }
}
