import Daemon
import Host
import LinuxHost
import Member
import Synchronization

/// The lock around ``TurnQueue``, and the member thread's sleep while that has nothing to do.
final class MemberInbox: Sendable {
    private let state = Mutex(TurnQueue())
    private let isStalled = Atomic(false)
    private let signal = WakeSignal()
    let pulse = LoopPulse("member thread")

    // MARK: from any thread

    func add(_ change: (inout Inbox) -> Void) { changeAndWake { $0.add(change) } }

    /// The first failure counts.
    func fail(_ failure: MemberFailure) { changeAndWake { $0.fail(failure) } }
    func stop() { changeAndWake { $0.stop() } }
    func standStill(_ isStandingStill: Bool) {
        if state.withLock({ $0.isPaused }) != isStandingStill { changeAndWake { $0.isPaused = isStandingStill } }
    }
    func stallForTest() {
        isStalled.store(true, ordering: .relaxed)
        nudge()
    }
    /// Wakes the thread, which takes no turn if there is nothing to do.
    func nudge() { changeAndWake { _ in } }

    private func changeAndWake(_ change: (inout TurnQueue) -> Void) {
        let wasAsleep = state.withLock { queue in
            change(&queue)
            return queue.wakeUp()
        }
        if wasAsleep { signal.wake() }
    }

    /// For the calls that wake nobody.
    func withQueue<Value: Sendable>(_ body: (inout TurnQueue) -> Value) -> Value { state.withLock { body(&$0) } }

    // MARK: from the member thread

    /// What has arrived, after waiting while there is nothing. nil when it is time to stop, which is said once: what has arrived by then is
    /// for the turns that prepare the stop. `turns` shows others when the thread stands still.
    func take(until firstWake: Instant?, _ turns: WorkProgress) throws(MemberFailure) -> Inbox? {
        state.withLock { $0.turnEnded(nextWake: firstWake) }
        while true {
            pulse.beat()
            if isStalled.load(ordering: .relaxed) { TestHooks.stallForever() }
            let now = SystemClock.now()
            switch state.withLock({ $0.next(now: now) }) {
            case .fail(let failure): throw failure
            case .stop: return nil
            case .takeTurn(let inbox): return inbox
            case .pause: standStill(turns)
            case .sleep(let wake):
                // A question that came since the last beat found the thread awake, so nothing would wake it to answer.
                pulse.beat()
                signal.wait(wake.map { $0 - SystemClock.now() })
                state.withLock { _ = $0.wakeUp() }
            }
        }
    }

    /// Until the member may go on, or is to end.
    private func standStill(_ turns: WorkProgress) {
        turns.began(SystemClock.now())
        defer { turns.ended() }
        while state.withLock({ $0.mustPause }) {
            pulse.beat()
            // Nobody wakes who is not asleep, and asleep others would take turns in this thread's place.
            signal.wait(.milliseconds(100))
        }
    }
}
