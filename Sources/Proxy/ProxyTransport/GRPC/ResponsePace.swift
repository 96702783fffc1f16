/// Measures how fast one response arrives on a connection that also carries lease renewals, which wait behind its window.
struct ResponsePace {
    enum Verdict { case slow, undecided, fast }

    /// 2 Mbit/s, at which a wide window takes a second.
    private static let nanosecondsPerByte: UInt64 = 4_000
    private static let tolerance: UInt64 = 100_000_000
    /// Two small windows, so that one burst proves nothing.
    private static let sampleBytes: Int = 128 << 10

    private var sampleStart: UInt64?
    private var bytes: Int = 0

    /// - Parameter time: in nanoseconds.
    mutating func received(_ count: Int, at time: UInt64) -> Verdict {
        let start: UInt64 = sampleStart ?? time
        (sampleStart, bytes) = (start, bytes + count)
        let isSlow: Bool = time &- start > Self.tolerance + UInt64(bytes) * Self.nanosecondsPerByte
        guard isSlow || bytes >= Self.sampleBytes else { return .undecided }
        (sampleStart, bytes) = (time, 0)
        return isSlow ? .slow : .fast
    }
}
