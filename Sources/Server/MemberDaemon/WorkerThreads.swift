import Authentication
import ClientAPI
import LinuxHost
import NIOCore
import NIOPosix

/// Threads that work for event loops and the member: what they do would hold those up.
struct WorkerThreads: Sendable {
    let background = NIOThreadPool(numberOfThreads: 2)
    /// Read pages for long ranges.
    let reads = NIOThreadPool(numberOfThreads: ReadPool.bulk.threads)
    let cacheMisses: NIOThreadPool = NIOThreadPool(numberOfThreads: ReadPool.cacheMisses.threads)
    let passwords: PasswordWorkers

    init() {
        let cores = System.coreCount
        ThreadLimit.require(
            background.numberOfThreads + reads.numberOfThreads + cacheMisses.numberOfThreads + cores, for: "workers")
        passwords = PasswordWorkers(threads: cores)
        background.startReportingCrashes()
        reads.startReportingCrashes()
        cacheMisses.startReportingCrashes()
    }

    func stop() {
        try? background.syncShutdownGracefully()
        try? reads.syncShutdownGracefully()
        try? cacheMisses.syncShutdownGracefully()
        passwords.stop()
    }
}
