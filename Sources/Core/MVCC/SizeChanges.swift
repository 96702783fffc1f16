import Bytes

extension Reader {
    /// What a scan is charged for each change that it visits.
    public static let changeCost: Int = 256

    /// The length of a key's value at a main revision; nil if the key does not exist then.
    public mutating func valueSize(of key: UnsafeRawBufferPointer, at revision: Int64) throws(StoreError) -> Int? {
        guard let state = index.get(key, at: revision) else { return nil }
        return try Self.parse(try value(at: state.revision), at: state.revision).value.count
    }

    /// Visits the keys that revisions after `start` have changed, with the length of their value before and after; nil stands for an
    /// absent key. `start` must not be compacted. The keys are borrowed for the calls.
    ///
    /// - Parameters:
    ///   - continues: is called before each revision, with the one that has been completed and the disk operations so far.
    /// - Returns: the last revision that was visited, and the disk operations.
    public mutating func forEachSizeChange(
        after start: Int64, of isWanted: (UnsafeRawBufferPointer) -> Bool,
        while continues: (_ completed: Int64, _ diskOperations: Int) -> Bool,
        _ body: (_ key: UnsafeRawBufferPointer, _ old: Int?, _ new: Int?) -> Void
    ) throws(StoreError) -> (revision: Int64, diskOperations: Int) {
        var earlier: Reader = self
        let (before, newest): (Int, Int64) = (diskOperations, currentRevision)
        var (reached, isCut): (Int64, Bool) = (start, false)
        var failure: StoreError?
        try forEachChange(from: Revision(main: start + 1), through: newest, prefetches: waitsForDisk) { at, isTombstone, stored in
            if at.main != reached {
                isCut = !continues(reached, earlier.diskOperations - before)
                if isCut { return false }
                reached = at.main
            }
            do throws(StoreError) {
                let pair: StoredKeyValue = try Self.parse(stored, at: at)
                // One transaction can put a key and then delete it.
                guard isWanted(pair.key), earlier.index.find(pair.key, at: at.main)?.revision == at else { return true }
                body(pair.key, try earlier.valueSize(of: pair.key, at: at.main - 1), isTombstone ? nil : pair.value.count)
            } catch { failure = error }
            return failure == nil
        }
        if let failure { throw failure }
        return (isCut ? reached : max(start, newest), diskOperations + earlier.diskOperations - 2 * before)
    }

    /// Visits the live keys of a range with the length of their values, until `body` returns false. The keys are borrowed.
    /// - Returns: the disk operations.
    public mutating func forEachSize(
        in range: KeyRange, after: [UInt8]? = nil, _ body: (_ key: UnsafeRawBufferPointer, _ size: Int) -> Bool
    ) throws(StoreError) -> Int {
        let before: Int = diskOperations
        try forEachValue(in: range, after: after, at: currentRevision) { key, place, stored throws(StoreError) in
            body(key, try Self.parse(stored, at: place).value.count)
        }
        return diskOperations - before
    }

    /// The result borrows from `stored`.
    static func parse(_ stored: UnsafeRawBufferPointer, at place: Revision) throws(StoreError) -> StoredKeyValue {
        do throws(DecodeError) { return try StoredKeyValue(stored) } catch {
            throw .corrupt("the key-value at revision \(place.main).\(place.sub) cannot be decoded: \(error)")
        }
    }
}
