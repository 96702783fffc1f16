import Authentication
import ClientAPI
import LinuxHost
import NIOCore

/// Threads that work for event loops and the member: what they do would hold those up.
struct WorkerThreads: Sendable {
    let background: WorkerPool = .background
    /// Read pages for long ranges.
    let reads: WorkerPool = WorkerPool("bulk-reads", threadLimit: ReadPool.bulk.threads)
    let cacheMisses: WorkerPool = WorkerPool("cache-misses", threadLimit: ReadPool.cacheMisses.threads)
    let watchers: WorkerPool = WorkerPool("watch-reads", threadLimit: ReadPool.watchers.threads)
    let readQueues = ReadQueues()
    let passwords: PasswordWorkers = PasswordWorkers(threads: System.coreCount)

    subscript(pool: ReadPool) -> WorkerPool {
        switch pool {
        case .bulk: reads
        case .cacheMisses: cacheMisses
        case .watchers: watchers
        }
    }

    func stop() {
        background.stop()
        reads.stop()
        cacheMisses.stop()
        watchers.stop()
        passwords.stop()
    }
}
