import NIOCore
import Synchronization
import Telemetry

/// What one event loop counts. Only the loop writes, so no locked instruction is needed; a scrape adds the loops up.
public final class LoopCounts: Sendable {
    private let rangeCount = Atomic<Int>(0)
    private let transactionCount = Atomic<Int>(0)
    private let watcherCount = Atomic<Int>(0)
    private let slowWatcherCount = Atomic<Int>(0)
    private let watchStreamCount = Atomic<Int>(0)
    private let eventCount = Atomic<Int>(0)
    private let pendingCount = Atomic<Int>(0)
    private let times: Times

    /// All loops observe into the same ones.
    private struct Times {
        let ranges: Histogram
        let failedRanges: Histogram
        let deliveries: Histogram
        let deliveriesPerEvent: Histogram
        let control: Histogram
        let progress: Histogram
    }

    public init(_ metrics: MemberMetrics) {
        times = Times(
            ranges: metrics.server.rangeDuration.labelled("true"), failedRanges: metrics.server.rangeDuration.labelled("false"),
            deliveries: metrics.network.watchSendLoop, deliveriesPerEvent: metrics.network.watchSendLoopPerEvent,
            control: metrics.network.watchSendLoopControl, progress: metrics.network.watchSendLoopProgress)
    }

    public var ranges: Int { rangeCount.load(ordering: .relaxed) }
    /// Transactions that only read, of more than one range.
    public var transactions: Int { transactionCount.load(ordering: .relaxed) }
    public var watchers: Int { watcherCount.load(ordering: .relaxed) }
    public var slowWatchers: Int { slowWatcherCount.load(ordering: .relaxed) }
    public var watchStreams: Int { watchStreamCount.load(ordering: .relaxed) }
    /// Events sent since the start.
    public var events: Int { eventCount.load(ordering: .relaxed) }
    /// Revisions that watchers have not been told of yet.
    public var pending: Int { pendingCount.load(ordering: .relaxed) }

    func countRange() { rangeCount.store(ranges + 1, ordering: .relaxed) }

    func countTransaction(ofRanges number: Int) {
        rangeCount.store(ranges + number, ordering: .relaxed)
        if number > 1 { transactionCount.store(transactions + 1, ordering: .relaxed) }
    }

    func ranged(since began: NIODeadline, succeeded: Bool) {
        (succeeded ? times.ranges : times.failedRanges).observe(since: began)
    }

    /// Watchers were sent so many events.
    func delivered(_ events: Int, since began: NIODeadline) {
        guard events > 0 else { return }
        let seconds = Double((NIODeadline.now() - began).nanoseconds) * 1e-9
        times.deliveries.observe(seconds)
        times.deliveriesPerEvent.observe(seconds / Double(events))
    }

    func answeredWatchRequest(since began: NIODeadline) { times.control.observe(since: began) }
    func toldProgress(since began: NIODeadline) { times.progress.observe(since: began) }

    /// Adds the difference, because with `--listen-client-http-urls` a loop has two watch services.
    func note(_ now: WatchCounts, replacing before: WatchCounts) {
        pendingCount.store(pending + now.pending - before.pending, ordering: .relaxed)
        watcherCount.store(watchers + now.watchers - before.watchers, ordering: .relaxed)
        slowWatcherCount.store(slowWatchers + now.slowWatchers - before.slowWatchers, ordering: .relaxed)
        watchStreamCount.store(watchStreams + now.streams - before.streams, ordering: .relaxed)
        eventCount.store(events + now.events - before.events, ordering: .relaxed)
    }
}

/// The part of one watch service in ``LoopCounts``.
struct WatchCounts {
    var watchers: Int = 0
    var slowWatchers: Int = 0
    var streams: Int = 0
    var events: Int = 0
    var pending: Int = 0
}

/// Where the services of one loop count.
public struct ClientMetrics: Sendable {
    let counts: LoopCounts
    let hashDuration: Histogram
    let hashByRevisionDuration: Histogram
    let snapshotDuration: Histogram
    let defragmentationDuration: Histogram
    let defragmentationsInFlight: Gauge

    public init(_ metrics: MemberMetrics, _ counts: LoopCounts) {
        self.counts = counts
        hashDuration = metrics.mvcc.hashDuration
        hashByRevisionDuration = metrics.mvcc.hashByRevisionDuration
        snapshotDuration = metrics.disk.backendSnapshot
        defragmentationDuration = metrics.disk.backendDefragmentation
        defragmentationsInFlight = metrics.disk.defragmentationInFlight
    }
}

extension Histogram {
    /// Observes the time since `began`.
    func observe(since began: NIODeadline) { observe(Double((NIODeadline.now() - began).nanoseconds) * 1e-9) }
}
