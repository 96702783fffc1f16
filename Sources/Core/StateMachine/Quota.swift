import EtcdAPI

/// What a request counts against the quota (etcd's `quota.go`: 256 bytes a key-value and 64 a lease on top of key and value).
public enum Quota {
    public static let keyValueOverhead = 256
    public static let leaseOverhead = 64

    static func cost(_ put: PutRequest) -> Int { keyValueOverhead + put.key.count + put.value.count }
    public static func cost(_ put: BorrowedPutRequest) -> Int { keyValueOverhead + put.key.count + put.value.count }

    /// The dearer branch, nested transactions included.
    ///
    /// etcd counts those since 3.5.33, 3.6.14 and 3.7.1. Older members let them through while NOSPACE is raised, so none may enter the log
    /// then.
    public static func cost(_ transaction: TxnRequest) -> Int {
        max(cost(transaction.success), cost(transaction.failure))
    }

    public static func cost(ofPutsIn request: InternalRaftRequest.Request) -> Int {
        switch request {
        case .put(let put): cost(put)
        case .txn(let transaction): cost(transaction)
        default: 0
        }
    }

    private static func cost(_ operations: [RequestOp]) -> Int {
        operations.reduce(0) { total, operation in
            switch operation.request {
            case .requestPut(let put): total + cost(put)
            case .requestTxn(let nested): total + cost(nested)
            case .requestRange, .requestDeleteRange, nil: total
            }
        }
    }
}
