import Bytes

/// A key-value of a range. Fields that were not asked for may be zero. The pointers borrow from the reader's view.
struct RangeRow {
    /// Which fields a read needs. Each case includes the previous ones.
    enum Fields: Comparable {
        case modRevision
        /// The create revision and the version, which the index has for a key's newest revision.
        case metadata
        case lease
        case value
    }

    let key: UnsafeRawBufferPointer
    let place: Revision
    let createRevision: Int64
    let version: Int64
    var lease: Int64 = 0
    var value: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0)

    /// Writes a `KeyValue` message as `keys_only` asks.
    func encodeWithoutValue(into writer: inout ByteWriter) {
        writer.field(1, key)
        writer.field(2, createRevision)
        writer.field(3, place.main)
        writer.field(4, version)
        writer.field(6, lease)
    }
}

extension RangeRow {
    init(_ key: UnsafeRawBufferPointer, at place: Revision, _ stored: StoredKeyValue, _ fields: Fields) {
        self.init(
            key: key, place: place, createRevision: stored.createRevision, version: stored.version,
            lease: fields >= .lease ? stored.lease : 0, value: stored.value)
    }
}

extension KeyState {
    /// nil if the stored value has to be read. The key is borrowed.
    func row(_ key: UnsafeRawBufferPointer, _ fields: RangeRow.Fields, _ leases: KeyLeases) -> RangeRow? {
        guard fields == .modRevision || isNewest && fields != .value else { return nil }
        var row: RangeRow = RangeRow(key: key, place: revision, createRevision: created, version: version)
        guard fields == .lease, hasLease else { return row }
        guard let lease = leases.lease(of: ByteText([UInt8](key)), writtenAt: revision.main) else { return nil }
        row.lease = lease
        return row
    }
}

/// Reads rows, and their stored values only where the index and the lease table do not suffice.
extension Reader {
    /// A cache miss reads the values at `upcoming` in the same batch. The key is borrowed from the index.
    mutating func row(_ key: UnsafeRawBufferPointer, _ state: KeyState, _ fields: RangeRow.Fields, upcoming: () -> [Revision])
        throws(StoreError) -> RangeRow
    {
        if let row = state.row(key, fields, leases) { return row }
        let place: Revision = state.revision
        let stored: StoredKeyValue = try Self.parse(try value(at: place) { [place] + upcoming() }, at: place)
        return RangeRow(key, at: place, stored, fields)
    }

    /// Visits up to `limit` rows of a range in key order, until `body` returns false. Its second argument is ``shouldYield``.
    mutating func forEachRow(
        in range: KeyRange, after: [UInt8]? = nil, at revision: Int64, limit: Int, _ fields: RangeRow.Fields,
        _ body: (RangeRow, Bool) -> Bool
    ) throws(StoreError) {
        guard limit > 0 else { return }
        let (index, leases): (any KeyReading, KeyLeases) = (index, leases)
        var left: Int = limit
        var failure: StoreError?
        func upcoming(after key: [UInt8]) -> [Revision] {
            var (places, unseen): ([Revision], Int) = ([], min(left, RangePortions.keyLimit))
            index.visitStates(range, after: key, at: revision) { key, state in
                guard unseen > 0, places.count < PageFetch.valueLimit else { return false }
                unseen -= 1
                if state.row(key, fields, leases) == nil { places.append(state.revision) }
                return true
            }
            return places
        }
        index.visitStates(range, after: after, at: revision) { key, state in
            left -= 1
            do throws(StoreError) {
                let found: RangeRow = try row(key, state, fields) { upcoming(after: [UInt8](key)) }
                return body(found, shouldYield) && left > 0
            } catch {
                failure = error
                return false
            }
        }
        if let failure { throw failure }
    }
}
