import NIOCore
import Synchronization
import Tenants

/// The queue of a thread pool, which the limiters of all event loops share. The jobs themselves stay on their loops.
public final class SharedThreads: Sendable {
    let shares: Mutex<TimeShares<NIOLoopBound<FairLimiter>>>
    /// Past so many waiting jobs, the newest one of the largest backlog is refused. Each job also belongs to an open call.
    let capacity: Int

    init(count: Int, looksAhead: Bool = false, capacity: Int = .max) {
        shares = Mutex(TimeShares(threads: count, looksAhead: looksAhead))
        self.capacity = capacity
    }
}

/// The queues of the pools that read for calls.
public struct ReadQueues: Sendable {
    let bulk = SharedThreads(count: ReadPool.bulk.threads, looksAhead: true)
    let cacheMisses = SharedThreads(count: ReadPool.cacheMisses.threads, looksAhead: true)

    public init() {}
}
