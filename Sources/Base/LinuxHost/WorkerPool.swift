import DequeModule
import Dispatch
import Glibc
import Synchronization

/// Threads for blocking work, each started when a job first needs it. swift-nio's pool starts all of its threads at once.
///
/// Callers limit how many jobs wait. If the system refuses a thread, the pool makes do with those that it has, or with ``background``.
public final class WorkerPool: Sendable {
    /// `isActive` is false if the pool has stopped, and the job is only to report that.
    public typealias Job = @Sendable (_ isActive: Bool) -> Void

    /// A daemon calls ``reserveThread()`` on it at startup, so that a limit on tasks cannot end the process later.
    public static let background: WorkerPool = WorkerPool("background", threadLimit: 2)
    /// For work that may wait for DNS or a network file system.
    public static let lookups: WorkerPool = WorkerPool("lookups", threadLimit: 8)

    private struct State {
        var jobs: Deque<Job> = []
        var runningJobs: Int = 0
        var threads: [DaemonThread] = []
        var isStopped: Bool = false
    }

    public let threadLimit: Int
    private let name: String
    private let niceness: Int32?
    private let state: Mutex<State> = Mutex(State())
    /// Signalled once for each job, and at the stop once for each thread.
    private let wakeUps: DispatchSemaphore = DispatchSemaphore(value: 0)

    public init(_ name: String, threadLimit: Int, niceness: Int32? = nil) {
        self.name = name
        self.threadLimit = threadLimit
        self.niceness = niceness
    }

    /// Starts the first thread now, or exits: see ``ThreadLimit``.
    public func reserveThread() {
        state.withLock { if $0.threads.isEmpty { $0.threads.append(DaemonThread.start(name, work)) } }
    }

    public func submit(_ job: @escaping Job) {
        let isQueued: Bool? = state.withLock { state in
            guard !state.isStopped else { return nil }
            if state.threads.count < min(threadLimit, state.jobs.count + state.runningJobs + 1),
                let thread = DaemonThread.attempt(name, work)
            {
                state.threads.append(thread)
            }
            if !state.threads.isEmpty { state.jobs.append(job) }
            return !state.threads.isEmpty
        }
        guard let isQueued else { return job(false) }
        if isQueued {
            wakeUps.signal()
        } else {
            Self.background.reserveThread()
            Self.background.submit(job)
        }
    }

    /// Cancels the waiting jobs, and optionally waits for the running ones.
    public func stop(waits: Bool = true) {
        let last: State = state.withLock { exchange(&$0, with: State(isStopped: true)) }
        for job in last.jobs { job(false) }
        for _ in last.threads { wakeUps.signal() }
        for thread in last.threads { if waits { thread.join() } else { thread.detach() } }
    }

    private func work() {
        // On Linux, this applies to the calling thread alone.
        if let niceness { _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, niceness) }
        while true {
            wakeUps.wait()
            let job: Job? = state.withLock { state in
                state.runningJobs += 1
                return state.jobs.popFirst()
            }
            guard let job else { return }
            job(true)
            state.withLock { $0.runningJobs -= 1 }
        }
    }
}
