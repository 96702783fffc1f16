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

    public init(budget: MemoryBudget, client: @escaping () -> String) {
        self.budget = budget
        self.client = client
    }

    deinit { budget.add(-published) }

    /// Positive to charge, negative to release. It always counts: ask ``admits(_:)`` first where the memory can be refused.
    public func add(_ bytes: Int) {
        held += bytes
        guard abs(held - published) >= Self.grain || held == 0 && published != 0 else { return }
        budget.add(held - published)
        published = held
    }

    /// Whether the connection stays within its allowance with `bytes` more.
    public func admits(_ bytes: Int) -> Bool { bytes <= Self.grain - held || bytes <= budget.allowance - held }

    /// The same for large requests, which leave an eighth of the allowance to the small ones on their connection.
    public func admitsLarge(_ bytes: Int) -> Bool { bytes <= Self.grain - held || bytes <= budget.allowance / 8 * 7 - held }

    /// Whether `bytes` alone are within the allowance, whatever else the connection holds.
    public func allows(_ bytes: Int) -> Bool { bytes <= Self.grain || bytes <= budget.allowance }

    /// Past half of its allowance a connection is slowed, so that a client that only is too fast is never refused.
    public var shouldSlowDown: Bool { shouldSlowDown(adding: 0) }

    public func shouldSlowDown(adding bytes: Int) -> Bool { held + bytes > Self.grain && held + bytes > budget.allowance / 2 }

    public func report(_ action: LimitEvent.Action, cause: String) {
        let event = LimitEvent(action: action, client: client(), cause: cause, heldBytes: held, allowedBytes: budget.allowance)
        (limitCount, lastLimit) = (limitCount &+ 1, event)
        budget.report(event)
    }
}
