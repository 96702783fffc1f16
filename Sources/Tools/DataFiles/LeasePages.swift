import EtcdAPI
import MVCC
import PageStore

extension PageStore.WriteTransaction {
    /// Gives each lease its full TTL. Its holder may have renewed it after this file was saved, and could not renew it since.
    public func resetLeases() throws {
        _ = try bucket(BucketName.meta.name)?.delete(MetaKey.leaseCheckpoints)
        guard let leases: WritableBucket = try bucket(BucketName.lease.name) else { return }
        var checkpointed: [(key: [UInt8], lease: LeaseRecord)] = []
        var cursor = leases.cursor()
        var isValid: Bool = try cursor.first()
        while isValid {
            let lease = try LeaseRecord(decoding: Array(cursor.value))
            if lease.remainingTTL != 0 { checkpointed.append((Array(cursor.key), lease)) }
            isValid = try cursor.next()
        }
        for (key, lease) in checkpointed { try leases.put(key, LeaseRecord(id: lease.id, ttl: lease.ttl).encoded()) }
    }
}
