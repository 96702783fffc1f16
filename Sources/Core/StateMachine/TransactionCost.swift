import Bytes
import EtcdAPI
import MVCC

/// What a transaction will cost, estimated before it is proposed: afterwards no member may refuse it.
public enum TransactionCost {
    /// Comparing one key takes about as long as storing this many bytes.
    private static let bytesPerComparedKey = 32
    /// Less, because only one member reads the key.
    private static let bytesPerReadKey: Int = 12

    /// The most work that one request may cause: two million compared keys, or twice the key space if that is more.
    public static func workLimit(keyCount: Int) -> Int { max(64 << 20, 2 * keyCount * bytesPerComparedKey) }

    /// The work of every member beyond the size of the request, in bytes: keys that are compared, and values that are stored again.
    /// Both branches count.
    public static func work(of request: TxnRequest, _ reader: inout Reader) throws(StoreError) -> Int {
        var work = 0
        for compare in request.compare where !compare.rangeEnd.isEmpty {
            let range = KeyRange(key: compare.key, rangeEnd: compare.rangeEnd)
            work += reader.index.count(range, at: reader.currentRevision) * bytesPerComparedKey
        }
        for operation in [request.success, request.failure].joined() {
            switch operation.request {
            case .requestPut(let put) where put.ignoreValue: work += try valueBytes(of: put.key, &reader)
            case .requestTxn(let nested): work += try self.work(of: nested, &reader)
            default: break
            }
        }
        return work
    }

    /// The work of the member thread for the ranges of a write, in bytes. It reads only their first keys itself: see ``ResponseRows``.
    public static func readWork(of request: TxnRequest, _ view: @autoclosure () -> ReadView) -> Int {
        let most: Int = RangePortions.keyLimit * bytesPerReadKey
        var work: Int = 0
        for operation in [request.success, request.failure].joined() where work < most {
            switch operation.request {
            case .requestRange(let range) where !range.rangeEnd.isEmpty:
                let view: ReadView = view()
                work +=
                    view.index.count(KeyRange(key: range.key, rangeEnd: range.rangeEnd), at: view.currentRevision)
                    * bytesPerReadKey
            case .requestTxn(let nested): work += readWork(of: nested, view())
            default: break
            }
        }
        return min(work, most)
    }

    /// False if ``work(of:_:)`` is zero whatever the store holds.
    public static func mayCauseWork(_ request: TxnRequest) -> Bool {
        func causesWork(_ operation: RequestOp) -> Bool {
            switch operation.request {
            case .requestPut(let put): put.ignoreValue
            case .requestTxn(let nested): mayCauseWork(nested)
            default: false
            }
        }
        return request.compare.contains { !$0.rangeEnd.isEmpty } || request.success.contains(where: causesWork)
            || request.failure.contains(where: causesWork)
    }

    private static func valueBytes(of key: [UInt8], _ reader: inout Reader) throws(StoreError) -> Int {
        let current = reader.currentRevision
        return try key.withBytes { key throws(StoreError) in try reader.get(key, at: current) }?.count ?? 0
    }

    /// An upper bound for the key-values in the response, given the largest key-value and the size of all of them.
    public static func responseBound(of request: TxnRequest, valueBytes: Int, storeBytes: Int) -> Int {
        func bound(_ operation: RequestOp) -> Int {
            switch operation.request {
            case .requestRange(let range) where range.rangeEnd.isEmpty: valueBytes
            case .requestRange(let range) where range.limit > 0:
                min(Int(clamping: range.limit), storeBytes / max(1, valueBytes) + 1) * valueBytes
            case .requestRange: storeBytes
            case .requestPut(let put): put.prevKv ? valueBytes : 0
            case .requestDeleteRange(let delete): !delete.prevKv ? 0 : delete.rangeEnd.isEmpty ? valueBytes : storeBytes
            case .requestTxn(let nested): responseBound(of: nested, valueBytes: valueBytes, storeBytes: storeBytes)
            case nil: 0
            }
        }
        return max(request.success.reduce(0) { $0 + bound($1) }, request.failure.reduce(0) { $0 + bound($1) })
    }

    /// A read-only transaction whose response has about the size that the response to `request` would have now.
    public static func reads(of request: TxnRequest, _ reader: inout Reader) throws(StoreError) -> TxnRequest {
        var path = try TransactionPath.decide(request, &reader, current: reader.currentRevision)
        return TxnRequest(success: ranges(of: request, &path).map { RequestOp(request: .requestRange($0)) })
    }

    private static func ranges(of request: TxnRequest, _ path: inout TransactionPath) -> [RangeRequest] {
        (path.take() ? request.success : request.failure).flatMap { operation -> [RangeRequest] in
            switch operation.request {
            case .requestRange(let range): [range]
            case .requestPut(let put) where put.prevKv: [RangeRequest(key: put.key)]
            case .requestDeleteRange(let delete) where delete.prevKv: [RangeRequest(key: delete.key, rangeEnd: delete.rangeEnd)]
            case .requestTxn(let nested): ranges(of: nested, &path)
            default: []
            }
        }
    }
}
