import Glibc
import Synchronization

/// What happens when the system refuses a thread that the process cannot do without.
public enum ThreadLimit {
    /// `EX_OSERR`.
    public static let exitCode: Int32 = 71

    private static let reporter = Mutex<(@Sendable (String) -> Void)?>(nil)

    /// Replaces the default report, a line on standard error. `body` must not start a thread.
    public static func report(with body: @escaping @Sendable (_ reason: String) -> Void) { reporter.withLock { $0 = body } }

    /// Until `body` returns, ``exit(starting:)`` waits for the lock.
    static func postponingExit(during body: () -> String) -> String { reporter.withLock { _ in body() } }

    static func exit(starting name: String) -> Never {
        let reason =
            "cannot start the thread \"\(name)\": the limit on tasks is too low (ulimit -u, TasksMax= of the unit, "
            + "the container's pids limit), or memory is exhausted"
        if let report = reporter.withLock({ $0 }) {
            report(reason)
        } else {
            let line = Array("quorate: \(reason)\n".utf8)
            _ = write(STDERR_FILENO, line, line.count)
        }
        // Other threads are still running, so exit handlers must not.
        _exit(exitCode)
    }
}
