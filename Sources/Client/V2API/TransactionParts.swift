import EtcdAPI

extension TxnResponse {
    var nested: TxnResponse? { if case .responseTxn(let inner)? = responses.first?.response { inner } else { nil } }

    public var keys: [KeyValue] {
        responses.flatMap { operation -> [KeyValue] in
            if case .responseRange(let range)? = operation.response { range.kvs } else { [] }
        }
    }
}

extension Compare {
    static func value(_ key: [UInt8], below bound: [UInt8]) -> Compare {
        Compare(result: .less, target: .value, key: key, targetUnion: .value(bound))
    }

    /// - Parameter revision: 0 for a key that does not exist.
    static func modified(_ key: [UInt8], at revision: Int64) -> Compare {
        Compare(target: .mod, key: key, targetUnion: .modRevision(revision))
    }
}

extension RequestOp {
    static func nested(_ transaction: TxnRequest) -> RequestOp { RequestOp(request: .requestTxn(transaction)) }

    static func put(_ key: [UInt8], _ value: [UInt8], lease: Int64 = 0) -> RequestOp {
        RequestOp(request: .requestPut(PutRequest(key: key, value: value, lease: lease)))
    }

    static func delete(_ key: [UInt8], end: [UInt8] = []) -> RequestOp {
        RequestOp(request: .requestDeleteRange(DeleteRangeRequest(key: key, rangeEnd: end)))
    }
}
