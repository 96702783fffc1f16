/// A connection whose memory can be taken back.
public protocol MemoryConsumer: AnyObject {
    var account: ClientAccount { get }
    /// Brings the account up to date, and returns how many bytes the client has read since it connected.
    func measure() -> Int
    /// Cancels streams that hold at least `bytes`, largest first, until the account holds no more than `target`.
    func cancelStreams(ofAtLeast bytes: Int, downTo target: Int)
    func disconnect()
}

/// Takes memory back from the connections of one event loop when the budget is nearly used up. Confined to that loop.
///
/// No loop sees the connections of another. So each starts with a high threshold and halves it with every sweep, down to the present
/// allowance: the biggest consumers go first wherever they are, and the sweeps end before they reach small clients.
public final class Evictor {
    public static let sweepInterval = Duration.milliseconds(50)
    /// The most that a client holds that reads one streamed response, or has one request of the largest size in progress.
    static let ordinaryBytes = 4 << 20
    /// How long a connection may stay above the threshold. Proposals and responses that are being read leave by themselves.
    static let graceNanoseconds: UInt64 = 2_000_000_000
    /// The same for more than `ordinaryBytes` while the budget is overdrawn.
    static let shortGraceNanoseconds: UInt64 = 200_000_000

    private let budget: MemoryBudget
    private var consumers: [ObjectIdentifier: any MemoryConsumer] = [:]
    /// Connections above the threshold: since when, and what their clients had read by then.
    private var suspects: [ObjectIdentifier: (since: UInt64, readBytes: Int)] = [:]
    private var threshold: Int

    public init(_ budget: MemoryBudget) {
        self.budget = budget
        threshold = budget.connectionShare
    }

    public func add(_ consumer: any MemoryConsumer) { consumers[ObjectIdentifier(consumer)] = consumer }

    public func remove(_ consumer: any MemoryConsumer) {
        consumers[ObjectIdentifier(consumer)] = nil
        suspects[ObjectIdentifier(consumer)] = nil
    }

    /// - Parameter now: Nanoseconds of a monotonic clock.
    /// - Returns: Whether another sweep is due after ``sweepInterval``.
    public func sweep(now: UInt64) -> Bool {
        // A heavy tenant goes first, however small each of its connections is.
        let sparesLight: Bool = budget.tenants.areUneven
        threshold = max(sparesLight ? ClientAccount.grain : budget.allowance, threshold / 2)
        let earlier = exchange(&suspects, with: [:])
        var excess = budget.excess
        let largest = consumers.values.filter { $0.account.held > threshold && (!sparesLight || $0.account.hasHeavyTenant) }
            .sorted { $0.account.held > $1.account.held }
        for consumer in largest where excess > 0 {
            let readBytes = consumer.measure()
            excess -= reclaim(from: consumer, earlier[ObjectIdentifier(consumer)] ?? (now, readBytes), readBytes, now: now)
        }
        if budget.isNearlyFull || (excess > 0 && !suspects.isEmpty) { return true }
        (threshold, suspects) = (budget.connectionShare, [:])
        return false
    }

    /// Returns the bytes that are free now, or will be once the connection has closed.
    private func reclaim(
        from consumer: any MemoryConsumer, _ suspect: (since: UInt64, readBytes: Int), _ readBytes: Int, now: UInt64
    ) -> Int {
        let (account, before) = (consumer.account, consumer.account.held)
        let isOrdinary = before <= Self.ordinaryBytes
        let grace = !isOrdinary && budget.used > budget.total ? Self.shortGraceNanoseconds : Self.graceNanoseconds
        if isOrdinary, readBytes - suspect.readBytes >= ClientAccount.grain {
            suspects[ObjectIdentifier(consumer)] = (now, readBytes)
            return 0
        }
        let isOverdue = now - suspect.since >= grace
        if isOverdue || !isOrdinary {
            consumer.cancelStreams(ofAtLeast: isOverdue ? 8 << 10 : Self.ordinaryBytes / 2, downTo: threshold)
        }
        guard account.held > threshold else { return before - account.held }
        guard isOverdue else {
            suspects[ObjectIdentifier(consumer)] = suspect
            return before - account.held
        }
        account.report(.cancelled, cause: "connection")
        consumer.disconnect()
        return before
    }
}
