import DequeModule

/// The append messages on their way to one follower, each known by the index of its last entry.
struct InflightWindow: Equatable, Sendable {
    /// Half of what the transport queues for a peer. What overflows that queue is dropped, and has to be sent again after a probe.
    static let byteLimit = 32 << 20

    private struct Append: Equatable, Sendable {
        let lastIndex: LogIndex
        let bytes: Int
    }

    private var appends = Deque<Append>()
    private(set) var bytes = 0
    let limit: Int

    init(limit: Int) { self.limit = limit }

    var count: Int { appends.count }
    var isFull: Bool { count == limit || bytes >= Self.byteLimit }

    /// Indexes ascend from call to call.
    mutating func add(_ lastIndex: LogIndex, bytes size: Int = 0) {
        precondition(!isFull, "append window overrun")
        appends.append(Append(lastIndex: lastIndex, bytes: size))
        bytes += size
    }

    /// Forgets all messages whose last entry is at most `index`.
    mutating func release(through index: LogIndex) {
        while let first = appends.first, first.lastIndex <= index { bytes -= appends.removeFirst().bytes }
    }

    mutating func removeAll() {
        appends.removeAll(keepingCapacity: true)
        bytes = 0
    }
}
