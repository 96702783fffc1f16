import Daemon
import Glibc
import Host
import LinuxHost

/// Reports what ``BackupProgress`` finds, and notifies systemd's watchdog. Its thread touches neither the disk nor the network.
enum BackupWatchdog {
    private static let period: Instant.Span = .seconds(5)

    static func start(_ standing: BackupStanding) {
        let watchdog: Instant.Span? = NotifySocket.watchdog
        let pause: Instant.Span = min(period, watchdog.map { Instant.Span(nanoseconds: $0.nanoseconds / 2) } ?? period)
        DaemonThread.start("backup-watchdog") {
            while true {
                review(standing, notifies: watchdog != nil)
                usleep(UInt32(max(pause.nanoseconds / 1_000, 10_000)))
            }
        }.detach()
    }

    @inline(never)
    private static func review(_ standing: BackupStanding, notifies: Bool) {
        let now: Instant = SystemClock.now()
        let facts: BackupStanding.Facts = standing.read { $0 }
        // A failure that is already reported explains the delay, and has a better reason.
        let isExplained: Bool = [.changes, .cluster, .bucket].contains { facts.problems[$0] != nil }
        standing.report(isExplained ? nil : facts.progress.problem(now: now), of: .progress)
        if notifies, isExplained || !facts.progress.isHung(now: now) { NotifySocket.send(NotifyMessage(.watchdog)) }
    }
}
