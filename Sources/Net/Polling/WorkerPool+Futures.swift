import LinuxHost
import NIOCore

extension WorkerPool {
    /// Fails with `CancellationError` if the pool has stopped.
    public func run<Value: Sendable>(on eventLoop: any EventLoop, _ body: @escaping @Sendable () throws -> Value)
        -> EventLoopFuture<Value>
    {
        let promise: EventLoopPromise<Value> = eventLoop.makePromise()
        submit { isActive in promise.completeWith(isActive ? Result(catching: body) : .failure(CancellationError())) }
        return promise.futureResult
    }
}
