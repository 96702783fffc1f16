import Budget
import Bytes
import DequeModule
import EtcdAPI
import MVCC

/// The watchers of one event loop.
///
/// Watchers that need the same revision next form a ``Cohort``, which is served a ``Slice`` of history at a time. The synced
/// cohort follows the store; the others catch up with it, or wait for it, and merge where they meet. A watcher whose response
/// cannot be sent at once is parked on its stream with a position in history. History itself is the queue, so memory stays
/// bounded, and the member's writes never wait for a watcher.
public final class WatchHub {
    public struct Settings: Sendable {
        /// Changes scanned in one slice; a slice ends with a whole transaction.
        public var sliceChanges = 128
        /// Bytes of events in one slice, and in one chunk of a long response.
        public var sliceBytes = 128 << 10
        /// Events times the groups that watch them, after which a slice leaves groups with many events to scans of their own.
        public var sliceMatches = 1 << 24
        /// Responses larger than this are split for watchers that asked for fragments.
        public var fragmentBytes = 1_572_864 + 512 * 1024
        /// After this much work the event loop gets a turn. One unit is a change scanned, a group matched, or 256 bytes copied.
        public var turnWork = 4096
        /// A long response is written in pieces of this size, until the output is not writable.
        public var pieceBytes = 16 << 10
        /// Encoded chunks of long responses that are kept for other watchers.
        public var cacheBytes = 8 << 20
        public init() {}

        /// A response up to this length is written whole.
        var shortBytes: Int { 2 * sliceBytes }
    }

    private static let largestDebt: Int64 = 10_000
    /// The work of serving one watcher, without its bytes.
    static let workPerWatcher = 4
    /// So many watchers of a stream are removed as soon as it ends.
    static let fewWatchers: Int = 64
    static func work(ofBytes count: Int) -> Int { count / 256 }

    let settings: Settings
    var header: ResponseHeader
    private(set) var streams: [Int: WatchStream] = [:]
    /// By number. See ``WatchContinuation``.
    var streamsExpectingContinuations: Set<Int> = []
    var ended = EndedWatchers()
    private var openedCount = 0
    let synced: Cohort
    /// All other cohorts, but for the one that `behindSlice` serves.
    var cohorts = BalancedTree<Cohort>()
    let syncedSlice: Slice
    let behindSlice: Slice
    /// How many slices went to cohorts that are behind, and the position of the last one that was chosen in rotation.
    var behindTurns = 0
    var rotation: Int64 = 0
    var lagging = LaggingTenants()
    /// Whether `lagging` has chosen the latest cohort, and how many turns the last slice that it chose has taken.
    var isTenantSlice: Bool = false
    var tenantSliceTurns: Int = 0
    /// Revisions that cohorts have to scan, in order to catch up at twice the rate of the writes.
    var catchUpDebt: Int64 = 0
    var spanCount = 0
    /// Streams whose parked watchers can be served.
    var sendQueue = FairQueue<Int, WatchStream>()
    /// Streams whose progress request can be answered, or whose notifications can go on, once the synced cohort is up to date.
    var progressQueue = Deque<WatchStream>()
    /// Readers whose fetch has not been taken yet.
    var fetchQueue = FairQueue<Int?, (EventReader, WatchStream?)>()
    /// From ``leaveBehind(_:next:)`` until all watchers have caught up.
    var hasWatchersLeftBehind: Bool = false
    var parkedCount = 0
    /// Of the parked watchers' next revisions; it may wrap.
    var parkedRevisionSum: Int64 = 0
    let cache: ChunkCache
    var retained = RetainedViews()
    private(set) var ticks: Int = 0
    /// The latest ``WatchStream/activeAt``.
    var lastActivity: Int = 0
    /// nil while nobody watches: an old view would keep its pages from being reused.
    private var heldView: ReadView?
    /// Set while there is a view.
    private var compactions: CompactionSubscription?
    public private(set) var newestRevision: Int64
    private var history: UInt64
    var response = ByteWriter(capacity: 4096)
    /// Including those of ended streams that have not been removed yet.
    public internal(set) var watcherCount = 0
    public internal(set) var eventsSent = 0
    /// How many watchers had events in the synced slice that the last ``stepSynced()`` completed.
    public internal(set) var watchersReached = 0
    var watchersInSlice = 0

