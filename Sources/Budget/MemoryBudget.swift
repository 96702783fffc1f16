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
    private let charged = Atomic<Int>(0)

    public init(total: Int, report: @escaping @Sendable (LimitEvent) -> Void = { _ in }) {
        self.total = total
        self.report = report
        connectionShare = min(total / 4, 512 << 20)
    }

    /// Behind the true figure by less than ``ClientAccount/grain`` for each account.
    public var used: Int { charged.load(ordering: .relaxed) }

    /// The most that one connection may hold now.
    public var allowance: Int { max(ClientAccount.grain, min(connectionShare, total - used)) }

    /// Positive to charge, negative to release. For memory that belongs to no connection.
    public func add(_ bytes: Int) { charged.wrappingAdd(bytes, ordering: .relaxed) }
}
