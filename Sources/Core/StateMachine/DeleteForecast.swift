import Bytes
import EtcdAPI
import MVCC

/// What a transaction without puts would do if it were applied to a view.
public enum DeleteForecast: Sendable {
    /// It changes nothing, and has this response.
    case nothing(ApplyReply)
    case frees(Freed)

    /// The first of the deleted keys: as many as make up for the request's size.
    public struct Freed: Sendable {
        public fileprivate(set) var keys: [Revision: [UInt8]] = [:]
        /// The bytes of the request that they do not make up for.
        public fileprivate(set) var excess: Int
    }

    /// - Parameters:
    ///   - request: reads only at the newest revision.
    ///   - size: of the encoded request.
    public init(
        _ request: TxnRequest, size: Int, header: ResponseHeader, on view: ReadView, _ reader: inout Reader, knowsLeases: Bool
    ) throws(StoreError) {
        let current: Int64 = reader.currentRevision
        var path: TransactionPath = try .decide(request, &reader, current: current)
        var freed = Freed(excess: max(1, size))
        Self.collect(request, &path, reader, into: &freed)
        for key in freed.keys.values where freed.excess > 0 {
            freed.excess -= try key.withBytes { (key) throws(StoreError) in try reader.valueSize(of: key, at: current) } ?? 0
        }
        freed.excess = max(0, freed.excess)
        guard freed.keys.isEmpty else {
            self = .frees(freed)
            return
        }
        var writer = ByteWriter(capacity: 256)
        var rows = ResponseRows(inlineBytes: 8 << 10)
        var header: ResponseHeader = header
        header.revision = current
        writer.message(1) { header.encode(into: &$0) }
        func respond(to request: TxnRequest, into writer: inout ByteWriter) throws(StoreError) {
            let succeeded: Bool = path.take()
            writer.field(2, succeeded)
            for operation in succeeded ? request.success : request.failure {
                try writer.message(3) { writer throws(StoreError) in try respond(to: operation, into: &writer) }
            }
        }
        func respond(to operation: RequestOp, into writer: inout ByteWriter) throws(StoreError) {
            switch operation.request {
            case .requestRange(let range):
                let query = RangeQuery(range, knowsLeases: knowsLeases)
                try writer.message(1) { writer throws(StoreError) in
                    try rows.writeRange(query, from: &reader, current: current, view: { view }, into: &writer)
                }
                rows.endOperation()
            case .requestDeleteRange:
                writer.message(3) { DeleteRangeResponse(header: ResponseHeader(revision: current)).encode(into: &$0) }
                rows.endOperation()
            case .requestTxn(let nested):
                try writer.message(4) { writer throws(StoreError) in
                    writer.message(1) { _ in }
                    try respond(to: nested, into: &writer)
                }
            case .requestPut, nil: break
            }
        }
        path.rewind()
        try respond(to: request, into: &writer)
        self = .nothing(ApplyReply(writer.array(), rows, isTransaction: true))
    }

    private static func collect(_ request: TxnRequest, _ path: inout TransactionPath, _ reader: Reader, into freed: inout Freed) {
        for operation in path.take() ? request.success : request.failure {
            switch operation.request {
            case .requestDeleteRange(let delete) where freed.excess > 0:
                reader.index.visit(KeyRange(key: delete.key, rangeEnd: delete.rangeEnd), at: reader.currentRevision) {
                    key, place in
                    // Overlapping ranges must not multiply the work.
                    guard freed.keys.updateValue(Array(key), forKey: place) == nil else { return false }
                    // A conditional delete also names its key in a compare, and in a read on each branch.
                    freed.excess -= 4 * key.count + 64
                    return freed.excess > 0
                }
            case .requestTxn(let nested): collect(nested, &path, reader, into: &freed)
            default: break
            }
        }
    }
}
