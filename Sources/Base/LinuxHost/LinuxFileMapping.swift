import Glibc
import Host

let systemPageSize: Int = sysconf(Int32(_SC_PAGESIZE))

/// A shared read-only mapping. Address space past the end of the file is reserved: it becomes readable as the file grows.
///
/// `@unchecked Sendable`: `base` and `capacity` never change, the mapped bytes are only read through it,
/// and the range is unmapped in `deinit`, when no other thread can hold the object.
final class LinuxFileMapping: FileMapping, @unchecked Sendable {
    let base: UnsafeRawPointer
    let capacity: Int
    private let registration: MappedRanges.Registration

    init(path: String, descriptor: Int32, capacity: Int) throws(DiskError) {
        let site = CallSite("map", path)
        let address = mmap(nil, capacity, PROT_READ, MAP_SHARED | MAP_NORESERVE, descriptor, 0)
        guard let address, address != MAP_FAILED else { throw site.failure(errno) }
        guard let registration = MappedRanges.shared.register(address, count: capacity, path: path) else {
            munmap(address, capacity)
            throw DiskError(operation: "map", path: path, code: ENOMEM, reason: "\(MappedRanges.limit) files are already mapped")
        }
        self.registration = registration
        self.capacity = capacity
        base = UnsafeRawPointer(address)
    }

    func letGo(of range: Range<Int>) {
        let range = range.clamped(to: 0..<capacity)
        // madvise refuses an address inside a page. The pages at both ends may also hold data that is in use.
        let start: Int = (range.lowerBound + systemPageSize - 1) & ~(systemPageSize - 1)
        let end: Int = range.upperBound & ~(systemPageSize - 1)
        // The kernel's cache keeps the pages. Where the advice is not taken, so does the process.
        if start < end { madvise(UnsafeMutableRawPointer(mutating: base + start), end - start, MADV_DONTNEED) }
    }

    func prefetch(_ range: Range<Int>) {
        let range = range.clamped(to: 0..<capacity)
        // The kernel cuts a request off at the device's read-ahead size, whose default is 128 KiB.
        let step = 128 << 10
        for start in stride(from: range.lowerBound & ~(systemPageSize - 1), to: range.upperBound, by: step) {
            madvise(UnsafeMutableRawPointer(mutating: base + start), min(step, range.upperBound - start), MADV_WILLNEED)
        }
    }

    func adviseRandomAccess() { madvise(UnsafeMutableRawPointer(mutating: base), capacity, MADV_RANDOM) }

    deinit {
        MappedRanges.shared.remove(registration)
        munmap(UnsafeMutableRawPointer(mutating: base), capacity)
    }
}
