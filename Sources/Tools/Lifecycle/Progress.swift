import Bytes
import CommandLine
import Enrolment
import Glibc
import Host
import LinuxHost
import Synchronization

/// Reports the steps of a command, and what it waits for.
enum Progress {
    static let timeoutFlag: Flag = Flag("timeout", "DURATION", "How long to wait for the cluster. Default: 5m.").shared(
        in: .common)
    private static let steps: Atomic<Int> = Atomic(0)

    /// For tests, `QUORATE_TEST_KILL_AT_STEP=N` kills the command after its Nth step.
    /// - Parameter isChange: false for a check, or for a step that an earlier run has done.
    static func done(_ step: String, isChange: Bool = true) {
        print(step)
        CommandReport.append("steps", .string(step))
        if isChange { CommandReport.markChanged() }
        let number = steps.add(1, ordering: .relaxed).newValue
        if getenv("QUORATE_TEST_KILL_AT_STEP").flatMap({ Int(String(cString: $0)) }) == number { raise(SIGKILL) }
    }

    /// On standard error.
    static func note(_ text: String) { _ = fail(text + "\n", 0) }

    static func warn(_ text: String) {
        CommandReport.addWarning(text)
        note("Warning: " + text)
    }

    /// Random, so that simultaneous joins take turns.
    static func pause() { usleep(300_000 + UInt32(SystemRandom.number() % 400_000)) }

    /// For optional work on the backups, because a bucket that is down is retried for minutes. Unfinished work ends with the process.
    static func briefly<Value: Sendable>(_ work: @escaping @Sendable () throws -> Value) throws -> Value {
        guard let result = DaemonThread.run("backups", within: .seconds(20), { Result { try work() } }) else {
            throw CommandFailure("no response within 20 s")
        }
        return try result.get()
    }

    /// Repeats the attempt until it succeeds, is refused, or the time is over.
    static func retry<Value>(seconds: Int64, reports: Bool = true, _ attempt: () throws -> Value) throws -> Value {
        let deadline = SystemClock.now() + .seconds(min(seconds, 365 * 86_400))
        var reported = ""
        while true {
            do { return try attempt() } catch let error as EnrolmentError where error.kind != .refused {
                guard SystemClock.now() < deadline else {
                    throw EnrolmentError("timed out: " + error.description.replacing("timed out: ", with: ""), error.kind)
                }
                if reports, error.description != reported { note("waiting: \(error)") }
                reported = error.description
                pause()
            }
        }
    }
}

extension CommandWords {
    func timeout() throws(CommandFailure) -> Int64 { try seconds("timeout") ?? 300 }
}
