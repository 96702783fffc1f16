import Glibc
import LinuxHost

/// Renewal waits for the disk and the network, so it has a thread of its own, which lasts as long as the process.
public enum RenewalThread {
    private static let stepSeconds: Int64 = 5

    /// - Parameter work: returns the seconds until its next call, which comes early if the clock is set.
    public static func start(after delay: Int64 = 0, _ work: @escaping @Sendable () -> Int64) {
        DaemonThread.start("renewal") {
            pause(seconds: delay)
            while true { pause(seconds: max(1, work())) }
        }.detach()
    }

    private static func pause(seconds: Int64) {
        let start: Int64 = SystemClock.wallSeconds()
        var slept: Int64 = 0
        while slept < seconds, abs(SystemClock.wallSeconds() - start - slept) < 60 {
            let step: Int64 = min(stepSeconds, seconds - slept)
            sleep(UInt32(clamping: step))
            slept += step
        }
    }
}
