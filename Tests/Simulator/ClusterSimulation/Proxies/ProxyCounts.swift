import Host

/// What proxies did in a run.
public struct ProxyCounts: Equatable, Sendable {
    public var calls = 0
    public var retries = 0
    public var failures = 0
    public var probes = 0
    /// Endpoints left for a reason.
    public var left = 0
    /// Streams of watches that went on at another member.
    public var moves = 0
    /// Lies about watches found out.
    public var outOfStep = 0
    /// Times that a watcher joined a shared watch, and left one for a watch of its own.
    public var coalescedWatchers = 0
    public var fallbacks = 0
    /// Streams that moved to another member while theirs still served.
    public var handovers = 0
    public var writes = 0
    /// Locks that were acquired, and waiting calls that were repeated after their member was left.
    public var locks = 0
    public var repeatedLocks = 0
    public var renewals = 0
    public var watchEvents = 0
}

/// Holds a proxy to its retry budget: attempts made at once after a failed one, over any stretch from the beginning.
final class RetryLedger {
    private let share: Double
    private let perSecond: Double
    private let since: Instant
    private var requests = 0
    private var retries = 0

    init(share: Double, perSecond: Double, since: Instant) {
        self.share = share
        self.perSecond = perSecond
        self.since = since
    }

    func requestStarted() { requests += 1 }

    func retried(now: Instant) throws {
        retries += 1
        let saved = perSecond * 10 + share * 1_000
        let earned = share * Double(requests) + perSecond * (now - since).seconds
        guard Double(retries) <= saved + earned + 1 else {
            throw Violation("proxy-budget", "\(retries) retries after \(requests) requests in \((now - since).seconds) s")
        }
    }
}
