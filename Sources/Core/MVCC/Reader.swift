import Bytes
import PageStore

/// Reads the store at one moment: an index snapshot, the values not committed yet, and the page file as of its last commit.
///
/// A value of one owner at a time: the page cursor inside remembers where the last lookup ended, which makes ascending
/// lookups cheap. What it returns is borrowed from the view it was made of.
public struct Reader {
    public let index: any KeyReading
    public let recent: RecentValues
    public let currentRevision: Int64
    public let compactRevision: Int64
    private var pages: PageValues
    let leases: KeyLeases

    init(
        index: any KeyReading, recent: RecentValues, pages: PageValues, currentRevision: Int64, compactRevision: Int64,
        leases: KeyLeases
    ) {
        self.leases = leases
        self.index = index
        self.recent = recent
        self.pages = pages
        self.currentRevision = currentRevision
        self.compactRevision = compactRevision
    }

    /// Runs `body`, but abandons it and returns nil at the first value that is not in memory.
    public mutating func ifCached<Value>(_ body: (inout Reader) throws(StoreError) -> Value) throws(StoreError) -> Value? {
        let policy: CacheMissPolicy = exchange(&pages.onCacheMiss, with: .fail)
        defer { pages.onCacheMiss = policy }
        do { return try body(&self) } catch {
            guard error == .notCached else { throw error }
            return nil
        }
    }

    /// Otherwise a read that needs the disk throws ``StoreError/notCached``.
    public var waitsForDisk: Bool {
        get { pages.onCacheMiss != .fail }
        set { pages.onCacheMiss = newValue ? .readNode : .fail }
    }

    /// What its scans and batches have cost.
    var diskOperations: Int { pages.diskOperations }
    /// The next value may need the disk again, so a long read should give other clients a turn.
    var shouldYield: Bool { pages.hasUsedBatch }

    mutating func recordBatches(in footprint: ScanFootprint) { pages.recordBatches(in: footprint) }

    /// See ``Cursor/verifiesRows``.
    mutating func skipVerification() { pages.skipVerification() }

    /// The encoded key-value stored at a revision that the index knows.
    public mutating func value(at revision: Revision) throws(StoreError) -> UnsafeRawBufferPointer {
        if let firstRecent = recent.firstMain, revision.main >= firstRecent,
            let slot = recent.value(main: revision.main, sub: revision.sub)
        {
            return slot.value
        }
        guard let value = try pages.value(at: revision) else {
            throw .corrupt("no value for indexed revision \(revision.main).\(revision.sub)")
        }
        return value
    }

    /// The newest value of a key at main revision `at`, or nil when there is none or it is deleted.
    public mutating func get(_ key: UnsafeRawBufferPointer, at: Int64) throws(StoreError) -> UnsafeRawBufferPointer? {
        guard let state = index.get(key, at: at) else { return nil }
        return try value(at: state.revision)
    }

    /// Turns a request's revision (0 or less: the newest) into the one to read at.
    public func resolve(revision: Int64, current: Int64) throws(StoreError) -> Int64 {
        if revision > current { throw .futureRevision }
        let resolved = revision <= 0 ? current : revision
        if resolved < compactRevision { throw .compacted }
        return resolved
    }

    /// Visits every change from `from` through the main revision `through`, ascending, committed or not, until `body` returns false.
    /// `from` may lie within a transaction, so that a scan in steps does not read a large one again at each step.
    /// `prefetches` suits scans of many pages.
    public mutating func forEachChange(
        from: Revision, through: Int64, prefetches: Bool = false,
        _ body: (Revision, _ tombstone: Bool, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        let firstRecent = recent.firstMain ?? Int64.max
        if from.main < firstRecent {
            let end = min(firstRecent, through == .max ? .max : through + 1)
            let goOn = try pages.forEach(from: from, before: end, prefetches: prefetches, body)
            if !goOn { return }
        }
        recent.forEach(fromMain: from.main, sub: from.sub) { slot in
            slot.main <= through && body(Revision(main: slot.main, sub: slot.sub), slot.isTombstone, slot.value)
        }
    }
}

extension Reader {
    /// ``value(at:)`` for one of many values. A cache miss reads `upcoming` in one batch, which starts with this revision.
    @inline(__always)
    mutating func value(at revision: Revision, upcoming: () -> [Revision]) throws(StoreError) -> UnsafeRawBufferPointer {
        guard waitsForDisk, revision.main < recent.firstMain ?? .max,
            let value = try pages.value(at: revision, upcoming: upcoming)
        else { return try value(at: revision) }
        return value
    }

    /// Not inlined, because its closure would cost every cached read some reference counting.
    @inline(never)
    private mutating func value(
        of key: UnsafeRawBufferPointer, _ place: Revision, in range: KeyRange, at revision: Int64, followedBy count: Int
    ) throws(StoreError) -> UnsafeRawBufferPointer {
        try value(at: place) { [index] in [place] + index.nextBatch(of: range, after: key, at: revision).prefix(count) }
    }

    /// The value at `place` with its fields, during a visit of `range` that has reached `key`.
    public mutating func parsedValue(of key: UnsafeRawBufferPointer, _ place: Revision, in range: KeyRange, at revision: Int64)
        throws(StoreError) -> StoredKeyValue
    {
        try Self.parse(try value(of: key, place, in: range, at: revision, followedBy: .max), at: place)
    }

    /// Visits up to `limit` key-values of a range in key order, until `body` returns false. The pointers borrow from the view.
    /// With `yields` it also stops at ``shouldYield``. Returns the last key if it has stopped for that reason.
    @inline(__always) @discardableResult
    mutating func forEachValue(
        in range: KeyRange, after: [UInt8]? = nil, at revision: Int64, limit: Int = .max, yields: Bool = false,
        _ body: (_ key: UnsafeRawBufferPointer, Revision, _ stored: UnsafeRawBufferPointer) throws(StoreError) -> Bool
    ) throws(StoreError) -> [UInt8]? {
        guard limit > 0 else { return nil }
        var yieldedAt: [UInt8]?
        let waits: Bool = waitsForDisk
        var left: Int = limit
        var failure: StoreError?
        index.visitStates(range, after: after, at: revision) { key, state in
            left -= 1
            do throws(StoreError) {
                let stored: UnsafeRawBufferPointer =
                    try waits
                    ? value(of: key, state.revision, in: range, at: revision, followedBy: left) : value(at: state.revision)
                guard try body(key, state.revision, stored), left > 0 else { return false }
                if yields, shouldYield { yieldedAt = [UInt8](key) }
                return yieldedAt == nil
            } catch {
                failure = error
                return false
            }
        }
        if let failure { throw failure }
        return yieldedAt
    }
}
