import CLinux
import Glibc
import Host
import Synchronization

/// One open file descriptor.
final class LinuxFile: DiskFile {
    let path: String
    private let openDescriptor: Int32
    private let isClosed = Atomic<Bool>(false)

    init(path: String, descriptor: Int32) {
        self.path = path
        openDescriptor = descriptor
    }

    deinit { close() }

    private var descriptor: Int32 {
        precondition(!isClosed.load(ordering: .relaxed), "the file was closed before")
        return openDescriptor
    }

    func close() {
        // The descriptor is gone on Linux whatever close answers; failed writes were reported by the sync before.
        guard !isClosed.exchange(true, ordering: .relaxed) else { return }
        // A mapping that somebody still reads keeps the open file, and with it the lock, beyond the descriptor.
        _ = flock(openDescriptor, LOCK_UN)
        Glibc.close(openDescriptor)
    }

    func size() throws(DiskError) -> Int { Int(try status().st_size) }

    func endOfData(before limit: Int) throws(DiskError) -> Int {
        // SEEK_DATA and SEEK_HOLE, which Glibc's module leaves out.
        let (seekData, seekHole): (Int32, Int32) = (3, 4)
        var end: off_t = 0
        while true {
            let start = lseek(descriptor, end, seekData)
            if start < 0 && errno == ENXIO || start >= limit { return min(Int(end), limit) }
            let hole = start < 0 ? start : lseek(descriptor, start, seekHole)
            guard hole > end else { return min(try size(), limit) }
            end = hole
        }
    }

    func isDirectory() throws(DiskError) -> Bool { try status().st_mode & S_IFMT == S_IFDIR }

    private func status() throws(DiskError) -> stat {
        var status = stat()
        let descriptor = descriptor
        try retryingInterrupts(CallSite("stat", path)) { fstat(descriptor, &status) }
        return status
    }

    func read(at offset: Int, into buffer: UnsafeMutableRawBufferPointer) throws(DiskError) -> Int {
        let descriptor = descriptor
        var done = 0
        while done < buffer.count {
            let rest = UnsafeMutableRawBufferPointer(rebasing: buffer[done...])
            let count = try retryingInterrupts(CallSite("read", path, offset: offset + done)) {
                pread(descriptor, rest.baseAddress, rest.count, off_t(offset + done))
            }
            if count == 0 { break }
            done += count
        }
        return done
    }

    /// A file system without direct I/O is read through its cache.
    func storedBytes(_ range: Range<Int>) throws(DiskError) -> [UInt8] {
        let opened: Int32 = open("/proc/self/fd/\(descriptor)", O_RDONLY | O_CLOEXEC | clinux_direct_flag())
        guard opened >= 0 else { return try bytes(range) }
        let direct = LinuxFile(path: path, descriptor: opened)
        let block: Int = 4 << 10
        let start: Int = range.lowerBound / block * block
        // Direct I/O needs aligned memory, which an array does not have.
        let buffer: UnsafeMutableRawBufferPointer = .allocate(
            byteCount: (range.upperBound - start + block - 1) / block * block, alignment: block)
        defer { buffer.deallocate() }
        let count: Int = try direct.read(at: start, into: buffer)
        return Array(buffer.prefix(count).dropFirst(range.lowerBound - start).prefix(range.count))
    }

    /// `mincore` would not copy, but it is outside systemd's `@system-service`, so a hardened unit could kill the process for it.
    func isCached(_ range: Range<Int>) -> Bool {
        var offset: Int = range.lowerBound
        while offset < range.upperBound {
            let count: Int = clinux_cached_bytes(descriptor, offset, range.upperBound - offset)
            if count < 0, errno == EOPNOTSUPP { return isCachedOnOverlay(range) }
            guard count > 0 else { return count == 0 || errno != EAGAIN }
            offset += count
        }
        return true
    }

    /// overlayfs, which a container without a volume writes to, lacks `RWF_NOWAIT`. Container runtimes allow `mincore`.
    private func isCachedOnOverlay(_ range: Range<Int>) -> Bool {
        guard !runsInUnit, clinux_is_on_overlay(descriptor) != 0 else { return true }
        let start: Int = range.lowerBound & ~(systemPageSize - 1)
        let length: Int = range.upperBound - start
        // The mapping is never accessed, and does not outlive this call.
        guard let address = mmap(nil, length, PROT_NONE, MAP_SHARED, descriptor, off_t(start)), address != MAP_FAILED else {
            return true
        }
        defer { munmap(address, length) }
        var pages: [UInt8] = Array(repeating: 0, count: (length + systemPageSize - 1) / systemPageSize)
        return mincore(address, length, &pages) != 0 || pages.allSatisfy { $0 & 1 != 0 }
    }

