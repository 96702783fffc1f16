import Bytes
import MVCC
import StateMachine
import Synchronization

/// The keys that deletes in flight have used to pass a limit on written bytes. A key makes up for one request at a time, or all copies
/// of a delete that arrive together would be written. Each claim belongs to a call, and is smaller than its request but for one key.
public final class DeleteClaims: Sendable {
    /// Ends when the last reference goes.
    public final class Claim {
        public var onEnd: (() -> Void)?
        private let end: () -> Void

        fileprivate init(_ end: @escaping () -> Void) { self.end = end }

        deinit {
            end()
            onEnd?()
        }
    }

    private struct Key: Hashable {
        let tenant: String
        let place: Revision
        /// A proposal that was lost with its leader must not hold up the retry.
        let term: UInt64
    }

    private let claimed: Mutex<Set<Key>> = Mutex([])

    /// nil while another request of the tenant has claimed one of the keys.
    public func claim(_ freed: DeleteForecast.Freed, for tenant: Tenant, term: UInt64) -> Claim? {
        let keys: [Key] = freed.keys.keys.map { Key(tenant: tenant.name, place: $0, term: term) }
        let isFree: Bool = claimed.withLock { claimed in
            guard !keys.contains(where: claimed.contains) else { return false }
            claimed.formUnion(keys)
            return true
        }
        guard isFree else { return nil }
        return Claim { [self] in claimed.withLock { $0.subtract(keys) } }
    }
}

extension DeleteForecast.Freed {
    /// The request is so much larger than what it deletes that it frees no space.
    public var isOutweighed: Bool { excess > 16 << 10 && isPadded }

    /// The request is larger than any usual conditional delete. That of a v2 key has up to three compares for each of 32 levels.
    public var isPadded: Bool {
        keys.values.allSatisfy { key in
            let levels: Int = min(32, key.count { $0 == UInt8(ascii: "/") })
            return excess > 512 + (4 + 3 * levels) * (key.count + 16)
        }
    }

    public func hasLiveKey(in view: ReadView) -> Bool {
        keys.values.contains { key in key.withBytes { view.index.get($0, at: view.currentRevision) } != nil }
    }

    /// Whether the keys were not deleted after all.
    public func remains(in view: ReadView) -> Bool {
        keys.contains { place, key in key.withBytes { view.index.get($0, at: view.currentRevision) }?.revision == place }
    }
}
