import Synchronization

/// What a cursor does about a page that is not in the kernel's page cache.
public enum CacheMissPolicy: Sendable {
    /// Waits for a page fault, which also reads the pages nearby.
    case readAround
    /// Waits for that page alone, so that a random read evicts nothing else.
    case readPage
    /// Throws ``PageFileError/Reason/notCached``. For threads that serve many clients.
    case fail
}

/// Pages that were recently found in the page cache, so that hot reads need no system call. A stale entry costs one page fault.
///
/// `@unchecked Sendable`, with a pointer because arrays cannot hold atomics: the slots are atomic, and live as long as the table.
final class ResidentPages: @unchecked Sendable {
    private static let count: Int = 1 << 14
    /// Direct-mapped. Page 0 is a meta page, so 0 marks an empty slot.
    private let slots: UnsafeMutablePointer<Atomic<UInt32>> = .allocate(capacity: count)

    init() { for index in 0..<Self.count { (slots + index).initialize(to: Atomic(0)) } }
    deinit { slots.deallocate() }

    private func slot(of id: PageID) -> Int { Int(id % PageID(Self.count)) }
    func contains(_ id: PageID) -> Bool { slots[slot(of: id)].load(ordering: .relaxed) == UInt32(truncatingIfNeeded: id) }
    func insert(_ id: PageID) { slots[slot(of: id)].store(UInt32(truncatingIfNeeded: id), ordering: .relaxed) }

    func forget(part: Int, of parts: Int) {
        for index in Self.count * part / parts..<Self.count * (part + 1) / parts { slots[index].store(0, ordering: .relaxed) }
    }
}

extension PageSource {
    /// Applies a policy other than ``CacheMissPolicy/readAround`` to a page and its overflow pages.
    @inline(never)
    func probe(_ id: PageID, limit: PageID, _ policy: CacheMissPolicy) throws(PageFileError) {
        guard id >= 2, id < limit, resident?.contains(id) != true else { return }
        func require(_ range: Range<Int>) throws(PageFileError) {
            if !file.isCached(range), policy == .fail { throw failure(.notCached, page: id) }
        }
        let start: Int = Int(id) << shift
        try require(start..<start + pageSize)
        try require(start + pageSize..<start + view(id, limit: limit).extent)
        resident?.insert(id)
    }
}
