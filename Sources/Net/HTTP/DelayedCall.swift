import NIOCore

/// A call on an event loop after a delay, unless it is cancelled first. Made and cancelled on that loop.
///
/// That holds on NIO's loops too, which tests use: they run a task that was cancelled in the turn in which it is due.
public final class DelayedCall {
    private var body: (() -> Void)?
    private var extra: (() -> Duration)?
    private var scheduled: Scheduled<Void>?

    public init(_ eventLoop: any EventLoop, _ delay: Duration, _ body: @escaping () -> Void) {
        self.body = body
        schedule(on: eventLoop, in: delay)
    }

    /// - Parameter extra: is called once, when `delay` has passed, and returns how much longer to wait.
    public init(
        _ eventLoop: any EventLoop, _ delay: Duration, extendedBy extra: @escaping () -> Duration, _ body: @escaping () -> Void
    ) {
        self.body = body
        self.extra = extra
        schedule(on: eventLoop, in: delay)
    }

    private func schedule(on eventLoop: any EventLoop, in delay: Duration) {
        scheduled = eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(delay)) { () -> Void in
            let further: Duration = self.extra?() ?? .zero
            self.extra = nil
            if further > .zero { return self.schedule(on: eventLoop, in: further) }
            let body = self.body
            self.body = nil
            body?()
        }
    }

    public func cancel() {
        body = nil
        extra = nil
        scheduled?.cancel()
    }
}
