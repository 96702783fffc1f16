import Host

/// What the transport has measured on the way to one peer. Consensus does not depend on it.
///
/// Routine probes are small and rare. A member requests the others, which are larger than one packet, while its leader has trouble.
/// Each of those begins a series with a few small probes. TCP often repairs the loss of one of several packets at once, whereas a lone
/// packet waits for a retransmission timeout, as a client's request does.
public struct LinkTimes: Equatable, Sendable {
    /// The round trip of a probe that has failed.
    public static let failure: Instant.Span = .seconds(3600)
    /// Enough to fill a packet of Ethernet's size.
    public static let probeBytes: Int = 1500
    /// No probe of a series is sent later than this after the first.
    public static let seriesWindow: Instant.Span = .milliseconds(50)
    private static let seriesLength: Int = 5

    public struct Series: Equatable, Sendable {
        public let began: Instant
        /// When its last response arrived.
        public fileprivate(set) var ended: Instant
        public fileprivate(set) var longestRoundTrip: Instant.Span = .seconds(0)
        fileprivate var count: Int = 0
    }

    /// The shortest round trip since this process started.
    public private(set) var shortest: Instant.Span?
    /// Of the last routine probe that succeeded.
    public private(set) var routine: Instant.Span?
    /// When bytes of an append last arrived that has been arriving for long.
    public var partialAppendAt: Instant?
    /// Seconds by which the peer's wall clock was ahead at the last routine probe that succeeded.
    public var clockOffset: Int64 = 0
    public private(set) var lastSentAt: Instant?
    private var lastRoundTrip: Instant.Span = .seconds(0)
    /// Of the large probe in flight.
    private var pendingSince: Instant?
    private var series: Series?
    /// The last series in which no probe has failed.
    public private(set) var lastSeries: Series?

    public init() {}

    public mutating func recordRoutineProbe(_ roundTrip: Instant.Span) {
        routine = roundTrip
        shortest = min(shortest ?? roundTrip, roundTrip)
    }

    /// Returns false while the previous series is in flight.
    public mutating func beginProbe(now: Instant) -> Bool {
        guard series == nil else { return false }
        series = Series(began: now, ended: now)
        pendingSince = now
        return true
    }

    /// Returns whether a small probe is to follow at once.
    public mutating func endProbe(succeeded: Bool, now: Instant) -> Bool {
        if let sentAt = pendingSince.take() {
            lastSentAt = sentAt
            lastRoundTrip = succeeded ? now - sentAt : Self.failure
            if succeeded { shortest = min(shortest ?? lastRoundTrip, lastRoundTrip) }
        }
        guard var current = series.take(), succeeded else { return false }
        current.longestRoundTrip = max(current.longestRoundTrip, now - current.ended)
        current.ended = now
        current.count += 1
        let continues: Bool = current.count < Self.seriesLength && now - current.began < Self.seriesWindow
        if continues { series = current } else { lastSeries = current }
        return continues
    }

    /// The round trip of the last probe, or the age of the one in flight if that is longer. A probe from before `since` does not count.
    public func roundTrip(since: Instant, now: Instant) -> Instant.Span {
        let last: Instant.Span = lastSentAt.map { $0 >= since } == true ? lastRoundTrip : .seconds(0)
        return max(last, pendingSince.map { now - $0 } ?? last)
    }
}
