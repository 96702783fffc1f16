import Host
import Synchronization

/// Shares the disk and the CPU between clients and background work: compaction, defragmentation, hashing, snapshots and watchers that
/// catch up. Each job reports what a step has cost, from any thread, and learns how long to pause. An idle member pauses nothing.
public final class BackgroundBudget: Sendable {
    public enum Priority: Sendable {
        /// Nothing waits for it, so it stays below the rate at which the disk delays WAL syncs.
        case deferrable
        /// It may have a timeout, so it keeps at least half of its speed.
        case awaited
    }

    public struct Cost: Sendable {
        let diskOperations: Int
        let cpuTime: Instant.Span
        let duration: Instant.Span

        public init(diskOperations: Int = 0, cpuTime: Instant.Span, duration: Instant.Span) {
            self.diskOperations = diskOperations
            self.cpuTime = cpuTime
            self.duration = duration
        }
    }

    /// Each request reserves this much time, which is a few times its cost, so that it seldom finds a step in its way.
    private static let secondsPerRequest: Double = 200e-6
    private static let largestClientShare: Double = 0.75
    /// A shorter pause would cost more than it yields.
    private static let shortestPause: Instant.Span = Instant.Span(nanoseconds: 20_000)

    private struct State {
        var disk: DiskShare = DiskShare()
        /// Of the time, in the last window.
        var clientShare: Double = 0
        var windowStart: Instant = Instant(nanoseconds: 0)
    }

    private let state: Mutex<State> = Mutex(State())
    /// Since the start of the window.
    private let requests: Atomic<Int> = Atomic(0)

    public init() {}

    public func recordRequests(_ count: Int) { requests.wrappingAdd(count, ordering: .relaxed) }

    func recordSync(took: Instant.Span, now: Instant) { state.withLock { $0.disk.recordSync(took: took, now: now) } }

    func isDiskCongested(now: Instant) -> Bool { state.withLock { $0.disk.isCongested(now: now) } }

    /// The disk operations that one step of deferrable work should take; nil for any number.
    public func operationsPerStep(now: Instant) -> Int? { state.withLock { $0.disk.operationsPerStep(now: now) } }

    /// Returns the pause before the job's next step.
    public func charge(_ cost: Cost, _ priority: Priority, now: Instant) -> Instant.Span {
        let pause: Instant.Span = state.withLock { state in
            if now - state.windowStart >= .milliseconds(100) {
                let reserved: Double = Double(requests.exchange(0, ordering: .relaxed)) * Self.secondsPerRequest
                state.clientShare = min(reserved / (now - state.windowStart).seconds, Self.largestClientShare)
                state.windowStart = now
            }
            let forCPU: Instant.Span = Instant.Span(.seconds(cost.cpuTime.seconds * state.clientShare / (1 - state.clientShare)))
            switch priority {
            case .deferrable: return max(forCPU, state.disk.charge(cost.diskOperations, since: cost.duration, now: now))
            case .awaited:
                // Only the time that it has waited for the disk can have delayed a sync.
                let waited: Instant.Span = Instant.Span(nanoseconds: cost.duration.nanoseconds - cost.cpuTime.nanoseconds)
                return min(cost.duration, state.disk.isCongested(now: now) ? max(forCPU, waited) : forCPU)
            }
        }
        return pause < Self.shortestPause ? .seconds(0) : pause
    }
}
