import Bytes
import EtcdAPI
import MVCC
import Records

/// While the cluster's version is 3.4 every member judges entries as those of etcd 3.4 do, or their data would part. What clients ask of
/// this member is judged by the stricter rules of today before it enters the log. Sources: `etcdserver/apply_auth.go`, `apply.go` and
/// `auth/store.go` of 3.4.23.
extension StateMachine {
    /// Once NOSPACE is raised 3.4 applies whatever is in the log.
    var forgetsPermissions: Bool { membership.record.worksAs34 && alarms.isRaised(.nospace) }

    /// Of a password that 3.4 wrote into the log as it is. Every member has a hash of its own.
    func ownHash(of password: ByteText, at index: UInt64) throws(ApplyFailure) -> [UInt8] {
        guard let hash = settings.passwordHash?(password.bytes) else {
            throw .entry(UnappliableEntry(index: index, reason: "a clear-text password that could not be hashed"))
        }
        return hash
    }

    /// Members of etcd with `--enable-v2` keep users' keys in a store that Quorate does not have.
    func passOver(_ request: V2Request, at index: UInt64) -> [ApplyEffect] {
        counts.v2WritesPassedOver += 1
        passedOverV2Index = index
        store.put(
            .meta, key: MetaKey.passedOverV2Write, value: (0..<8).map { UInt8(truncatingIfNeeded: index >> UInt64(56 - 8 * $0)) })
        return [.v2WritePassedOver(request.path)]
    }
}

extension UserAccess {
    /// Neither nested transactions are looked at, nor leases and previous values of puts.
    func refusalAs34(of transaction: TxnRequest) -> EtcdError? {
        for compare in transaction.compare {
            if let refusal = refusal(.read, compare.key, compare.rangeEnd) { return refusal }
        }
        for operation in transaction.success + transaction.failure {
            let refusal: EtcdError? =
                switch operation.request {
                case .requestPut(let put): refusal(.write, put.key)
                case .requestRange(let range): refusal(.read, range.key, range.rangeEnd)
                case .requestDeleteRange(let delete): self.refusal(of: delete)
                case .requestTxn, nil: nil
                }
            if let refusal { return refusal }
        }
        return nil
    }
}
