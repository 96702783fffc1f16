import Host

/// The first write to a preallocated block changes the file's metadata, which the sync must write as well, or commit to the journal.
/// Zeroing a run of blocks ahead of the tail pays that once for many syncs. The file's content stays the same.
extension WriteAheadLog {
    /// Call it between the last write of a batch and its sync.
    mutating func zeroAhead(afterBatchOf bytes: Int) throws(WALError) {
        // Large batches gain little, and would be written twice.
        guard options.syncs, tailOffset > zeroedEnd, bytes <= options.zeroedAhead / 8 else { return }
        // The page that holds the tail was just written, and unsynced writes must not share a sector.
        let start = (tailOffset + Self.pageSize - 1) / Self.pageSize * Self.pageSize
        let end = min((start + options.zeroedAhead) / cachePageSize * cachePageSize, options.segmentSize)
        guard start < end else { return }
        try onTail { (file) throws(DiskError) in try file.writeZeros(start..<end) }
        zeroedEnd = end
    }

    /// To be called before a write of `count` bytes at the tail. If that fills only part of a zeroed page which has since been evicted,
    /// the kernel first reads the page, behind all other reads of the disk. Writing the whole page needs no read.
    /// The disk has those zeros already, so a crash still leaves each sector either unchanged or with the new records.
    mutating func cacheLastPage(ofNext count: Int) throws(WALError) {
        let end: Int = tailOffset + count
        let size: Int = cachePageSize
        let start: Int = end / size * size
        guard start >= tailOffset, start < end, start + size <= zeroedEnd else { return }
        try onTail { (file) throws(DiskError) in try file.writeZeros(start..<start + size) }
    }

    private var cachePageSize: Int { segments[segments.count - 1].file.cachePageSize }
}
