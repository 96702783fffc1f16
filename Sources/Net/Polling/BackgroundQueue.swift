import NIOCore

/// Orders expensive work that must not hold up an event loop's sockets. The work gets all of the loop's idle time, and a quarter of a busy
/// loop's time.
public struct BackgroundQueue<Work> {
    private var queue: CircularBuffer<Work> = []
    private var takesNewest: Bool = false
    private var nextTurn: NIODeadline = .distantPast

    public init() {}

    public var isEmpty: Bool { queue.isEmpty }

    public mutating func append(_ work: Work) { queue.append(work) }

    /// Alternates between the oldest and the newest. In a long queue, the clients of the oldest work are about to give up, so a strict order
    /// could waste all of it.
    public mutating func take(isIdle: Bool, now: NIODeadline) -> Work? {
        guard isIdle || now >= nextTurn else { return nil }
        return takesNewest ? queue.popLast() : queue.popFirst()
    }

    /// Not to be called for work that turned out to be unnecessary.
    public mutating func ran(from start: NIODeadline, to end: NIODeadline) {
        takesNewest.toggle()
        // The process may have been paused meanwhile.
        nextTurn = end + min((end - start) * 3, .milliseconds(100))
    }
}