    var cachePageSize: Int { systemPageSize }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(DiskError) {
        let descriptor = descriptor
        var done = 0
        while done < bytes.count {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[done...])
            let count = try retryingInterrupts(CallSite("write", path, offset: offset + done)) {
                pwrite(descriptor, rest.baseAddress, rest.count, off_t(offset + done))
            }
            // A device that takes nothing and names no reason would be asked for ever.
            if count == 0 { throw CallSite("write", path, offset: offset + done).failure(EIO) }
            done += count
        }
    }

    func setSize(_ size: Int) throws(DiskError) {
        let descriptor = descriptor
        try retryingInterrupts(CallSite("truncate", path, offset: size)) { ftruncate(descriptor, off_t(size)) }
    }

    func preallocate(_ size: Int) throws(DiskError) {
        try preallocate(size) { clinux_fallocate($0, 0, $1.lowerBound, $1.count) }
    }

    /// glibc's `posix_fallocate` is not used: where the file system cannot allocate, it writes into every block of the file instead.
    func preallocate(_ size: Int, by allocate: (_ descriptor: Int32, _ part: Range<Int>) -> Int32) throws(DiskError) {
        // File systems walk through all that they are asked for. From the beginning, each growth of a large page file took longer than the last.
        let end = try self.size()
        guard size > end else { return }
        let descriptor = descriptor
        // Some environments interrupt every long allocation, so that trying again would never end.
        for _ in 0..<maximumInterruptions {
            if allocate(descriptor, end..<size) == 0 { return }
            let code = errno
            if code == EOPNOTSUPP || code == ENOSYS { break }
            if code != EINTR { throw CallSite("preallocate", path, offset: size).failure(code) }
        }
        // Blocks come with the writes to them.
        if try self.size() < size { try setSize(size) }
    }

    func syncData() throws(DiskError) {
        let descriptor = descriptor
        try retryingInterrupts(CallSite("fdatasync", path)) { fdatasync(descriptor) }
    }

    func sync() throws(DiskError) {
        let descriptor = descriptor
        try retryingInterrupts(CallSite("fsync", path)) { fsync(descriptor) }
    }

    func writeBack(_ range: Range<Int>, waits: Bool) throws(DiskError) {
        let descriptor = descriptor
        do throws(DiskError) {
            try retryingInterrupts(CallSite("sync_file_range", path, offset: range.lowerBound)) {
                clinux_write_back(descriptor, range.lowerBound, range.count, waits ? 1 : 0)
            }
        } catch  where error.code == ENOSYS || error.code == ESPIPE {
            // Kernels and file systems without it write when they like.
        }
    }

    func letGo(of range: Range<Int>) {
        _ = posix_fadvise(descriptor, off_t(range.lowerBound), off_t(range.count), POSIX_FADV_DONTNEED)
    }

    func adviseRandomAccess() { _ = posix_fadvise(descriptor, 0, 0, POSIX_FADV_RANDOM) }

    func tryLock(_ kind: FileLock) throws(DiskError) -> Bool {
        let descriptor = descriptor
        do {
            switch kind {
            case .flockShared: try retryingInterrupts(CallSite("lock", path)) { flock(descriptor, LOCK_SH | LOCK_NB) }
            case .flockExclusive: try retryingInterrupts(CallSite("lock", path)) { flock(descriptor, LOCK_EX | LOCK_NB) }
            case .openFileDescription: try lockOpenFileDescription(descriptor)
            }
            return true
        } catch  where error.code == EWOULDBLOCK || error.code == EACCES {
            return false
        }
    }

    /// A write lock over the whole file and all it may grow to (start 0, length 0), which is the range etcd's members lock.
    private func lockOpenFileDescription(_ descriptor: Int32) throws(DiskError) {
        var range = Glibc.flock()
        range.l_type = Int16(F_WRLCK)
        range.l_whence = Int16(SEEK_SET)
        try retryingInterrupts(CallSite("lock", path)) { fcntl(descriptor, setOpenFileDescriptionLock, &range) }
    }

    func map(capacity: Int) throws(DiskError) -> (any FileMapping)? {
        try LinuxFileMapping(path: path, descriptor: descriptor, capacity: capacity)
    }
}

private let maximumInterruptions = 16
private let runsInUnit: Bool = getenv("INVOCATION_ID") != nil

/// `F_OFD_SETLK` of `<fcntl.h>`, which Swift's import of glibc hides.
private let setOpenFileDescriptionLock: Int32 = 37
