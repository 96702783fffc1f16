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
    let passwords: PasswordWorkers = PasswordWorkers(threads: System.coreCount)

    func stop() {
        background.stop()
        reads.stop()
        cacheMisses.stop()
        passwords.stop()
    }
}
