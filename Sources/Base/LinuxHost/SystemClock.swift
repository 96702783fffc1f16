import Glibc
import Host

/// The host's clocks.
public enum SystemClock {
    /// The monotonic clock: for timers, timeouts and lease expiry. It stands still while the host is suspended.
    public static func now() -> Instant { Instant(nanoseconds: nanoseconds(CLOCK_MONOTONIC)) }

    /// How long the host has been suspended since it booted. A delay between the two readings can only lower the result.
    public static func suspendedTime() -> Instant.Span {
        let sinceBoot = Instant(nanoseconds: nanoseconds(CLOCK_BOOTTIME))
        return Instant.Span(nanoseconds: Int64(bitPattern: sinceBoot.nanoseconds &- now().nanoseconds))
    }

    /// Advances only while the calling thread runs.
    public static func threadCPUTime() -> Instant { Instant(nanoseconds: nanoseconds(CLOCK_THREAD_CPUTIME_ID)) }

    /// Nanoseconds since 1970, UTC: only for what people read, never for decisions.
    public static func wallNanoseconds() -> UInt64 { nanoseconds(CLOCK_REALTIME) }

    /// Seconds since 1970, as certificates and tokens count time.
    public static func wallSeconds() -> Int64 { Int64(wallNanoseconds() / 1_000_000_000) }

    private static func nanoseconds(_ clock: clockid_t) -> UInt64 {
        var time = timespec()
        let answer = clock_gettime(clock, &time)
        precondition(answer == 0, "every Linux has these clocks")
        return UInt64(max(0, time.tv_sec)) * 1_000_000_000 + UInt64(time.tv_nsec)
    }
}
