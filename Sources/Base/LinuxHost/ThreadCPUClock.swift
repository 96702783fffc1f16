import Glibc
import Host

/// The processor time of one thread, which any thread may read.
public struct ThreadCPUClock: Sendable {
    private let clock: clockid_t

    /// The clock of the calling thread. Getting it takes no system call.
    public static var current: ThreadCPUClock {
        var clock: clockid_t = CLOCK_THREAD_CPUTIME_ID
        pthread_getcpuclockid(pthread_self(), &clock)
        return ThreadCPUClock(clock: clock)
    }

    /// Zero once the thread has exited.
    public var time: Instant {
        var time = timespec()
        guard clock_gettime(clock, &time) == 0 else { return Instant(nanoseconds: 0) }
        return Instant(nanoseconds: UInt64(max(0, time.tv_sec)) * 1_000_000_000 + UInt64(time.tv_nsec))
    }
}
