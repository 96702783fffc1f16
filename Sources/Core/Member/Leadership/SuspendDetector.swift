import Host

/// Notices that the host was suspended. The member's clock stands still meanwhile, but the other members' clocks do not.
struct SuspendDetector {
    /// Anything shorter is the error of reading two clocks.
    private static let shortest: Instant.Span = .milliseconds(1)

    private let suspendedTime: () -> Instant.Span
    private var known: Instant.Span

    /// - Parameter suspendedTime: the total since the host has booted. It may be too low, but never too high.
    init(suspendedTime: @escaping () -> Instant.Span) {
        self.suspendedTime = suspendedTime
        known = suspendedTime()
    }

    /// How long the host was suspended since the last call; nil if it was not.
    mutating func takeSuspend() -> Instant.Span? {
        let total: Instant.Span = max(known, suspendedTime())
        let span = Instant.Span(nanoseconds: total.nanoseconds - exchange(&known, with: total).nanoseconds)
        return span >= Self.shortest ? span : nil
    }
}
