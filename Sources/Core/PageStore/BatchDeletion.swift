extension WritableBucket {
    /// Removes keys that are in ascending order, with one descent and one pass for each leaf. Missing keys are ignored.
    /// Returns the bytes that they took in their leaves.
    @discardableResult
    public func delete(ascending keys: [UnsafeRawBufferPointer]) throws(PageFileError) -> Int {
        requireOpen()
        var (next, removedBytes): (Int, Int) = (0, 0)
        while next < keys.count {
            let leaf = try writableLeaf(keys[next])
            let (first, bytes): (Int, Int) = (next, leaf.entryBytes)
            try remove(keys, from: &next, in: leaf)
            removedBytes += bytes - leaf.entryBytes
            // The key belongs after the leaf's last entry, so it is missing.
            if next == first { next += 1 }
        }
        changes += 1
        return removedBytes
    }

    /// Advances `next` past the keys that sort at or before the leaf's last entry.
    private func remove(_ keys: [UnsafeRawBufferPointer], from next: inout Int, in leaf: Node) throws(PageFileError) {
        var entries: [Entry] = []
        swap(&entries, &leaf.entries)
        var (kept, removedBytes, meetsBucket) = (0, 0, false)
        for index in entries.indices {
            let entry = entries[index]
            var order = -1
            while order < 0, next < keys.count {
                order = compareKeys(keys[next], entry.key)
                if order <= 0 { next += 1 }
            }
            if order == 0, entry.flags & PageFormat.bucketElementFlag == 0 {
                removedBytes += entry.bytes
            } else {
                if order == 0 { meetsBucket = true }
                entries[kept] = entry
                kept += 1
            }
        }
        entries.removeLast(entries.count - kept)
        leaf.entries = entries
        leaf.entryBytes -= removedBytes
        if removedBytes > 0 { leaf.isUnbalanced = true }
        if meetsBucket { throw transaction.source.failure(.isABucket) }
    }
}
