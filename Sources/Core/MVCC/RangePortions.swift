import Bytes
import EtcdAPI

/// A long range response, measured first and then encoded, in chunks that each cost about a millisecond or one batch of disk reads.
///
/// The first chunks of a sorted or filtered range only find the order. Both passes read the same revision, so the length found is the length sent.
public struct RangePortions: Sendable {
    /// Keys looked at, and bytes written, in one portion.
    public static let keyLimit = 1000
    public static let byteLimit = 256 << 10

    private let query: RangeQuery
    private let purpose: RowSelection.Purpose
    public let revision: Int64
    private let total: Int
    /// Of a sorted or filtered range: all rows, and those that are left of this pass.
    private var order: SortedRange?
    private var unvisited: SortedRange?
    /// What `order` points into.
    private(set) var sortedView: ReadView?
    private var position: [UInt8]?
    private var visited = 0
    private var bodyLength = 0
    /// For the last chunk.
    private(set) var hasReadFromDisk: Bool = false

    private var matching: Int { order?.count ?? total }
    private var limit: Int { query.limit(of: matching) }

    init(_ query: RangeQuery, purpose: RowSelection.Purpose = .range, revision: Int64, total: Int) {
        self.query = query
        self.purpose = purpose
        self.revision = revision
        self.total = total
    }

    init(_ selection: RowSelection) {
        let total = selection.view.index.count(selection.query.range, at: selection.revision)
        self.init(selection.query, purpose: selection.purpose, revision: selection.revision, total: total)
    }

    /// Measures the next portion; true when the length is known.
    public mutating func measure(_ view: ReadView) throws(StoreError) -> Bool {
        var length = 0
        let isDone = try visit(view, isMeasuring: true) { message in
            length += 1 + varintLength(UInt64(message.count)) + message.count
            return true
        }
        bodyLength += length
        if isDone {
            (position, unvisited) = (nil, order)
            visited = 0
        }
        return isDone
    }

    /// The response's header field.
    public func head(_ header: ResponseHeader) -> [UInt8] {
        var writer = ByteWriter(capacity: 64)
        writer.message(1) { header.encode(into: &$0) }
        return writer.array()
    }

    /// Length of the whole response, once it was measured.
    public func messageLength(head: [UInt8]) -> Int { head.count + bodyLength + tail.count }

    private var tail: [UInt8] {
        guard purpose == .range else { return [] }
        var writer = ByteWriter(capacity: 16)
        writer.field(3, !query.request.countOnly && matching > limit)
        writer.field(4, Int64(total))
        return writer.array()
    }

    /// Appends the next portion; true when it was the last, the fields after the keys included.
    public mutating func send(
        _ view: ReadView, into writer: inout ByteWriter, byteLimit: Int = RangePortions.byteLimit
    ) throws(StoreError) -> Bool {
        let (field, start) = (purpose.field, writer.count)
        let isDone = try visit(view) { message in
            writer.required(field, message)
            return writer.count - start < byteLimit
        }
        if isDone { writer.append(tail) }
        return isDone
    }

    /// Passes borrowed `KeyValue` messages to `body`, from where the last chunk ended; true when the range is at its end.
    private mutating func visit(_ view: ReadView, isMeasuring: Bool = false, _ body: (UnsafeRawBufferPointer) -> Bool)
        throws(StoreError) -> Bool
    {
        let isSorted: Bool = query.needsAll && !query.request.countOnly
        if isSorted, sortedView == nil, query.sortsByValue || query.request.keysOnly { sortedView = view }
        var reader = try (sortedView ?? view).reader()
        // Sorting and keys-only rows look into the values, so they cannot leave the checksums to the second pass.
        if isMeasuring, !isSorted, !query.request.keysOnly { reader.skipVerification() }
        defer { hasReadFromDisk = reader.diskOperations > 0 }
        return try isSorted ? visitSorted(&reader, body) : visitInKeyOrder(&reader, body)
    }

    private mutating func visitSorted(_ reader: inout Reader, _ body: (UnsafeRawBufferPointer) -> Bool) throws(StoreError) -> Bool
    {
        guard var rows = unvisited.take() else {
            if order == nil { order = SortedRange(query, at: revision) }
            try order?.collect(from: &reader)
            if order?.isCollected == true { unvisited = order }
            return false
        }
        var scratch: ByteWriter = ByteWriter(capacity: 128)
        for _ in 0..<Self.keyLimit {
            guard try rows.next(from: &reader, scratch: &scratch, body) == true, !reader.shouldYield else { break }
        }
        unvisited = rows
        return rows.remaining == 0
    }

    private mutating func visitInKeyOrder(_ reader: inout Reader, _ body: (UnsafeRawBufferPointer) -> Bool) throws(StoreError)
        -> Bool
    {
        var seen = 0
        var last: [UInt8]?
        if query.request.keysOnly {
            var scratch: ByteWriter = ByteWriter(capacity: 128)
            try reader.forEachRow(in: query.range, after: position, at: revision, limit: limit - visited, query.keyFields) {
                row, shouldYield in
                seen += 1
                scratch.truncate(to: 0)
                row.encodeWithoutValue(into: &scratch)
                if !scratch.withBytes(body) || seen == Self.keyLimit || shouldYield { last = [UInt8](row.key) }
                return last == nil
            }
        } else {
            let yieldedAt: [UInt8]? = try reader.forEachValue(
                in: query.range, after: position, at: revision, limit: limit - visited, yields: true
            ) { key, _, stored in
                seen += 1
                if !body(stored) || seen == Self.keyLimit { last = [UInt8](key) }
                return last == nil
            }
            last = last ?? yieldedAt
        }
        visited += seen
        position = last
        return last == nil || visited == limit
    }
}

extension RangeQuery {
    /// Whether the answer should be sent in portions, because it looks at many keys.
    public func isLong(in reader: Reader, current: Int64) throws(StoreError) -> Bool {
        guard range.end != .single, !request.countOnly else { return false }
        if !needsAll, request.limit > 0, request.limit <= Int64(RangePortions.keyLimit) { return false }
        let revision = try reader.resolve(revision: request.revision, current: current)
        return visitedKeys(in: reader, at: revision) > RangePortions.keyLimit
    }

    public func portions(in reader: Reader, current: Int64) throws(StoreError) -> RangePortions {
        let revision = try reader.resolve(revision: request.revision, current: current)
        return RangePortions(self, revision: revision, total: reader.index.count(range, at: revision))
    }
}