    /// `header` names the answering member; its revision is filled in per response.
    public init(view: ReadView, header: ResponseHeader, settings: Settings = Settings()) {
        heldView = view
        compactions = CompactionSubscription(view)
        newestRevision = view.currentRevision
        history = view.history
        self.header = header
        self.settings = settings
        synced = Cohort(next: view.currentRevision + 1)
        (syncedSlice, behindSlice) = (Slice(settings, waitsForPrevious: false), Slice(settings, waitsForPrevious: true))
        cache = ChunkCache(byteLimit: settings.cacheBytes)
    }

    var view: ReadView {
        guard let heldView else { preconditionFailure("a hub with streams has a view") }
        return heldView
    }

    public var slowWatcherCount: Int { watcherCount - synced.count }
    public var streamCount: Int { streams.count }
    public var isEmpty: Bool { streams.isEmpty }
    /// In the order in which they were opened.
    var orderedStreams: [WatchStream] { streams.values.sorted { $0.number < $1.number } }

    // MARK: Streams

    /// `quota` is charged for the stream's watchers.
    public func open(_ output: any WatchOutput, quota: WatchQuota? = nil) -> WatchStream {
        openedCount += 1
        let stream = WatchStream(number: openedCount, output: output, quota: quota)
        streams[stream.number] = stream
        return stream
    }

    public func close(_ stream: WatchStream) {
        end(stream)
        streams[stream.number] = nil
        streams.shrinkIfSparse()
        streamsExpectingContinuations.remove(stream.number)
        if streams.isEmpty { rest() } else { releaseUnused() }
    }

    /// The stream's output has become writable; follow with a step.
    public func resume(_ stream: WatchStream) {
        if !stream.isInSendQueue, stream.canProceed {
            stream.isInSendQueue = true
            sendQueue.add(stream, flow: stream.tenant, cost: 1 + stream.lastWork)
        }
        if !stream.isInProgressQueue, stream.canReportProgress || stream.canNotify {
            stream.isInProgressQueue = true
            progressQueue.append(stream)
        }
    }

    // MARK: History

    /// Lets go of the view while nobody watches. Follow with ``advance(to:term:)`` before the next stream is opened.
    public func rest() {
        precondition(streams.isEmpty, "somebody watches")
        (heldView, compactions) = (nil, nil)
        (sendQueue, progressQueue, lagging) = (FairQueue(), Deque(), LaggingTenants())
        forgetHistory()
        // Only ended watchers can be left, and dropping their indexes whole is the fastest way to remove them.
        synced.index = WatcherIndex()
        cohorts = BalancedTree()
        ended = EndedWatchers()
        watcherCount = 0
        parkedCount = 0
        parkedRevisionSum = 0
    }

    /// Makes newer history visible; follow with a step.
    public func advance(to view: ReadView, term: UInt64) {
        // Views may arrive twice, and out of order when one was fetched and another is on its way.
        guard heldView == nil || view.history > history || view.history == history && view.currentRevision >= newestRevision
        else { return }
        retainViews(before: view)
        let written: Int64 = min(max(0, view.currentRevision - newestRevision), Self.largestDebt)
        catchUpDebt = slowWatcherCount > 0 ? min(catchUpDebt + 2 * written, Self.largestDebt) : 0
        heldView = view
        newestRevision = view.currentRevision
        header.raftTerm = term
        if view.history != history { beginAnew() }
        // Nobody needs what happened while nobody watched.
        if synced.count == 0, !syncedSlice.isActive { synced.next = newestRevision + 1 }
    }

    /// Keeps what the compactions in `view` have hidden, if watchers are still to be sent it.
    private func retainViews(before view: ReadView) {
        if let heldView, view.compactRevision > heldView.compactRevision {
            var views = compactions?.take(before: view) ?? []
            // The first compaction may have come before the subscription, or from another store.
            if views.first?.compactRevision != heldView.compactRevision { views.insert(heldView, at: 0) }
            retain(views, compactRevision: view.compactRevision)
        }
        if compactions?.generation != view.generation { compactions = CompactionSubscription(view) }
    }

