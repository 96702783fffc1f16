import Host

/// Decides when the silence of an endpoint calls for a probe before its next heartbeat: a request is not answered, or a steady flow stops.
/// Each silence causes one probe, so a call that rightly waits for long, as for a lock, costs nothing further.
public struct SilenceDetector: Sendable {
    /// A little longer than the interval at which the bytes of connections are counted.
    private static let patience: Instant.Span = .milliseconds(275)
    /// A flow is steady after so many gaps in this range. Shorter ones are merged.
    private static let steadyGaps: (count: Int, lengths: ClosedRange<Instant.Span>) = (
        3, .milliseconds(200) ... .milliseconds(1_300)
    )

    /// When ``isOverdue(now:)`` has to be called.
    public private(set) var deadline: Instant?
    private var lastRequest: Instant = Instant(nanoseconds: 0)
    private var gapStart: Instant?
    private var lastGap: Instant.Span = .seconds(0)
    private var gaps: Int = 0

    public init() {}

    public mutating func expectResponse(now: Instant) {
        (lastRequest, deadline) = (now, min(deadline ?? now + Self.patience, now + Self.patience))
    }

    /// - Parameter arrival: of the last bytes, which may be counted only after a later request.
    public mutating func heard(at arrival: Instant, now: Instant) {
        let gap: Instant.Span? = gapStart.map { now - $0 }
        if let gap, Self.steadyGaps.lengths.contains(gap) {
            (gapStart, lastGap, gaps) = (now, gap, gaps + 1)
        } else if gap.map({ $0 > Self.steadyGaps.lengths.upperBound }) ?? true {
            (gapStart, gaps) = (now, 0)
        }
        let expected: Instant.Span = max(Self.patience, Instant.Span(nanoseconds: lastGap.nanoseconds / 4 * 5))
        deadline = arrival < lastRequest ? now + Self.patience : gaps >= Self.steadyGaps.count ? now + expected : nil
    }

    public mutating func isOverdue(now: Instant) -> Bool {
        guard let deadline, deadline <= now else { return false }
        self = SilenceDetector()
        return true
    }
}
