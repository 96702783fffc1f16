/// Dividing nodes into pages and putting them there.
extension Array where Element == Entry {
    /// Divides a leaf's entries into pages. An entry of many pages has them for itself: with a neighbour it would be written again
    /// whenever that one changes, and every time need twice the room. What stands between such entries is divided as usual.
    func leafRanges(pageSize: Int, fillPercent: Double) -> [Range<Int>] {
        let long = pageSize * PageFormat.pagesOfLongEntry
        guard count > 1, contains(where: { $0.bytes >= long }) else {
            return self[...].pageRanges(pageSize: pageSize, fillPercent: fillPercent)
        }
        var ranges: [Range<Int>] = []
        var start = 0
        while start < count {
            let end = self[start...].firstIndex { $0.bytes >= long } ?? count
            if end > start { ranges += self[start..<end].pageRanges(pageSize: pageSize, fillPercent: fillPercent) }
            if end < count { ranges.append(end..<end + 1) }
            start = end + 1
        }
        return ranges
    }
}

extension ArraySlice where Element == Entry {
    /// Divides entries into pages as bbolt's `split` does: what fits into one page, or has no more than four entries, stays together;
    /// otherwise pages are filled to `fillPercent` with at least two entries each. Unlike in bbolt, overflow pages are filled as well.
    func pageRanges(pageSize: Int, fillPercent: Double) -> [Range<Int>] {
        var ranges: [Range<Int>] = []
        let threshold = Int(Double(pageSize) * fillPercent)
        var remaining = reduce(0) { $0 + $1.bytes }
        var start = startIndex
        while endIndex - start > 2 * PageFormat.fewestKeysPerPage, PageFormat.headerSize + remaining > pageSize {
            var end = start
            var size = PageFormat.headerSize
            var limit = threshold
            while end < endIndex - PageFormat.fewestKeysPerPage {
                let next = self[end].bytes
                if end - start >= PageFormat.fewestKeysPerPage && size + next > limit { break }
                size += next
                limit = PageFormat.fillLimit(of: size, threshold: threshold, pageSize: pageSize)
                end += 1
            }
            if PageFormat.headerSize + remaining <= limit { break }
            ranges.append(start..<end)
            remaining -= size - PageFormat.headerSize
            start = end
        }
        ranges.append(start..<endIndex)
        return ranges
    }
}

extension PageFormat {
    /// The size up to which a node of `bytes` takes more entries: `threshold` of a single page, or all of the pages that it needs anyway.
    static func fillLimit(of bytes: Int, threshold: Int, pageSize: Int) -> Int {
        bytes <= pageSize ? threshold : (bytes + pageSize - 1) / pageSize * pageSize
    }
}

/// The image of one node in its pages.
struct NodeImage {
    let isLeaf: Bool
    let entries: ArraySlice<Entry>

    var size: Int { entries.reduce(PageFormat.headerSize) { $0 + $1.bytes } }

    /// Fills `target`, `size` bytes or more, the rest with zeros. `pages` is 0 for an inline page.
    @discardableResult
    func write(to target: UnsafeMutableRawBufferPointer, id: PageID, pages: Int) -> NodeLink {
        let base = target.baseAddress!
        precondition(entries.count < 0xFFFF, "a page counts at most 65,534 elements")
        PageHeader(
            id: id, flags: isLeaf ? PageFormat.leafFlag : PageFormat.branchFlag, count: UInt16(entries.count),
            overflow: UInt32(max(pages - 1, 0))
        ).store(base)
        var element = base + PageFormat.headerSize
        var content = element + entries.count * PageFormat.elementSize
        for entry in entries {
            content.storeBytes(of: entry.checksum.littleEndian, as: UInt32.self)
            content += PageFormat.checksumSize
            let position = UInt32(content - element)
            if isLeaf {
                store(element, entry.flags, position, entry.keyCount, entry.valueCount)
            } else {
                store(element, position, entry.keyCount, UInt32(truncatingIfNeeded: entry.child), UInt32(entry.child >> 32))
            }
            content.copyMemory(from: entry.keyStart, byteCount: Int(entry.keyCount))
            content += Int(entry.keyCount)
            if entry.valueCount > 0 {
                content.copyMemory(from: entry.valueStart, byteCount: Int(entry.valueCount))
                content += Int(entry.valueCount)
            }
            element += PageFormat.elementSize
        }
        let rest = target.count - (content - base)
        precondition(rest >= 0, "the node is larger than its pages")
        content.initializeMemory(as: UInt8.self, repeating: 0, count: rest)
        let written = PageView(start: base, extent: target.count, id: id, count: entries.count, isLeaf: isLeaf)
        return NodeLink(id: id, checksum: written.checksum ?? 0)
    }

    @inline(__always)
    private func store(_ element: UnsafeMutableRawPointer, _ a: UInt32, _ b: UInt32, _ c: UInt32, _ d: UInt32) {
        element.storeBytes(of: a.littleEndian, as: UInt32.self)
        element.storeBytes(of: b.littleEndian, toByteOffset: 4, as: UInt32.self)
        element.storeBytes(of: c.littleEndian, toByteOffset: 8, as: UInt32.self)
        element.storeBytes(of: d.littleEndian, toByteOffset: 12, as: UInt32.self)
    }
}

extension WriteTransaction {
    /// Writes entries into as many new pages as they need; returns the branch entries that lead to these pages.
    func writePages(_ entries: [Entry], isLeaf: Bool, fillPercent: Double) throws(PageFileError) -> [Entry] {
        var parents: [Entry] = []
        let ranges =
            isLeaf
            ? entries.leafRanges(pageSize: source.pageSize, fillPercent: fillPercent)
            : entries[...].pageRanges(pageSize: source.pageSize, fillPercent: fillPercent)
        for range in ranges {
            let image = NodeImage(isLeaf: isLeaf, entries: entries[range])
            let pages = (image.size + source.pageSize - 1) >> source.shift
            let run = freeSpace.allocate(pages, transaction: number)
            let target = try writer.image(run, end: freeSpace.highWater)
            let link: NodeLink = image.write(to: target, id: run.id, pages: pages)
            if range.isEmpty {
                // An empty tree: its root needs no key.
                parents.append(.branch(UnsafeRawBufferPointer(start: target.baseAddress, count: 0), link))
            } else {
                parents.append(.branch(entries[range.lowerBound].key, link))
            }
        }
        return parents
    }
}
