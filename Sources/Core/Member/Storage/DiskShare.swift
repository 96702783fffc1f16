import Host

/// The rate of disk operations for deferrable work while clients write.
///
/// A throttled volume responds quickly until its limit is reached, so the limit can only be found by probing, as in congestion control:
/// the rate grows while it is used, and is halved when a WAL sync is delayed.
struct DiskShare {
    /// Operations per second: a third of a common cloud volume's.
    private static let initialRate: Double = 1_000
    private static let rates: ClosedRange<Double> = 250...1_000_000
    /// Per second. It is slow near the rate of the last delay, so that few requests meet the next one.
    private static let growth: (usual: Double, nearLimit: Double) = (0.25, 0.05)
    private static let stepsPerSecond: Double = 20
    /// How long a sync, or a delayed one, counts as recent.
    private static let recent: Instant.Span = .milliseconds(500)
    /// After this long, what was learned may not hold for the next job.
    private static let memory: Instant.Span = .seconds(10)
    private static let longestPause: Instant.Span = .seconds(1)

    private var rate: Double = initialRate
    private var rateAtDelay: Double = 0
    /// A moving average, in seconds.
    private var usualSync: Double?
    private var lastSync: Instant?
    private var lastDelay: Instant?
    private var lastCharge: Instant = Instant(nanoseconds: 0)
    /// When all jobs' operations so far are paid for.
    private var paidAt: Instant = Instant(nanoseconds: 0)

    mutating func recordSync(took: Instant.Span, now: Instant) {
        let usual: Double = usualSync ?? took.seconds
        let tolerated: Double = 3 * usual + 0.005
        usualSync = usual + (min(took.seconds, tolerated) - usual) / 64
        lastSync = now
        if took.seconds > tolerated { lastDelay = now }
    }

    func isCongested(now: Instant) -> Bool { lastDelay.map { now - $0 < Self.recent } ?? false }
    private func hasWriters(now: Instant) -> Bool { lastSync.map { now - $0 < Self.recent } ?? false }

    func operationsPerStep(now: Instant) -> Int? {
        hasWriters(now: now) ? Int((now - lastCharge > Self.memory ? Self.initialRate : rate) / Self.stepsPerSecond) : nil
    }

    /// Returns the pause after a step that has taken `duration`.
    mutating func charge(_ operations: Int, since duration: Instant.Span, now: Instant) -> Instant.Span {
        guard operations > 0, hasWriters(now: now) else { return .seconds(0) }
        let previous: Instant = exchange(&lastCharge, with: now)
        if now - previous > Self.memory {
            (rate, rateAtDelay) = (Self.initialRate, 0)
        } else if let lastDelay, lastDelay > previous {
            (rate, rateAtDelay) = (max(rate / 2, Self.rates.lowerBound), rate)
        }
        let seconds: Double = min(Double(operations) / rate, Self.longestPause.seconds)
        let began: Instant = now + Instant.Span(nanoseconds: -duration.nanoseconds)
        paidAt = min(max(paidAt, began) + Instant.Span(.seconds(seconds)), now + Self.longestPause)
        // A rate that does not limit the work has not been tested.
        guard paidAt > now else { return .seconds(0) }
        let isNearLimit: Bool = rate > 0.7 * rateAtDelay && rate < rateAtDelay
        let growth: Double = isNearLimit ? Self.growth.nearLimit : Self.growth.usual
        rate = min(rate * (1 + growth * min(seconds, max(0, (now - previous).seconds))), Self.rates.upperBound)
        return paidAt - now
    }
}
