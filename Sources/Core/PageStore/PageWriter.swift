import Glibc
import Host

/// Collects the new pages of a write transaction and writes neighbouring ones together.
///
/// Pages may be written before the transaction is complete: nothing refers to them until the meta page does.
struct PageWriter: ~Copyable {
    private struct Image {
        let run: PageRun
        let offset: Int
    }

    private let file: PageFile
    private let source: PageSource
    private(set) var fileSize: Int
    /// Set for a transaction that can be given up: the size of the state that it began with.
    var optionalBeyond: Int?
    private var buffer: UnsafeMutableRawPointer?
    private var capacity = 0
    private var used = 0
    private var images: [Image] = []
    /// What its writes take, and how many of those the disk has completed.
    private(set) var diskOperations: Int = 0
    private var completedOperations: Int = 0
    /// It also waits for the disk before more than this is queued.
    var burstBytes: Int = .max
    private var queuedBytes: Int = 0
    private var scannedBytes: Int = 0
    /// Bytes collected before they are written.
    private static let bufferSize = 1 << 20

    init(file: PageFile, source: PageSource, fileSize: Int) {
        self.file = file
        self.source = source
        self.fileSize = fileSize
    }

    deinit { buffer?.deallocate() }

    /// Limits scans to bursts too. Scanning a page is several times faster than writing it.
    mutating func noteScan(pages: Int) {
        scannedBytes += pages << source.shift
        guard scannedBytes / 4 >= burstBytes else { return }
        scannedBytes = 0
        file.options.yieldProcessor()
    }

    /// Memory for the image of new pages, to be filled by the caller at once and completely. `end` is one past the last page in use.
    mutating func image(_ run: PageRun, end: PageID) throws(PageFileError) -> UnsafeMutableRawBufferPointer {
        let bytes = run.count << source.shift
        if used + bytes > capacity {
            try flush(end: end)
            if bytes > capacity {
                buffer?.deallocate()
                capacity = max(bytes, PageWriter.bufferSize)
                buffer = .allocate(byteCount: capacity, alignment: 4096)
            }
        }
        images.append(Image(run: run, offset: used))
        used += bytes
        return UnsafeMutableRawBufferPointer(start: buffer! + images[images.count - 1].offset, count: bytes)
    }

    /// Writes what was collected, after growing the file to `end` pages. A failure poisons the file.
    mutating func flush(end: PageID) throws(PageFileError) {
        try grow(to: Int(end) << source.shift)
        // Pages come in the order of their numbers unless runs of several pages skipped holes.
        images.sort { $0.run.id < $1.run.id }
        source.lengths.record(images.lazy.map(\.run))
        var first = 0
        while first < images.count {
            var last = first
            while last + 1 < images.count, images[last + 1].run.id == images[last].run.end,
                images[last + 1].offset == images[last].offset + images[last].run.count << source.shift
            {
                last += 1
            }
            try write(
                PageRun(id: images[first].run.id, count: Int(images[last].run.end - images[first].run.id)), images[first].offset)
            first = last + 1
        }
        images.removeAll(keepingCapacity: true)
        used = 0
        // A value of many megabytes does not keep its memory.
        if capacity > PageWriter.bufferSize {
            buffer?.deallocate()
            buffer = nil
            capacity = 0
        }
    }

    private mutating func write(_ run: PageRun, _ offset: Int) throws(PageFileError) {
        source.cache?.drop(run)
        let length: Int = run.count << source.shift
        for start in stride(from: 0, to: length, by: min(length, burstBytes)) {
            let bytes = UnsafeRawBufferPointer(start: buffer! + offset + start, count: min(length - start, burstBytes))
            // The commit's sync would otherwise queue all pages at once, ahead of the WAL's.
            if diskOperations - completedOperations >= DiskOperations.queueDepth || queuedBytes + bytes.count > burstBytes {
                try file.mustSucceed { (file) throws(DiskError) in try file.writeBack(0..<fileSize, waits: true) }
                (completedOperations, queuedBytes) = (diskOperations, 0)
            }
            diskOperations += DiskOperations.count(bytes: bytes.count)
            queuedBytes += bytes.count
            try file.mustSucceed { (file) throws(DiskError) in try file.write(bytes, at: Int(run.id) << source.shift + start) }
        }
    }

    private mutating func grow(to size: Int) throws(PageFileError) {
        if let optionalBeyond, size > optionalBeyond { return try growIfPossible(to: size) }
        guard size > fileSize else { return }
        let step = max(file.options.growthStep, 1 << source.shift)
        let target = (size + step - 1) / step * step
        try file.mustSucceed { (file) throws(DiskError) in try file.preallocate(target) }
        fileSize = target
    }

    /// Takes little of a disk that may be nearly full, and leaves some pages for the next commits, which must not fail.
    private mutating func growIfPossible(to size: Int) throws(PageFileError) {
        let target: Int = size + file.options.growthStep / 16 / source.pageSize * source.pageSize
        guard target > fileSize else { return }
        do throws(DiskError) {
            try file.file.preallocate(target)
            fileSize = target
        } catch {
            try file.mustSucceed { (file) throws(DiskError) in
                guard error.code == ENOSPC || error.code == EDQUOT else { throw error }
                // A failed allocation may keep the blocks that it got.
                try file.setSize(fileSize)
            }
            throw source.failure(.cannotGrow)
        }
    }

    /// Cuts the file off after `pages` pages, rounded up to a growth step.
    mutating func shrink(to pages: PageID, _ truncation: Truncation) throws(PageFileError) {
        let step = max(file.options.growthStep, 1 << source.shift)
        let target = ((Int(pages) << source.shift) + step - 1) / step * step
        let (size, piece): (Int, Int) =
            switch truncation {
            case .ifWorthwhile: (fileSize > target + step ? target : fileSize, .max)
            case .gradual(let maximumBytes): (max(target, fileSize - maximumBytes), 256 << 10)
            case .complete: (target, .max)
            case .none: (fileSize, .max)
            }
        while fileSize > size {
            let next: Int = max(size, fileSize - piece)
            try file.mustSucceed { (file) throws(DiskError) in try file.setSize(next) }
            fileSize = next
        }
    }
}

extension PageFile {
    /// Runs an operation after whose failure nothing is known of the disk.
    func mustSucceed(_ body: (any DiskFile) throws(DiskError) -> Void) throws(PageFileError) {
        do {
            try body(file)
        } catch {
            let failure = PageFileError(path: path, reason: .disk(error))
            poison(failure)
            throw failure
        }
    }
}
