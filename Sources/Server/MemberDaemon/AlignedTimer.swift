import NIOCore

extension EventLoop {
    /// Runs the task now, and then at multiples of the period, so that periodic tasks share one wake-up. It ends with the event loop.
    /// - Parameter task: may return work that the next run has to wait for.
    func repeatAligned(every period: TimeAmount, _ task: @escaping @Sendable () -> EventLoopFuture<Void>?) {
        let step: UInt64 = UInt64(max(1, period.nanoseconds))
        @Sendable func scheduleNext() {
            scheduleTask(deadline: .uptimeNanoseconds((now.uptimeNanoseconds / step + 1) * step), run)
        }
        @Sendable func run() {
            guard let work = task() else { return scheduleNext() }
            work.whenComplete { _ in scheduleNext() }
        }
        execute(run)
    }
}
