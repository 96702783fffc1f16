import Glibc

extension DiskError {
    /// False if the path itself is wrong. Missing permissions or a read-only file system may be those of an empty mount point.
    public var mayPass: Bool { ![ENOTDIR, EISDIR, ELOOP, ENAMETOOLONG].contains(code) }

    /// How a bad sector or a failed checksum of the file system is reported, but also an outage of the whole disk.
    public var isFailedRead: Bool { operation == "read" && [EIO, EBADMSG, EILSEQ, ENODATA, EUCLEAN].contains(code) }
}

/// The parts of a file that repeatedly cannot be read from a disk that otherwise works. They count as damage.
public struct BadBlocks: Sendable {
    /// A drive may take seconds for each. The rest of a file with more counts as bad.
    private static let limit: Int = 256
    private static let chunkSize: Int = 1 << 20

    /// In ascending order.
    public private(set) var ranges: [Range<Int>] = []

    public init(_ ranges: [Range<Int>] = []) { self.ranges = ranges }

    /// Reads the whole file. Throws if a read error is not proven to be damage.
    /// - Parameter progress: takes the offset that has been reached.
    public init(of path: String, on disk: any Disk, progress: (Int) -> Void = { _ in }) throws(DiskError) {
        let file: any DiskFile = try disk.open(path, .readOnly)
        defer { file.close() }
        let (size, block): (Int, Int) = (try file.size(), file.cachePageSize)
        // Read-ahead caches many blocks as one unit, which fails as a whole.
        file.adviseRandomAccess()
        var firstError: DiskError?
        for start in stride(from: 0, to: size, by: Self.chunkSize) where ranges.count < Self.limit {
            let chunk: Range<Int> = start..<min(start + Self.chunkSize, size)
            progress(start)
            guard let error = try Self.readError(of: chunk, in: file) else { continue }
            if firstError == nil {
                firstError = error
                try Self.probe(disk, beside: path)
                file.letGo(of: 0..<size)
            }
            for offset in stride(from: start, to: chunk.upperBound, by: block) where ranges.count < Self.limit {
                progress(offset)
                guard try Self.readError(of: offset..<offset + block, in: file) != nil else { continue }
                ranges.append(offset..<(ranges.count + 1 == Self.limit ? size : min(offset + block, size)))
            }
        }
        guard let firstError else { return }
        // The reads have to fail between two probes that succeed.
        try Self.probe(disk, beside: path)
        for range in ranges {
            progress(size)
            if try Self.readError(of: range.prefix(block), in: file) == nil { throw firstError }
        }
        try Self.probe(disk, beside: path)
    }

    public var isEmpty: Bool { ranges.isEmpty }

    public func overlap(_ range: Range<Int>) -> Bool { ranges.contains { $0.overlaps(range) } }

    private static func readError(of range: Range<Int>, in file: any DiskFile) throws(DiskError) -> DiskError? {
        do { _ = try file.bytes(range) } catch {
            guard error.isFailedRead else { throw error }
            return error
        }
        return nil
    }

    /// Writes a block and reads it back from the disk. A start removes a leftover of this name.
    private static func probe(_ disk: any Disk, beside neighbour: String) throws(DiskError) {
        let path: String = (neighbour.lastIndex(of: "/").map { String(neighbour[...$0]) } ?? "") + "tmp-probe.tmp"
        let file: any DiskFile = try disk.open(path, .readWriteCreating(permissions: 0o600))
        defer {
            file.close()
            try? disk.remove(path)
        }
        // A file system may compress other content away.
        var random = SeededRandom(seed: 1)
        let words: [UInt64] = (0..<file.cachePageSize / 8).map { _ in random.next() }
        // The buffer is only lent for the duration of the write.
        try words.withUnsafeBufferPointer { (words) throws(DiskError) in try file.write(UnsafeRawBufferPointer(words), at: 0) }
        try file.syncData()
        file.letGo(of: 0..<file.cachePageSize)
        _ = try file.bytes(0..<file.cachePageSize)
    }
}

extension Disk {
    /// Whether the error comes from ``BadBlocks``.
    public func confirmsDamage(_ error: DiskError) -> Bool {
        error.isFailedRead && (try? BadBlocks(of: error.path, on: self))?.isEmpty == false
    }
}