    /// What watchers were sent may have been wrong. All end as if history had been compacted, which makes clients read everything again.
    private func beginAnew() {
        history = view.history
        for stream in orderedStreams {
            if stream.transfer != nil { abort(stream, reason: "etcdserver: the member's data was replaced") }
            for watcher in stream.orderedWatchers {
                let next = watcher.cohort.flatMap { $0 === synced ? nil : $0.next } ?? watcher.next
                cancelAsCompacted(watcher, at: max(next, newestRevision + 1))
            }
        }
        removeEnded(atMost: .max)
        forgetHistory()
    }

    private func forgetHistory() {
        syncedSlice.end()
        behindSlice.end()
        watchersInSlice = 0
        cache.removeAll()
        retained.removeAll()
    }

    private var isDelivering: Bool {
        parkedCount > 0 || !isUpToDate || behindSlice.isActive || hasReadyBehind
    }

    /// The synced cohort has been served everything.
    var isUpToDate: Bool { synced.next > newestRevision && !syncedSlice.isActive }

    private func releaseUnused() {
        guard !isDelivering else { return }
        hasWatchersLeftBehind = false
        cache.removeAll()
        retained.remove(before: .max)
    }

    /// The hub holds memory or old views that only ``tick()`` may release, or is timing a stream that is not read.
    public var needsTick: Bool {
        cache.byteCount > 0 || !retained.isEmpty || parkedCount > 0 && ticks - lastActivity <= RetainedViews.idleTicks
    }

    /// To be called once a second while ``needsTick``.
    public func tick() {
        cache.tick()
        retained.tick()
        ticks += 1
        if let heldView, !retained.isEmpty { releaseViews(compactRevision: heldView.compactRevision) }
    }

    // MARK: Steps

    /// One turn of everything; true when there is more to do now. It polls every output, in place of ``resume(_:)``,
    /// and waits for the disk.
    public func step() throws(StoreError) -> Bool {
        for stream in orderedStreams { resume(stream) }
        try stepSynced()
        try stepBehind()
        while let fetch = takeFetch() {
            try fetch.pages.run()
            finish(fetch)
        }
        return hasNews || hasReadyBehind
    }

    /// ``stepSynced()`` has work to do.
    public var hasNews: Bool {
        !isEmpty && (!isUpToDate && !syncedSlice.reader.isWaiting || !sendQueue.isEmpty || !ended.isEmpty)
    }

    /// Revisions that have not been sent yet: to the synced cohort, to each parked watcher, and to the cohort furthest behind.
    public var pendingRevisions: Int {
        guard !isEmpty else { return 0 }
        let parked = Int64(parkedCount) &* (newestRevision + 1) &- parkedRevisionSum
        let behind = cohorts.first.map { max(0, synced.next - $0.next) } ?? 0
        return Int(newestRevision + 1 - synced.next &+ parked &+ behind)
    }

    /// One turn for the synced cohort, and one for parked watchers.
    public func stepSynced() throws(StoreError) {
        watchersReached = 0
        guard !isEmpty else { return }
        removeEnded(atMost: 1 + settings.turnWork / Self.workPerWatcher)
        try deliverToSynced()
        try serveParked()
        answerProgressRequests()
        releaseUnused()
    }

    /// ``stepBehind()`` has work to do.
    public var hasReadyBehind: Bool {
        behindSlice.isActive ? !behindSlice.reader.isWaiting : cohorts.last(before: synced.next) != nil
    }

    /// If ``stepBehind()`` paused now, the writes could outrun the watchers.
    public var isOutpaced: Bool { catchUpDebt > 0 }

    /// One turn for the cohorts that are behind. It may wait while the loop has more urgent work.
    public func stepBehind() throws(StoreError) {
        try deliverToBehind()
        answerProgressRequests()
        releaseUnused()
    }
}
