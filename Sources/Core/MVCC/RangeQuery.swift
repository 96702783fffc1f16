import Bytes
import EtcdAPI

/// One range request against one reader, encoded straight into a `RangeResponse`.
public struct RangeQuery: Sendable {
    let request: RangeRequest
    let range: KeyRange
    /// What a response without values shows. From 3.7 on etcd answers those from its index, which knows no leases.
    let keyFields: RangeRow.Fields

    /// `knowsLeases`: false to answer as 3.7 does.
    public init(_ request: RangeRequest, knowsLeases: Bool = true) {
        self.request = request
        keyFields = knowsLeases || request.sortTarget == .value ? .lease : .metadata
        range = KeyRange(key: request.key, rangeEnd: request.rangeEnd)
    }

    /// Whether the answer is not simply the first keys of the range, so that all have to be looked at first.
    var needsAll: Bool { request.sortOrder == .descend || sortTarget != .key || hasFilters }

    /// A target without an order means ascending. Unknown orders come in key order, where they are let through.
    var sortTarget: RangeRequest.SortTarget {
        request.sortOrder == .none || request.sortOrder == .ascend || request.sortOrder == .descend ? request.sortTarget : .key
    }

    var sortsByValue: Bool { sortTarget == .value }

    private var hasFilters: Bool {
        request.minModRevision != 0 || request.maxModRevision != 0 || request.minCreateRevision != 0
            || request.maxCreateRevision != 0
    }

    /// How many keys, in their order, are looked at before they are sorted: with a target and no order, etcd sorts what the limit
    /// lets through and one more, which tells whether there are more.
    var sortedCount: Int {
        guard request.sortOrder == .none, !hasFilters, request.limit > 0, request.limit < .max else { return .max }
        return Int(request.limit) + 1
    }

    /// Encodes the answer at `current`, the newest revision the caller may see.
    ///
    /// `header` fills in who answers; its revision is `current`. On an error nothing has been written.
    ///
    /// - Parameter byteLimit: an answer that grows past it is taken back, so that it can be streamed. With a limit, so is one that
    ///   takes long to read.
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
        if request.keysOnly {
            try reader.forEachRow(in: range, at: revision, limit: limit, keyFields) { row, shouldYield in
                found += 1
                writer.message(2) { row.encodeWithoutValue(into: &$0) }
                isTooLong = writer.count > end || shouldYield && end < .max && found > 1
                return !isTooLong
            }
        } else {
            try reader.forEachValue(in: range, at: revision, limit: limit) { _, _, stored in
                found += 1
                writer.required(2, stored)
                isTooLong = writer.count > end
                return !isTooLong
            }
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
        var sorted: SortedRange = SortedRange(self, at: revision)
        repeat { try sorted.collect(from: &reader) } while !sorted.isCollected && end == .max
        guard sorted.isCollected else { return false }
        var scratch: ByteWriter = ByteWriter(capacity: 128)
        while sorted.remaining > 0 {
            let fits: Bool? = try sorted.next(from: &reader, scratch: &scratch) {
                writer.required(2, $0)
                return writer.count <= end
            }
            guard fits == true, end == .max || !reader.shouldYield || sorted.remaining == 0 else { return false }
        }
        writer.field(3, sorted.count > limit(of: sorted.count))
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
}
