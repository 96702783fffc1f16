import NIOCore

/// How long its owner has for what it is doing: one limit at a time, set anew with every request.
///
/// A timer that is due before the new limit stays, and is set anew when it comes: to cancel a task of the event loop and to schedule another costs
/// far more than to note a time. Confined to the event loop.
final class TimeLimit<Owner: AnyObject> {
    private let eventLoop: any EventLoop
    private weak var owner: Owner?
    private var limit: (end: NIODeadline, expired: (Owner) -> Void)?
    /// The next look at the limit: at its end or before.
    private var timer: (due: NIODeadline, call: DelayedCall)?

    init(of owner: Owner, on eventLoop: any EventLoop) {
        self.owner = owner
        self.eventLoop = eventLoop
    }

    /// In place of the limit before.
    func set(_ delay: Duration, _ expired: @escaping (Owner) -> Void) {
        eventLoop.assertInEventLoop()
        let end = eventLoop.now + TimeAmount(delay)
        limit = (end, expired)
        if let timer, timer.due <= end { return }
        timer?.call.cancel()
        startTimer(delay, due: end)
    }

    func clear() { limit = nil }

    /// To be called before the owner goes.
    func end() {
        limit = nil
        timer?.call.cancel()
        timer = nil
    }

    private func startTimer(_ delay: Duration, due: NIODeadline) {
        timer = (due, DelayedCall(eventLoop, delay) { [weak self] in self?.timerFired() })
    }

    private func timerFired() {
        timer = nil
        guard let (end, expired) = limit else { return }
        let left = end - eventLoop.now
        guard left <= .zero else { return startTimer(.nanoseconds(left.nanoseconds), due: end) }
        limit = nil
        if let owner { expired(owner) }
    }
}
