import Synchronization

/// The memory that clients can make one process hold, over all connections and threads.
///
/// A connection may hold its share, and never more than is still free. So the allowance shrinks as the budget fills, and the biggest
/// consumers reach it first, without any thread having to look at the connections of another.
public final class MemoryBudget: Sendable {
    /// For servers whose clients are trusted, as on the peer port.
    public static let unlimited = MemoryBudget(total: .max / 4)

    public let total: Int
    /// The most that one connection may hold while the budget is otherwise empty.
    public let connectionShare: Int
    /// Called on the thread of the connection.
    let report: @Sendable (LimitEvent) -> Void
    let tenants: TenantAccounts
    private let charged = Atomic<Int>(0)
    private let observers = Mutex<[ObjectIdentifier: @Sendable () -> Void]>([:])

    /// The largest share of a connection, unless the operator sets another.
    public static let defaultShareLimit = 512 << 20

    public init(total: Int, shareLimit: Int = defaultShareLimit, report: @escaping @Sendable (LimitEvent) -> Void = { _ in }) {
        self.total = total
        self.report = report
        tenants = TenantAccounts(total: total)
        connectionShare = min(total / 4, shareLimit)
    }

    /// Behind the true figure by less than ``ClientAccount/grain`` for each account.
    public var used: Int { charged.load(ordering: .relaxed) }

    /// The most that one connection may hold now.
    public var allowance: Int { max(ClientAccount.grain, min(connectionShare, total - used)) }

    /// Positive to charge, negative to release. For memory that belongs to no connection.
    public func add(_ bytes: Int) {
        let (before, after) = charged.wrappingAdd(bytes, ordering: .relaxed)
        guard before < nearlyFullBytes, after >= nearlyFullBytes else { return }
        for observer in observers.withLock({ Array($0.values) }) { observer() }
    }

    // MARK: Eviction

    private var nearlyFullBytes: Int { total / 8 * 7 }

    /// From here on memory is taken back from the biggest consumers: see ``Evictor``.
    public var isNearlyFull: Bool { used >= nearlyFullBytes }

    /// What eviction is to free.
    var excess: Int { used - total / 4 * 3 }

    /// `body` is called whenever ``isNearlyFull`` becomes true, on the thread whose charge did that.
    public func whenNearlyFull(for observer: AnyObject, _ body: @escaping @Sendable () -> Void) {
        let id = ObjectIdentifier(observer)
        observers.withLock { $0[id] = body }
    }

    public func removeObserver(_ observer: AnyObject) {
        let id = ObjectIdentifier(observer)
        observers.withLock { $0[id] = nil }
    }
}
