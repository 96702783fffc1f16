import Bytes
import EtcdAPI

/// The key-values of one operation's response, not read yet.
public struct RowSelection: Sendable {
    public enum Purpose: Sendable {
        /// `kvs`, `more` and `count` of a RangeResponse.
        case range
        /// `prev_kv` of a PutResponse.
        case overwritten
        /// `prev_kvs` of a DeleteRangeResponse.
        case deleted

        var field: Int { self == .deleted ? 3 : 2 }
    }

    let query: RangeQuery
    let purpose: Purpose
    let revision: Int64
    var view: ReadView
    /// The view was taken between two writes of a transaction, and no other view shows that state.
    var isMidTransaction: Bool { revision > view.currentRevision }
}

/// A response whose large parts are still in the store.
public struct DeferredResponse: Sendable {
    /// The encoded response without the fields of `selections`.
    public var skeleton: [UInt8]
    /// The message that is sent has the response in this field.
    public var enclosingField: Int?
    let isTransaction: Bool
    /// By the position of the operation among the ranges, puts and deletes that were executed.
    let selections: [Int: RowSelection]

    /// The whole message at once, for responses that are known to be small.
    public func encoded() throws(StoreError) -> [UInt8] {
        var response = try StreamedResponse(self)
        while try response.measure() == nil {}
        var writer = ByteWriter(capacity: 1024)
        while try !response.send(into: &writer) {}
        return writer.array()
    }
}

/// Writes the key-values of a response while they are few and in memory, and defers the rest. So a request costs the thread that
/// executes it little, however much it reads.
///
/// Each method takes `view`, which is called only to defer, and must show the same state as the reader.
public struct ResponseRows {
    private var bytesLeft: Int
    private var keysLeft = RangePortions.keyLimit
    private var operation = 0
    private var deferred: [Int: RowSelection] = [:]

    public init(inlineBytes: Int) { bytesLeft = inlineBytes }

    /// To be called after every range, put and delete.
    public mutating func endOperation() { operation += 1 }

    /// nil if `skeleton` is the whole response.
    public func deferredResponse(_ skeleton: [UInt8], isTransaction: Bool) -> DeferredResponse? {
        deferred.isEmpty ? nil : DeferredResponse(skeleton: skeleton, isTransaction: isTransaction, selections: deferred)
    }

    /// Writes a RangeResponse, or only its header.
    public mutating func writeRange(
        _ query: RangeQuery, from reader: inout Reader, current: Int64,
        view: () -> ReadView, into writer: inout ByteWriter
    ) throws(StoreError) {
        let header = ResponseHeader(revision: current)
        let revision = try reader.resolve(revision: query.request.revision, current: current)
        // Counting is cheap only at the newest revision.
        if query.range.end == .single || revision == current, affords(keys: query.visitedKeys(in: reader, at: revision)) {
            let start = writer.count
            let fits: Bool? = try reader.ifCached { reader throws(StoreError) in
                try query.encode(header: header, from: &reader, current: current, into: &writer, byteLimit: bytesLeft)
            }
            if fits == true {
                bytesLeft -= writer.count - start
                return
            }
        }
        writer.message(1) { header.encode(into: &$0) }
        deferred[operation] = RowSelection(query: query, purpose: .range, revision: revision, view: view())
    }

    /// Writes the values that a put or delete of this range is about to replace.
    public mutating func writePrevious(
        key: [UInt8], rangeEnd: [UInt8], _ purpose: RowSelection.Purpose, from reader: inout Reader, current: Int64,
        view: () -> ReadView, into writer: inout ByteWriter
    ) throws(StoreError) {
        let query = RangeQuery(RangeRequest(key: key, rangeEnd: rangeEnd))
        if affords(keys: query.visitedKeys(in: reader, at: current)) {
            let start = writer.count
            var left = bytesLeft
            let fits: Bool? = try reader.ifCached { reader throws(StoreError) in
                try reader.forEachValue(in: query.range, at: current) { _, _, stored in
                    left -= stored.count
                    if left >= 0 { writer.required(purpose.field, stored) }
                    return left >= 0
                }
                return left >= 0
            }
            if fits == true { return bytesLeft = left }
            writer.truncate(to: start)
        }
        deferred[operation] = RowSelection(query: query, purpose: purpose, revision: current, view: view())
    }

    private mutating func affords(keys: Int) -> Bool {
        keysLeft -= keys
        return keysLeft >= 0 && deferred.isEmpty
    }
}
