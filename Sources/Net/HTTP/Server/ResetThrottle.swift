/// Slows a connection that cancels calls as soon as it has opened them ("rapid reset", CVE-2023-44487). Times are monotonic nanoseconds.
///
/// The connection is not closed, because calls that timed out during a pause of the server or the network look the same. The limit is a share
/// of the event loop's time. With a fixed rate, a client that is faster would never catch up after a pause.
struct ResetThrottle {
    private static let leastPausePerReset: UInt64 = 10_000
    private static let shortestPause: UInt64 = 1_000_000
    /// The process itself may have been paused during the reads.
    private static let longestPause: UInt64 = 1_000_000_000

    private var allowance: TokenBucket
    /// Of the current burst of reads, from its first reset beyond the allowance.
    private var excess: (since: UInt64, firstStream: Int, resets: UInt64)?
    private var debt: UInt64 = 0

    init(_ limits: HTTP2Limits) { allowance = TokenBucket(burst: limits.resetBurst, perSecond: limits.resetsPerSecond) }

    /// - Parameter streams: how many the connection has opened so far.
    mutating func noteReset(streams: Int, now: UInt64) {
        guard !allowance.take(now: now) else { return }
        excess = excess ?? (now, streams, 0)
        excess?.resets += 1
    }

    /// A burst of reads has ended. Returns how long the connection is not to be read: three times what its resets took.
    mutating func pause(streams: Int, now: @autoclosure () -> UInt64) -> Duration? {
        guard let (since, firstStream, resets) = excess.take() else { return nil }
        let perStream: UInt64 = (max(now(), since) - since) / max(resets, UInt64(clamping: streams - firstStream))
        debt += resets * max(3 * perStream, Self.leastPausePerReset)
        return debt < Self.shortestPause ? nil : .nanoseconds(min(exchange(&debt, with: 0), Self.longestPause))
    }
}
