import Bytes
import EtcdAPI

/// The rows of a sorted or filtered range. They are collected in short steps, and then taken in the order of the response.
///
/// It points into the index if the response has only keys, and into the stored values if they are the sort target. Its owner then keeps
/// the view alive, and uses that view for every step.
struct SortedRange: Sendable {
    /// `@unchecked Sendable`: the pointer borrows immutable memory of a view.
    private struct Item: Comparable, @unchecked Sendable {
        /// Compared first, and inverted for a descending order. Of a value it holds the first bytes.
        let number: Int64
        /// The value if that is the sort target, and otherwise the key.
        let bytes: UnsafeRawBufferPointer
        let place: Revision
        /// In key order, which decides ties.
        let ordinal: UInt32
        /// 1 or -1 if `bytes` are compared, and otherwise 0.
        let direction: Int8

        static func == (left: Item, right: Item) -> Bool { left.ordinal == right.ordinal }

        static func < (left: Item, right: Item) -> Bool {
            guard left.number == right.number else { return left.number < right.number }
            let order: Int = left.direction == 0 ? 0 : compareBytes(left.bytes, right.bytes) * Int(left.direction)
            return order == 0 ? left.ordinal < right.ordinal : order < 0
        }
    }

    /// Bytes of values that one step looks at.
    private static let bytesPerStep: Int = 4 << 20

    private let query: RangeQuery
    private let revision: Int64
    private var items: SortedRuns<Item> = SortedRuns()
    private var position: [UInt8]?
    private var visited: Int = 0
    /// Rows that pass the filters.
    private(set) var count: Int = 0
    private(set) var isCollected: Bool = false
    private var taken: Int = 0

    init(_ query: RangeQuery, at revision: Int64) { (self.query, self.revision) = (query, revision) }

    /// Rows of the response that have not been taken.
    var remaining: Int { query.limit(of: count) - taken }

    private var neededFields: RangeRow.Fields {
        let request: RangeRequest = query.request
        if query.sortsByValue { return .value }
        let usesCreation: Bool = request.minCreateRevision != 0 || request.maxCreateRevision != 0
        return usesCreation || request.sortTarget == .create || request.sortTarget == .version ? .metadata : .modRevision
    }

    mutating func collect(from reader: inout Reader) throws(StoreError) {
        var (batch, seen, bytes): ([Item], Int, Int) = ([], 0, 0)
        var last: [UInt8]?
        try reader.forEachRow(in: query.range, after: position, at: revision, limit: query.sortedCount - visited, neededFields) {
            row, shouldYield in
            if passes(row) { batch.append(item(row, ordinal: count + batch.count)) }
            (seen, bytes) = (seen + 1, bytes + row.value.count)
            if shouldYield || seen > RangePortions.keyLimit || bytes > Self.bytesPerStep { last = [UInt8](row.key) }
            return last == nil
        }
        items.add(batch, limit: query.limit(of: .max))
        (position, visited, count, isCollected) = (last, visited + seen, count + batch.count, last == nil)
    }

    /// Lends the next row as a `KeyValue` message, which may be in `scratch`. Returns nil after the last.
    mutating func next(from reader: inout Reader, scratch: inout ByteWriter, _ body: (UnsafeRawBufferPointer) -> Bool)
        throws(StoreError) -> Bool?
    {
        guard remaining > 0, let item = items.next() else { return nil }
        taken += 1
        let batchSize: Int = min(remaining, PageFetch.valueLimit)
        let row: RangeRow
        if !query.request.keysOnly || query.sortsByValue {
            let stored: UnsafeRawBufferPointer = try reader.value(at: item.place) {
                [item.place] + items.prefix(batchSize).map(\.place)
            }
            guard query.request.keysOnly else { return body(stored) }
            let parsed: StoredKeyValue = try Reader.parse(stored, at: item.place)
            row = RangeRow(parsed.key, at: item.place, parsed, query.keyFields)
        } else {
            let (index, leases): (any KeyReading, KeyLeases) = (reader.index, reader.leases)
            guard let state = index.get(item.bytes, at: revision) else {
                throw .corrupt("the key at revision \(item.place.main).\(item.place.sub) is not in the index")
            }
            row = try reader.row(item.bytes, state, query.keyFields) {
                items.prefix(batchSize).filter {
                    index.get($0.bytes, at: revision)?.row($0.bytes, query.keyFields, leases) == nil
                }
                .map(\.place)
            }
        }
        scratch.truncate(to: 0)
        row.encodeWithoutValue(into: &scratch)
        return scratch.withBytes(body)
    }

    private func passes(_ row: RangeRow) -> Bool {
        if query.request.maxModRevision != 0, row.place.main > query.request.maxModRevision { return false }
        if query.request.minModRevision != 0, row.place.main < query.request.minModRevision { return false }
        if query.request.maxCreateRevision != 0, row.createRevision > query.request.maxCreateRevision { return false }
        if query.request.minCreateRevision != 0, row.createRevision < query.request.minCreateRevision { return false }
        return true
    }

    private func item(_ row: RangeRow, ordinal: Int) -> Item {
        let number: Int64 =
            switch query.sortTarget {
            case .version: row.version
            case .create: row.createRevision
            case .mod: row.place.main
            case .value: (0..<7).reduce(0) { $0 << 8 | Int64($1 < row.value.count ? row.value[$1] : 0) }
            default: Int64(ordinal)
            }
        let descends: Bool = query.request.sortOrder == .descend
        return Item(
            number: descends ? ~number : number, bytes: query.sortsByValue ? row.value : row.key, place: row.place,
            ordinal: UInt32(truncatingIfNeeded: ordinal), direction: !query.sortsByValue ? 0 : descends ? -1 : 1)
    }
}
