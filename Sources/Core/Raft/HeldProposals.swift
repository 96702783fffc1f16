import Host

/// Proposals that other members sent here while nobody could take them: leadership is being handed over, or the next leader is not known
/// yet. Nobody tells their senders, so a dropped one costs a client its whole patience; and its sender must not repeat it, for it may have
/// arrived. Each goes into the log, or on to the next leader, once. One with a ``ProposalFence`` is dropped when its term ends.
struct HeldProposals: Equatable, Sendable {
    /// What comes on top is dropped.
    static let largestCount = 20_000

    private struct Batch: Equatable, Sendable {
        let message: Message
        let end: Instant

        var entries: [Entry] { message.entries }
    }

    /// In order of arrival.
    private var batches: [Batch] = []
    private var count = 0
    private var bytes = 0

    var isEmpty: Bool { batches.isEmpty }

    /// False when there is no room.
    mutating func add(_ message: Message, until end: Instant, maximumBytes: Int) -> Bool {
        let entries: [Entry] = message.entries
        let size = entries.reduce(0) { $0 + $1.size }
        guard count + entries.count <= HeldProposals.largestCount, bytes + size <= maximumBytes else { return false }
        batches.append(Batch(message: message, end: end))
        count += entries.count
        bytes += size
        return true
    }

    /// Drops what nobody waits for any more. Returns the number of entries.
    mutating func expire(_ now: Instant) -> Int {
        // A clock may step back between two arrivals, so the ends need not ascend.
        guard batches.contains(where: { $0.end <= now }) else { return 0 }
        let kept = batches.filter { $0.end > now }
        let before = count
        batches = kept
        count = kept.reduce(0) { $0 + $1.entries.count }
        bytes = kept.reduce(0) { $0 + $1.entries.reduce(0) { $0 + $1.size } }
        return before - count
    }

    mutating func takeAll() -> [Message] {
        let messages = batches.map(\.message)
        self = HeldProposals()
        return messages
    }
}
