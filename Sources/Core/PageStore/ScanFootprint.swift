import Host
import Synchronization

/// Evicts the pages that a scan has read from the disk, once it is past them.
///
/// A scan of a file that is larger than memory would otherwise push out the pages that clients use, and the tail of the WAL.
public final class ScanFootprint: Sendable {
    /// Besides the newest batch. The scan may still need the batches before that, which it has read ahead.
    private static let keptBytes: Int = 2 * PageSource.batchBytes

    /// Oldest first.
    private let runs: Mutex<[Range<PageID>]> = Mutex([])

    /// nil if the file fits into the page cache, because a run of pages may include some that were cached before.
    public init?(of pages: ReadTransaction) {
        guard pages.size > pages.file.options.cacheableSize else { return nil }
    }

    func add(_ batch: [Range<PageID>], readFrom source: PageSource) {
        guard !batch.isEmpty else { return }
        let passed: [Range<PageID>] = runs.withLock { runs in
            var (kept, bytes): (Int, Int) = (0, 0)
            for run in runs.reversed() where bytes < Self.keptBytes {
                (kept, bytes) = (kept + 1, bytes + run.count << source.shift)
            }
            defer { runs = runs.suffix(kept) + batch }
            return runs.dropLast(kept)
        }
        for run in passed { source.evictUnused(run) }
    }
}

extension PageSource {
    /// Spares the nodes that clients have read recently, because event loops access those without a probe.
    fileprivate func evictUnused(_ run: Range<PageID>) {
        var start: PageID = run.lowerBound
        for id in run where id >= start && resident?.contains(id) == true {
            evict(start..<id)
            start = min(id + PageID(lengths.length(of: id) ?? 1), run.upperBound)
        }
        evict(start..<run.upperBound)
    }

    private func evict(_ pages: Range<PageID>) {
        guard !pages.isEmpty else { return }
        let bytes: Range<Int> = Int(pages.lowerBound) << shift..<Int(pages.upperBound) << shift
        // The kernel does not evict a page while it is mapped.
        mapping?.letGo(of: bytes)
        file.letGo(of: bytes)
    }
}
