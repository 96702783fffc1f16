/// Finds what a compaction deletes in the key index, in key order and without reading the page file.
struct ObsoleteSearch: Sendable {
    private let revision: Int64
    /// The index was trimmed to this revision when the search began. The first record at or below it ends a key's history: the one that it
    /// names as the next may have been freed.
    private let floor: Int64
    private var lastKey: [UInt8]?

    /// Every earlier compaction must have finished.
    init(to revision: Int64, in index: KeySnapshot) {
        self.revision = revision
        floor = index.compactedRevision
    }

    /// Continues for about `limit` revisions, or eight times as many keys. Returns true at the end of the index.
    ///
    /// - Parameter trim: is lent each key that has to be trimmed.
    mutating func advance(
        in index: KeySnapshot, limit: Int, found: inout [ObsoleteRevision], trim: (UnsafeRawBufferPointer) -> Void
    ) -> Bool {
        defer { withExtendedLifetime(index) {} }
        var visited: Int = 0
        var stoppedAt: [UInt8]?
        (lastKey ?? []).withUnsafeBytes { start in
            let range: IndexRange = IndexRange(from: lastKey == nil ? nil : KeyBytes(start), after: true, revision: revision)
            _ = forEachKey(below: index.tree.root, range) { key, fields in
                if collect(fields, index.tree.history, into: &found) { trim(key) }
                visited += 1
                if found.count + visited / 8 >= limit { stoppedAt = [UInt8](key) }
                return stoppedAt == nil
            }
        }
        lastKey = stoppedAt
        return stoppedAt == nil
    }

    /// Includes deleted keys, and skips subtrees that have not changed since the last compaction.
    private func forEachKey(below node: KeyNode, _ range: IndexRange, _ body: (UnsafeRawBufferPointer, LeafFields) -> Bool)
        -> Bool
    {
        if node.isLeaf { return range.leafSlots(node).allSatisfy { body(node.leafKey($0).buffer, node.leaf($0)) } }
        let children: Range<Int> = range.children(node)
        return children.allSatisfy {
            node.inner($0).newest < floor || forEachKey(below: node.inner($0).child, range.narrowed(to: $0, of: children), body)
        }
    }

    /// Returns whether the key has to be trimmed.
    private func collect(_ fields: LeafFields, _ history: KeyHistoryTable, into found: inout [ObsoleteRevision]) -> Bool {
        var (state, next): (KeyState, UInt32) = (fields.state, fields.history)
        func move(to index: UInt32) {
            (state, next) = (KeyState(history.record(index).pointee), history.record(index).pointee.next)
        }
        func add() {
            // The record of a tombstone can outlive its deletion from the page file.
            if state.isTombstone, state.revision.main < floor { return }
            found.append(ObsoleteRevision(state.revision, isTombstone: state.isTombstone))
        }
        if state.revision.main > revision {
            let index: UInt32 = history.newest(atOrBelow: revision, from: next)
            guard index != 0 else { return false }
            move(to: index)
        }
        var needsTrim: Bool = !KeyIndex.isKept(state, at: revision)
        if needsTrim { add() }
        while state.revision.main > floor, next != 0 {
            move(to: next)
            add()
            needsTrim = true
        }
        return needsTrim
    }
}
