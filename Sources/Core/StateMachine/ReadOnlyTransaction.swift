import Bytes
import EtcdAPI
import MVCC

/// A transaction of ranges only: it needs no entry in the log and runs against any read view.
public struct ReadOnlyTransaction: Sendable {
    private static let keysPerStep: Int = 2_000

    private var request: TxnRequest
    private var hasFailedCompare: Bool = false
    private let knowsLeases: Bool

    /// nil when the transaction could change something (nested transactions count as if they did, as in etcd).
    /// `knowsLeases`: as of a ``RangeQuery``.
    public init?(_ request: TxnRequest, knowsLeases: Bool = true) {
        func isRange(_ operation: RequestOp) -> Bool { if case .requestRange = operation.request { true } else { false } }
        guard request.success.allSatisfy(isRange), request.failure.allSatisfy(isRange) else { return nil }
        self.request = request
        self.knowsLeases = knowsLeases
    }

    /// Every range is serializable, so it may be answered without asking the other members; vacuously true without operations.
    public var isSerializable: Bool {
        (request.success + request.failure).allSatisfy {
            if case .requestRange(let range) = $0.request { range.serializable } else { false }
        }
    }

    /// Evaluates one compare, or its first keys, ahead of the execution, which must use the same view. Returns false if none was left.
    public mutating func evaluateNextCompare(_ reader: inout Reader) throws(StoreError) -> Bool {
        guard !request.compare.isEmpty else { return false }
        var next: Compare = request.compare[0]
        // Both parts have keys. An empty range would be compared as one missing key.
        if let boundary = Self.firstKeyAfterStep(of: next, reader) {
            (next.rangeEnd, request.compare[0].key) = (boundary, boundary)
        } else {
            request.compare.removeFirst()
        }
        var path: TransactionPath = try .decide(TxnRequest(compare: [next]), &reader, current: reader.currentRevision)
        if !path.take() { (request.compare, hasFailedCompare) = ([], true) }
        return true
    }

    private static func firstKeyAfterStep(of compare: Compare, _ reader: Reader) -> [UInt8]? {
        var (count, boundary): (Int, [UInt8]?) = (0, nil)
        reader.index.visit(KeyRange(key: compare.key, rangeEnd: compare.rangeEnd), at: reader.currentRevision) { key, _ in
            count += 1
            if count > keysPerStep { boundary = Array(key) }
            return boundary == nil
        }
        return boundary
    }

    /// The `TxnResponse`, and how many ranges it answers. `reader` is one of `view`.
    public func execute(
        header: ResponseHeader, on view: ReadView, _ reader: inout Reader, inlineBytes: Int
    ) throws(StoreError) -> (reply: ApplyReply, ranges: Int) {
        var writer = ByteWriter(capacity: 1024)
        var rows = ResponseRows(inlineBytes: inlineBytes)
        let current = reader.currentRevision
        var path = try TransactionPath.decide(request, &reader, current: current)
        let succeeded = path.take() && !hasFailedCompare
        let operations = succeeded ? request.success : request.failure
        for case .requestRange(let range) in operations.map(\.request) {
            _ = try reader.resolve(revision: range.revision, current: current)
            // In a transaction, etcd also compares a negative revision with the compact revision.
            if range.revision != 0, range.revision < reader.compactRevision { throw .compacted }
        }
        var header = header
        header.revision = current
        writer.message(1) { header.encode(into: &$0) }
        writer.field(2, succeeded)
        for case .requestRange(let range) in operations.map(\.request) {
            try writer.message(3) { writer throws(StoreError) in
                try writer.message(1) { writer throws(StoreError) in
                    try rows.writeRange(
                        RangeQuery(range, knowsLeases: knowsLeases), from: &reader, current: current, view: { view },
                        into: &writer)
                }
            }
            rows.endOperation()
        }
        return (ApplyReply(writer.array(), rows, isTransaction: true), operations.count)
    }
}
