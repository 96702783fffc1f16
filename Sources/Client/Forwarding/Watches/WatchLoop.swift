import Balancing
import Host

/// The I/O of a ``WatchLoop``.
public protocol WatchLoopHost: AnyObject {
    /// Opens a watch stream with the credentials of `watch`, which it must not call before it returns.
    func openStream(for watch: SharedWatch, at id: EndpointID) -> (any SideStream)?
    /// For metrics.
    func count(sharedWatches: Int, coalescedWatchers: Int, fallbacks: Int)
    func countRebalance()
}

/// An upstream watch stream that can move to another member without its clients noticing.
protocol MovableWatch: AnyObject {
    /// Where it is, or is moving to.
    var endpoint: EndpointID? { get }
    var watcherCount: Int { get }
    var review: Review? { get set }
    /// It has to move even if its member is the right one.
    var needsAnotherConnection: Bool { get }
    var isReadyToMove: Bool { get }
    func move(to id: EndpointID)
}

/// When a stream's place is looked at.
struct Review {
    /// nil once that has been done.
    var time: Instant?
    /// A stream whose token has expired can never move.
    var retriesLeft = 5
}

/// The gRPC watch streams of one event loop: their coalescing, their periodic progress requests, and their ``StreamPlacement``.
public final class WatchLoop {
    public struct Settings: Sendable {
        /// A longer response is passed on in pieces.
        public var responseBytes = 16 << 20
        /// How often members are asked how far quiet watchers are. A watcher resumes from there.
        public var progressInterval = Instant.Span.seconds(60)
        public var coalesces = true
        /// Streams are spread over the members again within this time of a member's return; zero for never.
        public var rebalanceTime = Instant.Span.seconds(180)

        public init() {}
    }

    let balancer: any Balancer
    /// Unowned: it owns the loop.
    unowned let host: any WatchLoopHost
    let settings: Settings
    private(set) var coalescer: WatchCoalescer?
    private var streams: [Int: WatchStream] = [:]
    private var openedCount = 0
    private var placement: StreamPlacement
    private var progressTimer: (any LoopTimer)?
    private var reviewTimer: (any LoopTimer)?

    package init(_ balancer: any Balancer, _ host: any WatchLoopHost, _ settings: Settings, seed: UInt64, bug: BugSwitch? = nil) {
        self.balancer = balancer
        self.host = host
        self.settings = settings
        placement = StreamPlacement(period: settings.rebalanceTime, seed: seed)
        if settings.coalesces { coalescer = WatchCoalescer(self, bug: bug) }
        viewChanged()
    }

    /// In the order in which they were opened, so that nothing depends on the order of a dictionary.
    private var orderedStreams: [WatchStream] { streams.values.sorted { $0.number < $1.number } }
    private var movables: [any MovableWatch] { orderedStreams + (coalescer?.sharedWatches ?? []) }

    // MARK: Streams

    func opened(_ stream: WatchStream) {
        openedCount += 1
        stream.number = openedCount
        streams[openedCount] = stream
        if progressTimer == nil { scheduleProgress(round: 1) }
    }

    func closed(_ stream: WatchStream) { streams[stream.number] = nil }

    /// Shared watches are asked more often: one request serves all their watchers.
    private func scheduleProgress(round: Int) {
        let rounds = coalescer == nil ? 1 : 12
        progressTimer = balancer.after(Instant.Span(nanoseconds: settings.progressInterval.nanoseconds / Int64(rounds))) {
            [weak self] in
            guard let self else { return }
            progressTimer = nil
            for watch in coalescer?.sharedWatches ?? [] { watch.askProgress() }
            if round == rounds { for stream in orderedStreams { stream.intervalPassed() } }
            if !streams.isEmpty { scheduleProgress(round: round % rounds + 1) }
        }
    }

    // MARK: Rebalancing

    public func viewChanged() {
        coalescer?.update(balancer.view)
        if placement.update(targets: balancer.streamTargets) { for stream in movables { review(stream) } }
    }

    public func endpointLeft(_ id: EndpointID) { placement.endpointLeft(id) }

    func review(_ stream: any MovableWatch) {
        guard settings.rebalanceTime.nanoseconds > 0 else { return }
        stream.review = Review(time: placement.reviewTime(now: balancer.now))
        scheduleReviews()
    }

    /// The stream could not move.
    func retry(_ stream: any MovableWatch) {
        guard let retriesLeft = stream.review?.retriesLeft else { return stream.needsAnotherConnection ? review(stream) : () }
        guard retriesLeft > 0 else { return }
        stream.review?.retriesLeft = retriesLeft - 1
        stream.review?.time = balancer.now + share(ofPeriod: 12)
        scheduleReviews()
    }

    private func share(ofPeriod divisor: Int64) -> Instant.Span {
        Instant.Span(nanoseconds: settings.rebalanceTime.nanoseconds / divisor)
    }

    private func scheduleReviews() {
        guard reviewTimer == nil else { return }
        reviewTimer = balancer.after(min(.seconds(1), share(ofPeriod: 10))) { [weak self] in self?.reviewStreams() }
    }

    private func reviewStreams() {
        reviewTimer = nil
        let (all, now) = (movables, balancer.now)
        var watchers: [EndpointID: Int] = [:]
        for stream in all where stream.review?.time == nil {
            if let id = stream.endpoint { watchers[id, default: 0] += stream.watcherCount }
        }
        for stream in all {
            guard let due = stream.review?.time, due <= now else { continue }
            guard stream.watcherCount > 0, let current = stream.endpoint, stream.isReadyToMove else {
                if stream.watcherCount == 0 || now - due >= settings.rebalanceTime { stream.review?.time = nil }
                continue
            }
            stream.review?.time = nil
            let target = placement.target(among: watchers) ?? current
            watchers[target, default: 0] += stream.watcherCount
            guard target != current || stream.needsAnotherConnection else { continue }
            // The new member has to be probed at the normal interval from now on.
            balancer.wake()
            stream.move(to: target)
        }
        if all.contains(where: { $0.review?.time != nil }) { scheduleReviews() }
    }
}
