import LinuxHost
import NIOCore
import Polling

/// Threads that hash passwords, which takes each of them some 50 ms. They yield to everything else in the process, so a flood of logins
/// costs those who log in, and nobody else.
public final class PasswordWorkers: Sendable {
    /// Three quarters of a core that the event loops and the member want go to them; less for logins would make them time out on a busy host.
    private static let niceness: Int32 = 5

    private let pool: WorkerPool

    public var threadCount: Int { pool.threadLimit }

    public init(threads: Int) {
        pool = WorkerPool("passwords", threadLimit: max(1, threads), niceness: Self.niceness)
    }

    /// The caller limits how much waits here.
    public func run<Value: Sendable>(
        on eventLoop: any EventLoop, _ body: @escaping @Sendable () -> Value
    ) -> EventLoopFuture<Value> {
        pool.run(on: eventLoop, body)
    }

    public func stop() { pool.stop(waits: false) }
}
