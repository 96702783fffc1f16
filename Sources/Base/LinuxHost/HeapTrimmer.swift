import CLinux
import Glibc

/// Decides when free memory is worth returning to the system: the allocator keeps what a burst took.
public struct HeapTrimmer: Sendable {
    private static let threshold = 16 << 20

    /// The least unused resident memory since the last trim. Trimming cannot return it: the key index, stacks, fragments.
    private var baseline = 0

    public init() {}

    /// To be called before threads start. A trim merges the blocks in glibc's fast bins with their neighbours, and if that extends
    /// the top of a thread's heap, up to 64 MiB stay resident: only `free` shrinks that top. The thread caches remain.
    public static func prepareAllocator() { clinux_disable_fast_bins() }

    /// To be called every few seconds, on a thread that may block.
    public mutating func trimIfDue() {
        guard let unused = Self.unusedResidentBytes(), isDue(unused: unused) else { return }
        HeapUsage.giveBack()
        baseline = Self.unusedResidentBytes() ?? unused
    }

    mutating func isDue(unused: Int) -> Bool {
        baseline = min(baseline, unused)
        return unused - baseline > Self.threshold
    }

    private static func unusedResidentBytes() -> Int? {
        // Pages: all, resident, and resident ones of files.
        let pages = (SmallFile.text("/proc/self/statm") ?? "").split(separator: " ").compactMap { Int($0) }
        guard pages.count > 2 else { return nil }
        return (pages[1] - pages[2]) * systemPageSize - Int(clamping: HeapUsage.now().used)
    }
}
