import Budget
import GRPC
import HTTP
import Watch

/// Gives each user of a connection its own quota for watchers, locks and elections, because a proxy's connection carries those of many.
/// Confined to one event loop.
final class UserWatchAccounts {
    private struct Key: Hashable {
        let connection: ObjectIdentifier
        let user: String
    }

    /// What one user holds on one connection. An eviction ends its calls, and leaves the connection open.
    private final class Share: MemoryConsumer {
        let account: ClientAccount
        private var calls: [GRPCStream] = []
        /// Ended calls are removed when the list has grown to this length.
        private var purgeCount: Int = 16

        init(_ account: ClientAccount) { self.account = account }

        func add(_ call: GRPCStream) {
            calls.append(call)
            guard calls.count >= purgeCount else { return }
            calls.removeAll { !$0.isOpen }
            purgeCount = 2 * calls.count + 16
        }

        func measure() -> Int { 0 }

        func cancelStreams(ofAtLeast bytes: Int, downTo target: Int) {}

        func disconnect() {
            for call in exchange(&calls, with: []) {
                call.exhaust("etcdserver: this user holds too much of the server's memory (see --client-memory-bytes)")
            }
        }
    }

    private let quotas: WatchQuotas = WatchQuotas()
    private var shares: [Key: Share] = [:]

    /// - Parameter user: nil without authentication.
    func quota(of call: GRPCStream, on connection: ConnectionInfo, user: String?) -> WatchQuota {
        guard let user, user != connection.tenant, let evictor = connection.evictor else {
            return quotas.quota(of: connection.account)
        }
        // The share keeps the connection's account alive, so no other can get its address.
        let key: Key = Key(connection: ObjectIdentifier(connection.account), user: user)
        let share: Share = shares[key] ?? Share(ClientAccount(for: user, sharing: connection.account))
        share.add(call)
        let quota: WatchQuota = quotas.quota(of: share.account)
        guard shares.updateValue(share, forKey: key) == nil else { return quota }
        evictor.add(share)
        quota.onRelease = { [self] in
            evictor.remove(share)
            shares[key] = nil
        }
        return quota
    }
}
