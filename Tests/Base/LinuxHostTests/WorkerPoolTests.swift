import Dispatch
import LinuxHost
import Synchronization
import Testing

@Suite struct WorkerPoolTests {
    private final class Outcomes: Sendable { let values = Mutex<[Bool]>([]) }

    @Test func jobsBeyondTheLimitWaitAndAStopCancelsThem() {
        let (pool, outcomes) = (WorkerPool("test", threadLimit: 3), Outcomes())
        let (started, released) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        let job: WorkerPool.Job = { isActive in
            outcomes.values.withLock { $0.append(isActive) }
            started.signal()
            if isActive { released.wait() } else { released.signal() }
        }
        for _ in 0..<6 { pool.submit(job) }
        for _ in 0..<3 { started.wait() }
        pool.stop()
        pool.submit(job)
        #expect(outcomes.values.withLock { $0 } == [true, true, true, false, false, false, false])
    }
}
