import LinuxHost
import NIOCore
import Synchronization

extension WorkerThreads {
    private final class Trimmer: Sendable {
        let state = Mutex(HeapTrimmer())
    }

    /// From now on, memory that a burst took goes back to the system within seconds.
    func trimHeapPeriodically(on eventLoop: any EventLoop) {
        let trimmer = Trimmer()
        eventLoop.scheduleRepeatedTask(initialDelay: .seconds(5), delay: .seconds(5)) { _ in
            background.submit { _ in trimmer.state.withLock { $0.trimIfDue() } }
        }
    }
}
