import Host
import Raft
import Synchronization

/// Keeps heartbeats and their responses flowing while one step of a turn computes for long, as the deletion of a million keys does.
///
/// The member announces each step that may be long. Another thread polls once per heartbeat interval, and gets messages to send only while
/// the step makes progress: its thread uses the processor, and has not used more than the amount of data explains. So a thread that is
/// blocked, paused or caught in a loop falls silent, and the followers replace it. So does a leader that has lost an ``ApplyRace``.
public final class BusyHeartbeats: Sendable {
    struct Step {
        let messages: IdleMessages
        let report: FollowerReport
        /// The most processor time that the step can plausibly need.
        let allowance: Instant.Span
        /// Set while a leader applies entries.
        var race: ApplyRace?
    }

    private struct State {
        var step: Step?
        var isPolled: Bool = false
        /// The previous poll, if no step has ended since.
        var sample: (time: Instant, cpuTime: Instant)?
        /// The step's first poll.
        var first: (time: Instant, cpuTime: Instant)?
        var lastSent: Instant?
    }

    /// A thread that gets less than this share of the time counts as blocked.
    private static let leastCPUPercent: Int64 = 1
    /// For each key, lease and KiB of data. Deleting a key takes about a tenth of it.
    private static let nanosecondsPerItem: Int64 = 20_000

    public let interval: Instant.Span
    private let state: Mutex<State> = Mutex(State())

    public init(heartbeatInterval: Instant.Span) { interval = heartbeatInterval }

    // MARK: the member

    func allowance(forItems items: Int64) -> Instant.Span {
        Instant.Span(nanoseconds: interval.nanoseconds + min(items, 1 << 40) * Self.nanosecondsPerItem)
    }

    /// Returns whether the owner has to start polling.
    func begin(_ step: Step) -> Bool {
        state.withLock { state in
            state.step = step
            state.first = nil
            return !exchange(&state.isPolled, with: true)
        }
    }

    /// The member waits for its WAL. Returns the step, so that it can go on afterwards.
    func interrupt() -> Step? {
        state.withLock { state in
            state.sample = nil
            return state.step.take()
        }
    }

    /// The owner has carried out the turn's output, or the member has nothing to send.
    public func end() { _ = interrupt() }

    // MARK: any thread

    /// When a poll last returned messages.
    public var lastSent: Instant? { state.withLock { $0.lastSent } }

    /// To be called as messages arrive, because the member reads none during a step.
    public func received(_ messages: [Message], now: @autoclosure () -> Instant) {
        for message in messages {
            guard let applied = AppliedIndexQuery.appliedIndex(in: message) else { continue }
            state.withLock { if $0.first != nil { $0.step?.race?.record(message.from, applied: applied, now: now()) } }
        }
    }

    /// Returns the messages to send now, or nil if polling is to stop.
    ///
    /// - Parameter cpuTime: of the thread that runs the turn.
    public func poll(now: Instant, cpuTime: @autoclosure () -> Instant) -> [Message]? {
        state.withLock { state in
            guard let step = state.step else {
                state.isPolled = false
                return nil
            }
            let used: Instant = cpuTime()
            let first: (time: Instant, cpuTime: Instant) = state.first ?? (now, used)
            state.first = first
            guard let last = exchange(&state.sample, with: (now, used)), used - first.cpuTime <= step.allowance,
                step.race?.isLost(began: first.time, cpuTime: used - first.cpuTime, now: now) != true,
                (used - last.cpuTime).nanoseconds > (now - last.time).nanoseconds / 100 * Self.leastCPUPercent
            else { return [] }
            state.lastSent = now
            return step.report.attached(to: step.messages.messages)
        }
    }
}
