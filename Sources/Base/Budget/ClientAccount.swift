/// What one connection holds of a ``MemoryBudget``. Confined to the connection's event loop.
///
/// A charge may outlast the connection, as that of a proposal does. What is left when the account goes away is released then.
public final class ClientAccount {
    /// The shared counter is updated in steps of this size, so that small requests touch no memory of other threads. It is also the
    /// least that a connection is ever allowed.
    public static let grain = 64 << 10

    /// What a client is told when it is refused.
    public static let refusalText = "the connection holds too much of the server's memory"

    public let budget: MemoryBudget
    public private(set) var held = 0
    /// The part of `held` that is requests which the application has taken and not answered yet.
    public var pendingBytes = 0
    /// The part of `held` that the budget knows of.
    private var published = 0
    /// How often the connection has reached its allowance, and the last time.
    public private(set) var limitCount: Int = 0
    public private(set) var lastLimit: LimitEvent?
    private let client: () -> String
    private var tenant: TenantAccount?
    /// The connection's own account, if this one is for one of its users or clients.
    private var parent: ClientAccount?

    public init(budget: MemoryBudget, client: @escaping () -> String) {
        self.budget = budget
        self.client = client
    }

    /// For one of the users or clients that share a connection. Its charges do not count against `parent`, which only hears of its limits.
    public convenience init(for tenant: String, sharing parent: ClientAccount) {
        self.init(budget: parent.budget, client: parent.client)
        self.parent = parent
        assign(to: tenant)
    }

    deinit {
        budget.add(-published)
        if let tenant { budget.tenants.leave(tenant, holding: published) }
    }

    /// Counts the account with the others of that user, certificate or host.
    public func assign(to name: String) {
        guard tenant?.name != name else { return }
        if let tenant { budget.tenants.leave(tenant, holding: published) }
        tenant = budget.tenants.join(name, holding: published)
    }

    var hasHeavyTenant: Bool { tenant.map(budget.tenants.isHeavy) ?? false }

    /// The most that it may hold now. While a heavy tenant is being evicted, it gets no more, and the others borrow what it will lose.
    public var allowance: Int {
        guard budget.isNearlyFull, budget.tenants.areUneven else { return budget.allowance }
        return hasHeavyTenant ? Self.grain : max(Self.grain, min(budget.connectionShare, budget.total / 8 * 9 - budget.used))
    }

    /// Positive to charge, negative to release. It always counts: ask ``admits(_:)`` first where the memory can be refused.
    public func add(_ bytes: Int) {
        held += bytes
        guard abs(held - published) >= Self.grain || held == 0 && published != 0 else { return }
        if let tenant { budget.tenants.add(held - published, to: tenant) }
        budget.add(held - published)
        published = held
    }

    /// Whether the connection stays within its allowance with `bytes` more.
    public func admits(_ bytes: Int) -> Bool { bytes <= Self.grain - held || bytes <= allowance - held }

    /// The same for large requests, which leave an eighth of the allowance to the small ones on their connection.
    public func admitsLarge(_ bytes: Int) -> Bool { bytes <= Self.grain - held || bytes <= allowance / 8 * 7 - held }

    /// Whether `bytes` alone are within the allowance, whatever else the connection holds.
    public func allows(_ bytes: Int) -> Bool { bytes <= Self.grain || bytes <= allowance }

    /// Past half of its allowance a connection is slowed, so that a client that only is too fast is never refused.
    public var shouldSlowDown: Bool { shouldSlowDown(adding: 0) }

    public func shouldSlowDown(adding bytes: Int) -> Bool { held + bytes > Self.grain && held + bytes > allowance / 2 }

    public func report(_ action: LimitEvent.Action, cause: String) {
        let event = LimitEvent(action: action, client: client(), cause: cause, heldBytes: held, allowedBytes: allowance)
        let connection: ClientAccount = parent ?? self
        (connection.limitCount, connection.lastLimit) = (connection.limitCount &+ 1, event)
        budget.report(event)
    }
}
