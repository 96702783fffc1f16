import CommandLine
import Host
import LinuxHost
import Synchronization
import Telemetry

/// The files of the archive, and the reasons why others are missing. Jobs add both concurrently.
final class DebugContents: Sendable {
    struct Job: Sendable {
        /// What is reported as missing if the job fails or does not finish.
        let name: String
        let run: @Sendable (DebugContents) throws -> Void

        /// A job that produces one file.
        static func file(_ name: String, _ text: @escaping @Sendable () throws -> String) -> Job {
            Job(name: name) { $0.add(name, try text()) }
        }
    }

    private struct State {
        var files: [String: String] = [:]
        var missing: [String: String] = [:]
        var unfinished: Set<String> = []
        var bytes: Int = 0
    }

    static let timeoutSeconds: Int64 = 30
    private static let maximumBytes: Int = 64 << 20

    private let state: Mutex<State> = Mutex(State())

    /// Each job has its own thread, which is abandoned at the deadline: a read from a failing disk cannot be cancelled.
    static func collect(_ jobs: [Job]) -> (files: [String: String], missing: [String: String]) {
        let (contents, progress): (DebugContents, WakeSignal) = (DebugContents(), WakeSignal())
        let deadline: Instant = SystemClock.now() + .seconds(timeoutSeconds)
        contents.state.withLock { $0.unfinished = Set(jobs.map(\.name)) }
        // The threads inherit the mask, so an abandoned one cannot take a signal while the archive is being written.
        ProcessSignals.block()
        for job in jobs {
            DaemonThread.start("debug") {
                do { try job.run(contents) } catch { contents.omit(job.name, "\(error)") }
                _ = contents.state.withLock { $0.unfinished.remove(job.name) }
                progress.wake()
            }.detach()
        }
        ProcessSignals.unblock()
        while SystemClock.now() < deadline, contents.state.withLock({ !$0.unfinished.isEmpty }) {
            progress.wait(deadline - SystemClock.now())
        }
        return contents.state.withLock { state in
            for name in state.unfinished { state.missing[name] = "not finished within \(timeoutSeconds) seconds" }
            return (state.files, state.missing)
        }
    }

    func add(_ name: String, _ text: String) {
        let safe: String = Redaction.withoutUserinfo(text).withReadableBytes.visible
        state.withLock { state in
            guard state.bytes + safe.utf8.count <= Self.maximumBytes else {
                state.missing[name] = "the archive is limited to \(Self.maximumBytes >> 20) MiB"
                return
            }
            state.bytes += safe.utf8.count
            state.files[name] = safe
        }
    }

    func omit(_ name: String, _ reason: String) { state.withLock { $0.missing[name] = reason } }
}
