import Host

/// Spaces the connection attempts to one endpoint after a failure, however many calls wait. Delays run from the start of an attempt.
struct DialBackoff: Sendable {
    struct Rule {
        let growth: Double
        let longest: Instant.Span

        /// Nothing has accepted the connection, so attempts cost a member nothing, and its return should be noticed soon.
        static let unreached: Rule = Rule(growth: 1.1, longest: .seconds(1))
        /// An attempt may have cost the member a handshake.
        static let failed: Rule = Rule(growth: 1.6, longest: .seconds(5))
        /// A rejected certificate usually stays rejected.
        static let rejected: Rule = Rule(growth: 1.6, longest: .seconds(15))
    }

    private static let firstDelay: Instant.Span = .milliseconds(100)
    private static let jitter: Double = 0.2

    /// nil unless the last attempt has failed.
    private var delay: Instant.Span?
    private var attemptStart: Instant?
    private(set) var nextDial: Instant = Instant(nanoseconds: 0)

    mutating func began(now: Instant) {
        if let delay { (attemptStart, nextDial) = (now, now + delay) }
    }

    /// Attempts that were under way together count as one.
    mutating func failed(_ rule: Rule, now: Instant, _ random: inout SeededRandom) {
        guard let start = delay == nil ? now : attemptStart.take() else { return }
        let grown: Instant.Span? = delay.map { Instant.Span(nanoseconds: Int64(Double($0.nanoseconds) * rule.growth)) }
        let next: Instant.Span = min(grown ?? Self.firstDelay, rule.longest)
        (delay, nextDial) = (next, start + next.varied(by: Self.jitter, &random))
    }
}
