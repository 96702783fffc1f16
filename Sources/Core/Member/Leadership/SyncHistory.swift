import Host

/// This member's recent WAL syncs. A leader cannot distinguish a slow disk from a distant follower, so followers report their own.
struct SyncHistory: Sendable {
    private static let sampleCount: Int = 9

    private var recent: [Instant.Span] = []
    /// The median of `recent` if it is slow, and otherwise zero.
    private var slowMedian: Instant.Span = .seconds(0)
    /// The slow syncs that ended within ``SlowLeaderDetector/requiredDuration`` of the newest of them.
    private var slow: [(ended: Instant, duration: Instant.Span)] = []

    var longest: Instant.Span { recent.max() ?? .seconds(0) }

    mutating func record(_ duration: Instant.Span, ended: Instant) {
        if recent.count == Self.sampleCount { recent.removeFirst() }
        recent.append(duration)
        let isSlow: Bool = 2 * recent.count { $0 >= SlowLeaderDetector.slowWait } > recent.count
        slowMedian = isSlow ? recent.sorted()[recent.count / 2] : .seconds(0)
        guard duration >= SlowLeaderDetector.slowWait else { return }
        slow.removeAll { ended - $0.ended > SlowLeaderDetector.requiredDuration }
        slow.append((ended, duration))
    }

    /// How long the syncs take if most of them are slow, or if several slow ones take much of the time. Otherwise zero.
    func slowMilliseconds(now: Instant) -> UInt64 {
        var time: Instant.Span = slowMedian
        let window: Instant.Span = SlowLeaderDetector.requiredDuration
        if time.nanoseconds == 0, let last = slow.last, now - last.ended <= window {
            let stalls: [Int64] = slow.filter { now - $0.ended <= window }.map(\.duration.nanoseconds)
            let total: Int64 = stalls.reduce(0, +)
            if stalls.count > 1, SlowLeaderDetector.isLargeShare(total, of: window) {
                time.nanoseconds = total / Int64(stalls.count)
            }
        }
        return UInt64(time.nanoseconds / 1_000_000)
    }
}
