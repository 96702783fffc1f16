import Glibc

/// The pages that hold what libnghttp2 allocates when it makes a session: tables and a frame buffer, 26 KiB of almost nothing but zeros.
///
/// While the session is idle they go back to the system, and the few words that are not zero are kept. They come back to the same addresses, so the
/// library notices nothing, whatever its structures are.
struct SessionPages {
    /// A multiple of every page size. Only what is touched takes memory.
    static let size = 64 << 10
    private static let groupWords = UInt64.bitWidth
    private static let groupBytes = groupWords * 8

    let start: UnsafeMutableRawPointer
    private var used = 0
    /// For each group of words: a bit for every one that is not zero, and then those words.
    private var packed: [UInt64]?

    /// `start` is that of ``size`` bytes of anonymous memory, on a page's border.
    init(_ start: UnsafeMutableRawPointer) { self.start = start }

    /// nil when there is no room for so many bytes.
    mutating func allocate(_ count: Int) -> UnsafeMutableRawPointer? {
        guard count <= Self.size - used else { return nil }
        defer { used += (count + 15) & ~15 }
        return start + used
    }

    /// Nothing may touch the pages until ``unpack()``.
    mutating func pack() {
        guard packed == nil else { return }
        var kept: [UInt64] = []
        // `size` is a multiple of a group, so the last group is within it.
        for group in stride(from: 0, to: used, by: Self.groupBytes) {
            let mask = kept.count
            kept.append(0)
            for bit in 0..<Self.groupWords {
                let word = start.load(fromByteOffset: group + bit * 8, as: UInt64.self)
                guard word != 0 else { continue }
                kept[mask] |= 1 << bit
                kept.append(word)
            }
        }
        // A copy without room to grow.
        if giveBack() { packed = kept.withUnsafeBufferPointer(Array.init) }
    }

    mutating func unpack() {
        guard var words = packed.take()?.makeIterator() else { return }
        var group = start
        while var mask = words.next() {
            while mask != 0, let word = words.next() {
                group.storeBytes(of: word, toByteOffset: mask.trailingZeroBitCount * 8, as: UInt64.self)
                mask &= mask - 1
            }
            group += Self.groupBytes
        }
    }

    /// The pages read as zeros afterwards. False, and they stay as they are, where memory is locked.
    func giveBack() -> Bool { madvise(start, Self.size, MADV_DONTNEED) == 0 }
}

/// Addresses for the ``SessionPages`` of one event loop. They are mapped many at a time, because a process may have only so many mappings.
final class SessionPageSupply {
    private static let mappingBytes = 64 * SessionPages.size

    private var mappings: [UnsafeMutableRawPointer] = []
    private var vacant: [UnsafeMutableRawPointer] = []

    deinit { for mapping in mappings { munmap(mapping, Self.mappingBytes) } }

    /// nil where the system grants no more.
    func take() -> SessionPages? {
        if vacant.isEmpty, let mapping = mmap(nil, Self.mappingBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0),
            mapping != MAP_FAILED
        {
            madvise(mapping, Self.mappingBytes, MADV_NOHUGEPAGE)
            mappings.append(mapping)
            vacant += stride(from: mapping, to: mapping + Self.mappingBytes, by: SessionPages.size)
        }
        return vacant.popLast().map(SessionPages.init)
    }

    func takeBack(_ pages: SessionPages) {
        _ = pages.giveBack()
        vacant.append(pages.start)
    }
}
