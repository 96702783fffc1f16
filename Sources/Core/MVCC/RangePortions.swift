import Bytes
import EtcdAPI

/// A long range answer, in portions that each cost less than a millisecond: measured first, then encoded.
///
/// A sorted or filtered range is read whole by the first call, to find the order. Both passes read the same revision, so the length found is the length sent.
public struct RangePortions: Sendable {
    /// Keys looked at, and bytes written, in one portion.
    public static let keyLimit = 1000
    public static let byteLimit = 256 << 10

    private let query: RangeQuery
    private let purpose: RowSelection.Purpose
    public let revision: Int64
    private let total: Int
    /// Of a sorted or filtered range, once it was read.
    private var order: [Revision]?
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
        let (keysOnly, showsLeases) = (query.request.keysOnly, query.showsLeases)
        var length = 0
        let isDone = try visit(view, limit: RangePortions.keyLimit) { stored throws(StoreError) in
            let size = keysOnly ? try RangePortions.withoutValue(stored, lease: showsLeases).count : stored.count
            length += 1 + varintLength(UInt64(size)) + size
            return true
        }
        bodyLength += length
        if isDone {
            position = nil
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
        let (keysOnly, showsLeases) = (query.request.keysOnly, query.showsLeases)
        let (field, start) = (purpose.field, writer.count)
        let isDone = try visit(view, limit: RangePortions.keyLimit) { stored throws(StoreError) in
            if keysOnly {
                writer.required(field, try RangePortions.withoutValue(stored, lease: showsLeases))
            } else {
                writer.required(field, stored)
            }
            return writer.count - start < byteLimit
        }
        if isDone { writer.append(tail) }
        return isDone
    }

    /// Visits on from where the last portion ended; true when the range is at its end.
    private mutating func visit(
        _ view: ReadView, limit portion: Int, _ body: (UnsafeRawBufferPointer) throws(StoreError) -> Bool
    ) throws(StoreError) -> Bool {
        var reader = try view.reader()
        defer { hasReadFromDisk = reader.diskOperations > 0 }
        if query.needsAll, !query.request.countOnly {
            if order == nil { order = try query.sortedPlaces(from: &reader, at: revision) }
            let places: ArraySlice<Revision> = (order ?? [])[visited..<min(limit, visited + portion)]
            for (index, place) in zip(places.indices, places) {
                visited += 1
                guard try body(try reader.value(at: place) { Array(places[index...].prefix(PageFetch.valueLimit)) }) else {
                    break
                }
            }
            return visited == limit
        }
        var seen = 0
        var last: [UInt8]?
        try reader.forEachValue(in: query.range, after: position, at: revision, limit: limit - visited) {
            key, _, stored throws(StoreError) in
            seen += 1
            if try !body(stored) || seen == portion { last = [UInt8](key) }
            return last == nil
        }
        visited += seen
        position = last
        return last == nil || visited == limit
    }

    private static func withoutValue(_ stored: UnsafeRawBufferPointer, lease: Bool) throws(StoreError) -> [UInt8] {
        do throws(DecodeError) {
            let row = try StoredKeyValue(stored)
            var writer = ByteWriter(capacity: row.key.count + 40)
            row.encodeWithoutValue(lease: lease, into: &writer)
            return writer.array()
        } catch {
            throw .corrupt("a stored key-value cannot be decoded: \(error)")
        }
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
