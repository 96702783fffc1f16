import Synchronization

/// What a cursor does about a page that is not in the kernel's page cache.
public enum CacheMissPolicy: Sendable {
    /// Does not check, and so waits for one page fault after the other.
    case fault
    /// Waits for the whole node, which takes one disk operation.
    case readNode
    /// Throws ``PageFileError/Reason/notCached``. For threads that serve many clients.
    case fail
}

/// Pages that were recently found in the page cache, so that hot reads need no system call. A stale entry costs one page fault.
///
/// A pointer, because arrays cannot hold atomics and cursors must not count references. Its ``PageSource`` frees it.
struct ResidentPages {
    private static let count: Int = 1 << 14
    /// Direct-mapped. Page 0 is a meta page, so 0 marks an empty slot.
    private let slots: UnsafeMutablePointer<Atomic<UInt32>> = .allocate(capacity: count)

    init() { for index in 0..<Self.count { (slots + index).initialize(to: Atomic(0)) } }
    func deallocate() { slots.deallocate() }

    private func slot(of id: PageID) -> Int { Int(id % PageID(Self.count)) }
    func contains(_ id: PageID) -> Bool { slots[slot(of: id)].load(ordering: .relaxed) == UInt32(truncatingIfNeeded: id) }
    func insert(_ id: PageID) { slots[slot(of: id)].store(UInt32(truncatingIfNeeded: id), ordering: .relaxed) }

    func forget(part: Int, of parts: Int) {
        for index in Self.count * part / parts..<Self.count * (part + 1) / parts { slots[index].store(0, ordering: .relaxed) }
    }
}

extension PageSource {
    /// Applies a policy other than ``CacheMissPolicy/fault`` to a page and its overflow pages. Returns false at a miss.
    @inline(never) @discardableResult
    func probe(_ id: PageID, limit: PageID, _ policy: CacheMissPolicy) throws(PageFileError) -> Bool {
        guard id >= 2, id < limit, resident?.contains(id) != true else { return true }
        let end: PageID = min(id + PageID(lengths.length(of: id) ?? 1), limit)
        let bytes: Range<Int> = Int(id) << shift..<Int(end) << shift
        // A probe copies what it covers, and one byte shows that a page of 4 KiB is cached.
        let margin: Int = min(pageSize, 4096) - 1
        let first: Int = end - id > 1 ? bytes.lowerBound + margin : bytes.lowerBound
        if file.isCached(first..<bytes.upperBound - margin) {
            resident?.insert(id)
            return true
        }
        guard policy == .readNode else { throw failure(.notCached, page: id) }
        mapping?.prefetch(bytes)
        return false
    }
}
