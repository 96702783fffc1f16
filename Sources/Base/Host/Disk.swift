/// A disk operation that failed: what was tried, on which file, where, and the operating system's reason.
public struct DiskError: Error, Equatable, Sendable, CustomStringConvertible {
    public let operation: String
    public let path: String
    public let offset: Int?
    /// The `errno` value.
    public let code: Int32
    /// The reason in words.
    public let reason: String

    public init(operation: String, path: String, offset: Int? = nil, code: Int32, reason: String) {
        self.operation = operation
        self.path = path
        self.offset = offset
        self.code = code
        self.reason = reason
    }

    public var description: String {
        let place = offset.map { " at offset \($0)" } ?? ""
        return "\(operation) \(path)\(place): \(reason)"
    }
}

/// How a file is opened. Parent directories must exist.
public enum OpenMode: Sendable {
    case readOnly
    case readWrite
    /// Created with the given permission bits when missing.
    case readWriteCreating(permissions: UInt32)
    /// Fails when the file exists.
    case createNew(permissions: UInt32)
}

/// The kinds of lock etcd takes: `flock` on the page file, open-file-description locks on WAL segments.
public enum FileLock: Sendable {
    case flockShared
    case flockExclusive
    case openFileDescription
}

/// What the logic may ask of a file system. Paths are absolute or relative to the process, as the shell gave them.
///
/// Real: `LinuxHost`. In tests: a disk in memory that loses, tears and fails on demand.
public protocol Disk: AnyObject, Sendable {
    func open(_ path: String, _ mode: OpenMode) throws(DiskError) -> any DiskFile
    /// Names in a directory, sorted.
    func list(_ directory: String) throws(DiskError) -> [String]
    func exists(_ path: String) throws(DiskError) -> Bool
    /// Creates the directory and its missing parents with the given permission bits.
    func createDirectory(_ path: String, permissions: UInt32) throws(DiskError)
    /// Atomic within one directory; durable after ``syncDirectory(_:)``.
    func rename(_ path: String, to target: String) throws(DiskError)
    /// Gives a file a second name in the same directory, which must be free; durable after ``syncDirectory(_:)``.
    func link(_ path: String, as name: String) throws(DiskError)
    func remove(_ path: String) throws(DiskError)
    /// Removes a directory with all it holds; nothing happens when it is missing.
    func removeTree(_ path: String) throws(DiskError)
    /// Makes creations, renames and removals in a directory durable.
    func syncDirectory(_ path: String) throws(DiskError)
}

/// One open file. Positions are given with every call; there is no cursor.
///
/// Reads may run on any thread at once; writes, syncs and size changes come from one owner at a time.
public protocol DiskFile: AnyObject, Sendable {
    var path: String { get }
    func size() throws(DiskError) -> Int
    /// An offset from which the file holds only zeros up to `limit`, as far as the system knows without reading it.
    func endOfData(before limit: Int) throws(DiskError) -> Int
    /// Bytes read; fewer than asked only at the end of the file.
    func read(at offset: Int, into buffer: UnsafeMutableRawBufferPointer) throws(DiskError) -> Int
    /// What the disk holds, whatever the page cache has. Fewer bytes only at the end of the file.
    func storedBytes(_ range: Range<Int>) throws(DiskError) -> [UInt8]
    /// False if reading the range would wait for the disk; the system may then start to read it. True where that is unknown.
    func isCached(_ range: Range<Int>) -> Bool
    /// The unit in which the kernel caches the file: 4 KiB on amd64, and 4, 16 or 64 KiB on arm64.
    var cachePageSize: Int { get }
    /// Writes all of `bytes`, or throws.
    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(DiskError)
    /// The same, for bytes that the metrics must not count as records.
    func writeUnmeasured(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(DiskError)
    /// Writes zeros, so that the range's blocks hold data and are not merely allocated.
    func writeZeros(_ range: Range<Int>) throws(DiskError)
    func setSize(_ size: Int) throws(DiskError)
    /// Allocates disk space from the file's end up to `size`, and grows the file to it.
    func preallocate(_ size: Int) throws(DiskError)
    /// `fdatasync`: the content, and what is needed to find it, is durable.
    func syncData() throws(DiskError)
    /// `fsync`.
    func sync() throws(DiskError)
    /// Starts to write a part of the content to the disk, or waits until what was started is there. Says nothing about durability, which
    /// needs a sync; that one then finds little left to do. Nothing where files are in memory.
    func writeBack(_ range: Range<Int>, waits: Bool) throws(DiskError)
    /// The system need not keep a part of the content in memory that is on the disk. A hint, without effect on what is read.
    func letGo(of range: Range<Int>)
    /// Turns the system's read-ahead off.
    func adviseRandomAccess()
    /// Takes the lock without waiting; false when somebody else holds it. Freed on ``close()``.
    func tryLock(_ kind: FileLock) throws(DiskError) -> Bool
    /// Reserves `capacity` bytes of address space over the file, or nil where files cannot be mapped (a disk in memory).
    func map(capacity: Int) throws(DiskError) -> (any FileMapping)?
    /// Closes the file; calling anything afterwards is a bug.
    func close()
}

extension DiskFile {
    public func endOfData(before limit: Int) throws(DiskError) -> Int { min(try size(), limit) }
    public func writeUnmeasured(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(DiskError) {
        try write(bytes, at: offset)
    }
    public func storedBytes(_ range: Range<Int>) throws(DiskError) -> [UInt8] { try bytes(range) }
    public func letGo(of range: Range<Int>) {}
    public func adviseRandomAccess() {}
    public func isCached(_ range: Range<Int>) -> Bool { true }
    public var cachePageSize: Int { 4 << 10 }

    /// Fewer bytes only at the end of the file.
    public func bytes(_ range: Range<Int>) throws(DiskError) -> [UInt8] {
        var bytes: [UInt8] = Array(repeating: 0, count: range.count)
        // The buffer is only lent for the duration of the read.
        let count: Int = try bytes.withUnsafeMutableBufferPointer { (buffer) throws(DiskError) in
            try read(at: range.lowerBound, into: UnsafeMutableRawBufferPointer(buffer))
        }
        bytes.removeLast(range.count - count)
        return bytes
    }

    public func writeZeros(_ range: Range<Int>) throws(DiskError) {
        // Longer writes make the kernel cache the range in larger folios, and each later sync processes a whole one.
        // A write of less than a page may have to read the page first.
        let zeros = [UInt8](repeating: 0, count: max(16 << 10, cachePageSize))
        // The pointer is used only inside the closure.
        try zeros.withUnsafeBufferPointer { (zeros) throws(DiskError) in
            for offset in stride(from: range.lowerBound, to: range.upperBound, by: zeros.count) {
                let count = min(zeros.count, range.upperBound - offset)
                try write(UnsafeRawBufferPointer(start: zeros.baseAddress, count: count), at: offset)
            }
        }
    }
}

/// A read-only shared mapping whose address never changes while the file grows inside the reserved range.
///
/// Unmapped when the last reference goes; nothing may still point into it then. Bytes past the end of the file must not be touched.
public protocol FileMapping: AnyObject, Sendable {
    var base: UnsafeRawPointer { get }
    /// Bytes of address space reserved.
    var capacity: Int { get }
    /// The process keeps no memory for the kernel pages that lie wholly in the range. They can still be read.
    func letGo(of range: Range<Int>)
    /// Starts to read the range from the disk, without waiting for it. A hint, without effect on what is read.
    func prefetch(_ range: Range<Int>)
    /// From now on a page fault reads only its own page.
    func adviseRandomAccess()
}
