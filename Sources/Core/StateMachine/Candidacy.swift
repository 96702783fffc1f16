import EtcdAPI

/// The transactions with which a `Lock` or `Campaign` call enters and leaves its queue. The oldest key of NAME/ holds the lock.
public struct Candidacy: Sendable {
    public let prefix: [UInt8]
    public let prefixEnd: [UInt8]
    public let key: [UInt8]
    private let lease: Int64

    public init(name: [UInt8], lease: Int64) {
        prefix = name + [UInt8(ascii: "/")]
        prefixEnd = name + [UInt8(ascii: "/") + 1]
        key = prefix + Array(String(lease, radix: 16).utf8)
        self.lease = lease
    }

    /// Creates the key, or reads the one that another call with the same lease has created.
    package func creation(value: [UInt8]) -> TxnRequest {
        var transaction: TxnRequest = .ifCreated(key, at: 0, .requestPut(PutRequest(key: key, value: value, lease: lease)))
        transaction.failure = [RequestOp(request: .requestRange(RangeRequest(key: key)))]
        return transaction
    }

    /// Writes the key again. Without a new value, only its revision and version change.
    func claim(created: Int64, newValue: [UInt8]? = nil) -> TxnRequest {
        let put: PutRequest =
            newValue.map { PutRequest(key: key, value: $0, lease: lease) }
            ?? PutRequest(key: key, ignoreValue: true, ignoreLease: true)
        return .ifCreated(key, at: created, .requestPut(put))
    }

    /// Deletes the key unless it is the oldest, in which case the response has `succeeded` set.
    package func withdrawal(created: Int64) -> TxnRequest {
        var noneIsOlder = Compare(result: .greater, target: .create, key: prefix, targetUnion: .createRevision(created - 1))
        noneIsOlder.rangeEnd = prefixEnd
        return TxnRequest(
            compare: [noneIsOlder], failure: [RequestOp(request: .requestTxn(.deletion(of: key, createdAt: created)))])
    }

    /// Deletes the key unless it has been written since.
    func deletion(writtenAt revision: Int64) -> TxnRequest {
        TxnRequest(
            compare: [Compare(result: .equal, target: .mod, key: key, targetUnion: .modRevision(revision))],
            success: [RequestOp(request: .requestDeleteRange(DeleteRangeRequest(key: key)))])
    }
}

extension TxnRequest {
    /// Carries `operation` out if the key was created at this revision: it is still the same key.
    public static func ifCreated(_ key: [UInt8], at revision: Int64, _ operation: RequestOp.Request) -> TxnRequest {
        TxnRequest(
            compare: [Compare(result: .equal, target: .create, key: key, targetUnion: .createRevision(revision))],
            success: [RequestOp(request: operation)])
    }

    public static func deletion(of key: [UInt8], createdAt revision: Int64) -> TxnRequest {
        ifCreated(key, at: revision, .requestDeleteRange(DeleteRangeRequest(key: key)))
    }
}
