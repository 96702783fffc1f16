import EtcdAPI

@testable import ClusterSimulation
@testable import V2API

/// The roles and the limit by which members refuse requests.
struct SimulatedRules {
    /// Keys, or prefixes with a final asterisk. A request without a user may do anything.
    var roles: [String: (readWrite: [String], read: [String])] = [:]
    /// A prefix that may not grow.
    var fullPrefix: String?

    func allows(_ user: String?, _ key: [UInt8], _ end: [UInt8], writing: Bool = false) -> Bool {
        guard let user, let role = roles[user] else { return user == nil }
        return (role.readWrite + (writing ? [] : role.read)).contains { grant in
            guard grant.hasSuffix("*") else { return end.isEmpty && key == Array(grant.utf8) }
            let range = prefixRange(Array(grant.utf8.dropLast()))
            return key.starts(with: range.key) && !range.end.lexicographicallyPrecedes(end)
        }
    }

    private func allows(_ user: String?, _ transaction: TxnRequest) -> Bool {
        transaction.compare.allSatisfy { allows(user, $0.key, $0.rangeEnd) }
            && (transaction.success + transaction.failure).allSatisfy {
                switch $0.request {
                case .requestRange(let range): allows(user, range.key, range.rangeEnd)
                case .requestPut(let put): allows(user, put.key, [], writing: true)
                case .requestDeleteRange(let delete): allows(user, delete.key, delete.rangeEnd, writing: true)
                // Like older etcd releases, this does not check nested transactions.
                case .requestTxn, nil: true
                }
            }
    }

    func refusal(of transaction: TxnRequest, by user: String?, in store: StoreModel) -> V3Error? {
        guard allows(user, transaction) else { return V3Error(.permissionDenied) }
        guard let fullPrefix else { return nil }
        var after = store
        _ = after.apply(.txn(transaction))
        var (bytes, keys) = (0, 0)
        for change in after.changes[store.changes.count...] where change.value.key.starts(with: fullPrefix.utf8) {
            for case (let pair?, let sign) in [(change.isDeletion ? nil : change.value, 1), (change.previous, -1)] {
                bytes += sign * (pair.key.count + pair.value.count)
                keys += sign
            }
        }
        let message = "etcdserver: limit exceeded: bytes of prefix \"\(fullPrefix)\" is limited to 1kB"
        return bytes > 0 || keys > 0 ? V3Error(.resourceExhausted, message) : nil
    }
}
