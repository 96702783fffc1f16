import Host
import Raft

/// Whether requests complete at this member. Requests that complete prove it at no cost. When in doubt, the member makes a linearizable
/// read of its own, the probe. It never writes.
public struct ProgressEvidence: Sendable {
    /// etcdctl gives up after this long.
    static let limit: Instant.Span = .seconds(5)
    /// A request that has waited this long raises a doubt.
    static let suspiciousWait: Instant.Span = .seconds(1)
    /// Covers an election with one split vote, and a short stall. Requests wait meanwhile, and then succeed.
    static let grace: Instant.Span = .seconds(2)
    /// Longer than a client waits for one write. Without further writes, nothing could show that they work again.
    private static let writeMemory: Instant.Span = .seconds(8)
    /// For this long after an election, another one excuses no writes. For as long after writes were stuck, one late write shows a relapse.
    private static let troubleMemory: Instant.Span = .seconds(30)
    /// No event loop has this number.
    static let probeAddress = ReplyAddress(loop: .max, request: .max)

    /// The writes that have arrived since the last one completed.
    private struct Writes {
        let first: Instant
        /// One write alone may have been lost with a connection, so it takes a later one to show a fault.
        var second: Instant?
        var last: Instant
    }

    /// No read has passed in time since then.
    private var doubtedSince: Instant?
    private var probeSentAt: Instant?
    private var leaderChangedAt: Instant?
    private var electedAt: Instant?
    private var writes: Writes?
    private var writesStuckAt: Instant?
    /// A leader's commit index, and since when entries have been waiting behind it.
    private var uncommitted: (commit: LogIndex, since: Instant)?

    /// Without any doubt.
    public init() {}

    /// A member that starts has proved nothing yet.
    init(startingAt now: Instant) { doubtedSince = now + Instant.Span(nanoseconds: -Self.limit.nanoseconds) }

    // MARK: events

    mutating func doubt(since time: Instant) { doubtedSince = min(doubtedSince ?? time, time) }

    mutating func leaderChanged(hasLeader: Bool, now: Instant) {
        doubt(since: now)
        leaderChangedAt = now
        uncommitted = nil
        guard hasLeader else { return }
        if !Self.isRecent(exchange(&electedAt, with: now), now) { writes = nil }
    }

    /// The member's own write after a start has completed.
    mutating func published() { doubtedSince = nil }

    /// Returns whether a probe has to be sent now.
    mutating func beginProbe(now: Instant) -> Bool {
        guard doubtedSince != nil, probeSentAt == nil else { return false }
        probeSentAt = now
        return true
    }

    /// Returns whether a report may have changed, or another probe is needed at once.
    mutating func probePassed(now: Instant) -> Bool {
        guard let sent = probeSentAt.take(), let since = doubtedSince else { return false }
        guard now - sent < Self.limit else { return true }
        // The trouble that kept reads from completing explains the writes too.
        if now - since >= Self.limit { writes = nil }
        doubtedSince = nil
        return now - since >= Self.suspiciousWait
    }

    mutating func probeFailed() { probeSentAt = nil }

    mutating func writeArrived(now: Instant) {
        guard var known = writes, now - known.last < Self.writeMemory else { return writes = Writes(first: now, last: now) }
        if known.second == nil, now - known.first >= Self.suspiciousWait { known.second = now }
        known.last = now
        writes = known
    }

    mutating func writeCompleted() { writes = nil }

    /// Once a second.
    mutating func reviewWrites(now: Instant) {
        if severalWritesAreLate(now) { writesStuckAt = now }
    }

    /// For each turn of a leader.
    mutating func observe(commit: LogIndex, lastIndex: LogIndex, now: Instant) {
        guard lastIndex > commit else { return uncommitted = nil }
        if uncommitted?.commit != commit { uncommitted = (commit, now) }
    }

    // MARK: conclusions

    var isProbing: Bool { probeSentAt != nil }

    /// The member has no leader, or has just found one that has yet to confirm a read.
    func lacksLeader(hasLeader: Bool, now: Instant) -> Bool {
        guard let doubtedSince else { return !hasLeader }
        guard hasLeader else { return now - doubtedSince >= Self.grace }
        return now - doubtedSince >= Self.grace && leaderChangedAt.map { now - $0 < Self.suspiciousWait } == true
    }

    func readsAreStuck(_ now: Instant) -> Bool { doubtedSince.map { now - $0 >= Self.limit } ?? false }
    func commitsAreStuck(_ now: Instant) -> Bool { uncommitted.map { now - $0.since >= Self.limit } ?? false }

    func writesAreStuck(_ now: Instant) -> Bool {
        guard let writes, now - writes.last < Self.writeMemory else { return false }
        return severalWritesAreLate(now) || Self.isRecent(writesStuckAt, now) && now - writes.first >= Self.suspiciousWait
    }

    private static func isRecent(_ time: Instant?, _ now: Instant) -> Bool { time.map { now - $0 < troubleMemory } ?? false }

    private func severalWritesAreLate(_ now: Instant) -> Bool {
        guard let writes, let second = writes.second, now - writes.last < Self.writeMemory else { return false }
        return now - writes.first >= Self.limit && now - second >= Self.grace
    }
}
