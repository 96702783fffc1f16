/// Detects that watch events keep a connection busy. On a slow link, anything else on that connection waits behind a window of each watch.
public struct WatchTraffic: Sendable {
    /// 64 kbit/s.
    private static let bytesPerInterval: Int = 2 << 10
    /// A burst on a fast link is over sooner, so it does not make a whole fleet open connections.
    private static let busyIntervals: Int = 3
    /// Ten minutes.
    private static let rememberedIntervals: Int = 2_400

    /// Of the connection, at the end of the last interval.
    private var totalBytes: Int = 0
    /// Since the score was last zero.
    private var eventBytes: Int = 0
    /// Rises with each interval that has traffic, and falls with each other one, because lost packets cause gaps.
    private var score: Int = 0
    private var remainingIntervals: Int = 0

    public init() {}

    public var isBusy: Bool { remainingIntervals > 0 }

    public mutating func received(_ count: Int) { eventBytes += count }

    /// To be called four times a second. True if the connection has just become busy.
    /// - Parameter total: all bytes that the connection has received. Events arrive in frames, which may each take several intervals.
    public mutating func intervalEnded(total: Int) -> Bool {
        let wasBusy: Bool = isBusy
        let hasTraffic: Bool = total - exchange(&totalBytes, with: total) >= Self.bytesPerInterval
        score = hasTraffic ? min(score + 1, Self.busyIntervals) : max(score - 1, 0)
        remainingIntervals = max(remainingIntervals - 1, 0)
        if score == Self.busyIntervals, eventBytes >= Self.busyIntervals * Self.bytesPerInterval {
            remainingIntervals = Self.rememberedIntervals
            eventBytes = 0
        }
        if score == 0 { eventBytes = 0 }
        return isBusy && !wasBusy
    }
}
