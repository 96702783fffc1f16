import Bytes
import EtcdAPI

/// One range request against one reader, encoded straight into a `RangeResponse`.
public struct RangeQuery: Sendable {
    let request: RangeRequest
    let range: KeyRange
    /// Keys without values come with their leases. From 3.7 on etcd answers them from its index, which knows no leases.
    let showsLeases: Bool

    /// `knowsLeases`: false to answer as 3.7 does.
    public init(_ request: RangeRequest, knowsLeases: Bool = true) {
        self.request = request
        showsLeases = knowsLeases || request.sortTarget == .value
        range = KeyRange(key: request.key, rangeEnd: request.rangeEnd)
    }

    /// Whether the answer depends on the order or the fields of values, so that all have to be looked at first.
    var needsAll: Bool { request.sortOrder != .none || request.sortTarget != .key || hasFilters }

    private var hasFilters: Bool {
        request.minModRevision != 0 || request.maxModRevision != 0 || request.minCreateRevision != 0
            || request.maxCreateRevision != 0
    }

    /// How many keys, in their order, are looked at before they are sorted: with a target and no order, etcd sorts what the limit
    /// lets through and one more, which tells whether there are more.
    private var sortedCount: Int {
        guard request.sortOrder == .none, !hasFilters, request.limit > 0, request.limit < .max else { return .max }
        return Int(request.limit) + 1
    }

    /// Encodes the answer at `current`, the newest revision the caller may see.
    ///
    /// `header` fills in who answers; its revision is `current`. On an error nothing has been written.
    ///
    /// - Parameter byteLimit: an answer that grows past it is taken back, so that it can be streamed.
    /// - Returns: whether the answer was written.
    @discardableResult
    public func encode(
        header: ResponseHeader, from reader: inout Reader, current: Int64, into writer: inout ByteWriter, byteLimit: Int = .max
    ) throws(StoreError) -> Bool {
        let revision = try reader.resolve(revision: request.revision, current: current)
        let start = writer.count
        do throws(StoreError) {
            var header = header
            header.revision = current
            writer.message(1) { header.encode(into: &$0) }
            let end = start + min(byteLimit, .max - start)
            if request.countOnly {
                writer.field(4, Int64(reader.index.count(range, at: revision)))
                return true
            }
            let fits =
                needsAll
                ? try encodeSorted(from: &reader, at: revision, into: &writer, end: end)
                : try encodeInOrder(from: &reader, at: revision, into: &writer, end: end)
            if !fits { writer.truncate(to: start) }
            return fits
        } catch {
            writer.truncate(to: start)
            throw error
        }
    }

    private func encodeInOrder(
        from reader: inout Reader, at revision: Int64, into writer: inout ByteWriter, end: Int
    ) throws(StoreError) -> Bool {
        let limit = request.limit > 0 ? Int(clamping: request.limit) : Int.max
        var found = 0
        var isTooLong = false
        try reader.forEachValue(in: range, at: revision, limit: limit) { _, _, stored throws(StoreError) in
            found += 1
            try append(stored, to: &writer)
            isTooLong = writer.count > end
            return !isTooLong
        }
        if isTooLong { return false }
        let total: Int = found == limit && range.end != .single ? reader.index.count(range, at: revision) : found
        writer.field(3, total > limit)
        writer.field(4, Int64(total))
        return true
    }

    private func encodeSorted(
        from reader: inout Reader, at revision: Int64, into writer: inout ByteWriter, end: Int
    ) throws(StoreError) -> Bool {
        let places = try sortedPlaces(from: &reader, at: revision)
        let limit = self.limit(of: places.count)
        for place in places[..<limit] {
            try append(try reader.value(at: place), to: &writer)
            if writer.count > end { return false }
        }
        writer.field(3, places.count > limit)
        writer.field(4, Int64(reader.index.count(range, at: revision)))
        return true
    }

    /// How many of `matching` keys the response holds.
    func limit(of matching: Int) -> Int {
        request.countOnly ? 0 : request.limit > 0 ? min(Int(clamping: request.limit), matching) : matching
    }

    /// How many keys are looked at to answer it.
    func visitedKeys(in reader: Reader, at revision: Int64) -> Int {
        if range.end == .single || request.countOnly { return 1 }
        let count = reader.index.count(range, at: revision)
        return needsAll ? min(count, sortedCount) : limit(of: count)
    }

    /// What sorting needs of a key-value. `value` is borrowed from the reader's view.
    private struct SortRow {
        let place: Revision
        let number: Int64
        let value: UnsafeRawBufferPointer
    }

    /// Where the key-values are stored that pass the filters, in the order of the response.
    func sortedPlaces(from reader: inout Reader, at revision: Int64) throws(StoreError) -> [Revision] {
        var rows: [SortRow] = []
        try reader.forEachValue(in: range, at: revision, limit: sortedCount) { _, place, stored throws(StoreError) in
            let row = try parse(stored)
            if passes(row) { rows.append(SortRow(place: place, number: sortNumber(of: row), value: row.value)) }
            return true
        }
        sort(&rows)
        return rows.map(\.place)
    }

    private func append(_ stored: UnsafeRawBufferPointer, to writer: inout ByteWriter) throws(StoreError) {
        if request.keysOnly {
            let row = try parse(stored)
            writer.message(2) { row.encodeWithoutValue(lease: showsLeases, into: &$0) }
        } else {
            writer.required(2, stored)
        }
    }

    private func parse(_ stored: UnsafeRawBufferPointer) throws(StoreError) -> StoredKeyValue {
        do throws(DecodeError) { return try StoredKeyValue(stored) } catch {
            throw .corrupt("a stored key-value cannot be decoded: \(error)")
        }
    }

    private func passes(_ row: StoredKeyValue) -> Bool {
        if request.maxModRevision != 0, row.modRevision > request.maxModRevision { return false }
        if request.minModRevision != 0, row.modRevision < request.minModRevision { return false }
        if request.maxCreateRevision != 0, row.createRevision > request.maxCreateRevision { return false }
        if request.minCreateRevision != 0, row.createRevision < request.minCreateRevision { return false }
        return true
    }

    private func sortNumber(of row: StoredKeyValue) -> Int64 {
        switch request.sortTarget {
        case .version: row.version
        case .create: row.createRevision
        default: row.modRevision
        }
    }

    /// Rows arrive in key order; ties keep it, as the sort is stable.
    private func sort(_ rows: inout [SortRow]) {
        // A target other than the key means ascending when no order is given.
        let order: RangeRequest.SortOrder =
            request.sortTarget != .key && request.sortOrder == .none ? .ascend : request.sortOrder
        // Unknown orders come in key order, where they are let through.
        guard order == .ascend || order == .descend else { return }
        let below: (SortRow, SortRow) -> Bool
        switch request.sortTarget {
        case .version, .create, .mod: below = { $0.number < $1.number }
        case .value: below = { compareBytes($0.value, $1.value) < 0 }
        default: return order == .descend ? rows.reverse() : ()
        }
        if order == .descend { rows.sort { below($1, $0) } } else { rows.sort(by: below) }
    }
}
