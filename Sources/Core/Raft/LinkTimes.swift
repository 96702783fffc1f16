import Host

/// What the transport has measured on the way to one peer. Consensus does not depend on it.
///
/// Routine probes are small and rare. A member requests the others, which are larger than one packet, while its leader has trouble.
public struct LinkTimes: Equatable, Sendable {
    /// The round trip of a probe that has failed.
    public static let failure: Instant.Span = .seconds(3600)
    /// Enough to fill a packet of Ethernet's size.
    public static let probeBytes: Int = 1500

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
    private var pendingSince: Instant?

    public init() {}

    public mutating func recordRoutineProbe(_ roundTrip: Instant.Span) {
        routine = roundTrip
        shortest = min(shortest ?? roundTrip, roundTrip)
    }

    /// Returns false while the previous probe is in flight.
    public mutating func beginProbe(now: Instant) -> Bool {
        guard pendingSince == nil else { return false }
        pendingSince = now
        return true
    }

    public mutating func endProbe(succeeded: Bool, now: Instant) {
        guard let sentAt = pendingSince.take() else { return }
        lastSentAt = sentAt
        lastRoundTrip = succeeded ? now - sentAt : Self.failure
        if succeeded { shortest = min(shortest ?? lastRoundTrip, lastRoundTrip) }
    }

    /// The round trip of the last probe, or the age of the one in flight if that is longer. A probe from before `since` does not count.
    public func roundTrip(since: Instant, now: Instant) -> Instant.Span {
        let last: Instant.Span = lastSentAt.map { $0 >= since } == true ? lastRoundTrip : .seconds(0)
        return max(last, pendingSince.map { now - $0 } ?? last)
    }
}
