import Activity
import Bytes
import EtcdAPI
import GRPC
import HTTP
import Host
import MVCC
import Member
import NIOCore
import Polling
import StateMachine
import Tenants
import Watch

/// `etcdserverpb.Watch`: the gRPC side of one event loop's ``WatchHub``.
public final class WatchService {
    let member: LoopMember
    let hub: WatchHub
    let eventLoop: any EventLoop
    private let counts: LoopCounts
    /// Open ones by the order in which they came.
    private var handlers: [UInt64: WatchHandler] = [:]
    /// What each `Observe` call does when its user may have lost a permission. They share the numbers of the handlers.
    private var observers: [UInt64: () -> Void] = [:]
    private var nextHandler: UInt64 = 0
    var permissions = WatchPermissions()
    private var isScheduled = false
    /// When the next slice may be delivered, in nanoseconds of the event loop's clock.
    private var restsUntil = NIODeadline.uptimeNanoseconds(0)
    /// The same for those behind.
    private var isReadingScheduled = false
    private var readsHistoryFrom = NIODeadline.uptimeNanoseconds(0)
    private let quotas = WatchQuotas()
    private var isTickScheduled = false
    private var isReadingAhead: Bool = false
    private var runningFetches: Int = 0
    private var counted: WatchCounts = WatchCounts()
    private var afterSlice: [() -> Void] = []
    /// Told when the first stream opens and the last closes: without one, nobody needs to hear of published states.
    public var onWatchingChanged: (Bool) -> Void = { _ in }
    public var onRefusal: (GRPCStream, WatchCreateRequest, GRPCStatus) -> Void = { _, _, _ in }

    public init(member: LoopMember, eventLoop: any EventLoop, counts: LoopCounts, settings: WatchHub.Settings) {
        self.counts = counts
        self.member = member
        self.eventLoop = eventLoop
        let published = member.published
        hub = WatchHub(view: published.view, header: published.status.header, settings: settings)
        hub.rest()
    }

    /// For metrics; after whatever may have changed it.
    private func count() {
        let now: WatchCounts = WatchCounts(
            watchers: hub.watcherCount, slowWatchers: hub.slowWatcherCount, streams: hub.streamCount, events: hub.eventsSent,
            pending: hub.pendingRevisions)
        counts.note(now, replacing: counted)
        counted = now
    }

    func handler(_ stream: GRPCStream) -> any GRPCStreamHandler { WatchHandler(self, stream) }

    /// The clients' watchers, by connection.
    public var watchers: [ObjectIdentifier: WatcherSummary] {
        handlers.values.reduce(into: [:]) { summaries, handler in
            guard let connection = handler.call.connection, let ranges = handler.stream?.ranges else { return }
            summaries[ObjectIdentifier(connection), default: WatcherSummary()].add(ranges)
        }
    }

    /// The clients' streams, with the number of their watchers.
    public var streams: [(call: GRPCStream, watchers: Int)] { handlers.values.map { ($0.call, $0.stream?.watcherCount ?? 0) } }

    /// Each user of a connection has its own, as has each client of a proxy. nil once the call is closed.
    func quota(of call: GRPCStream) -> WatchQuota? {
        let tenant: String? = member.tenant(of: call)?.name
        return call.account(of: tenant == call.connection?.tenant ? nil : tenant, tenant: tenant).map(quotas.quota)
    }

    /// A stream of watchers; the first has the loop hear of published states.
    func open(_ output: any WatchOutput, quota: WatchQuota? = nil) -> WatchStream {
        if hub.isEmpty {
            onWatchingChanged(true)
            // States published while nobody watched were not told.
            takeNewestState()
        }
        return hub.open(output, quota: quota)
    }

    func close(_ stream: WatchStream) {
        hub.close(stream)
        count()
        if hub.hasNews { scheduleNews() }
        guard hub.isEmpty else { return }
        permissions.reset()
        onWatchingChanged(false)
    }

    /// A number for ``closed(_:_:)``.
    func opened(_ handler: WatchHandler) -> UInt64 {
        nextHandler += 1
        handlers[nextHandler] = handler
        return nextHandler
    }

    func closed(_ stream: WatchStream, _ number: UInt64) {
        handlers[number] = nil
        handlers.shrinkIfSparse()
        close(stream)
    }

    /// Calls `check` whenever the user may read less than before. Returns a number for ``removeObserver(_:of:)``.
    func addObserver(of user: ByteText, check: @escaping () -> Void) -> UInt64 {
        nextHandler += 1
        observers[nextHandler] = check
        permissions.add(nextHandler, of: user)
        return nextHandler
    }

    func removeObserver(_ number: UInt64, of user: ByteText) {
        observers[number] = nil
        observers.shrinkIfSparse()
        permissions.remove(number, of: user)
    }

    /// A newer state was published.
    public func advance() {
        // Without streams the hub holds no view: no later one would take its place.
        if !hub.isEmpty {
            takeNewestState()
            goOn()
        }
        finishSlice()
    }

    /// Another loop may have acknowledged a write before this one is told of it. A watch "from now" has to begin after that write.
    func takeNewestState() {
        let published = member.port.published
        hub.advance(to: published.view, term: published.status.term)
        checkWatchers(against: published.status.authentication)
    }

    /// Ends the watchers that their users may no longer read.
    func checkWatchers(against table: AuthenticationTable) {
        let numbers: [UInt64] =
            switch permissions.adopt(table) {
            case .all: handlers.keys.sorted() + observers.keys.sorted()
            case .streams(let numbers): numbers
            }
        for number in numbers {
            handlers[number]?.check(table)
            // An observer that ends may close a stream of the hub.
            if let check = observers[number] { whenSliceIsOver(check) }
        }
    }

    /// For watches of the member itself, told of something: runs `body` once the hub may be called again. Where it was a newer state, that is
    /// before anything is sent, so that what clients hear of it leaves together with the answers that came with that state.
    func whenSliceIsOver(_ body: @escaping () -> Void) {
        afterSlice.append(body)
        if afterSlice.count == 1 { eventLoop.assumeIsolated().execute { self.finishSlice() } }
    }

    private func finishSlice() {
        let told = afterSlice
        afterSlice = []
        for body in told { body() }
    }

    /// What this member stores is known to be wrong: watchers that are there go on without news, since nothing is written any more.
    var isKnownCorrupt: Bool { member.port.published.isKnownCorrupt }

    public func progressTick() {
        let began = NIODeadline.now()
        hub.progressTick()
        counts.toldProgress(since: began)
    }

    func handle(_ request: WatchRequest, on stream: WatchStream, refusal: EtcdError?, exceededLimit: String? = nil) {
        let began = NIODeadline.now()
        hub.handle(request, on: stream, refusal: refusal, exceededLimit: exceededLimit)
        counts.answeredWatchRequest(since: began)
    }

    /// Delivers what is due.
    func goOn() {
        do {
            try tellNews()
            try readHistory()
        } catch {
            return member.port.fail("\(error)")
        }
        if hub.hasNews { scheduleNews() }
        startFetches()
        scheduleTick()
    }

    /// Half of the pool's threads remain for the other event loops.
    private func startFetches() {
        while runningFetches < ReadPool.watchers.threads / 2, let fetch = hub.takeFetch() {
            runningFetches += 1
            member.port.read(.watchers, on: eventLoop) { [pages = fetch.pages, port = member.port] in
                try pages.readsHistory ? port.yielding { try pages.run() } : pages.run()
            }.assumeIsolated().whenComplete { [self] result in
                runningFetches -= 1
                if case .failure(let error) = result { return member.port.fail("\(error)") }
                hub.finish(fetch)
                scheduleNews()
            }
        }
    }

    /// Not at once: the connection is in its write loop, which a fast reader of a long response would never let it leave.
    func resume(_ stream: WatchStream) {
        hub.resume(stream)
        scheduleNews()
    }

    private func scheduleTick() {
        guard !isTickScheduled, hub.needsTick else { return }
        isTickScheduled = true
        eventLoop.assumeIsolated().scheduleTask(in: .seconds(1)) { [self] in
            isTickScheduled = false
            hub.tick()
            releaseOldPages(member.port.published.status.oldPageDemand)
            scheduleTick()
        }
    }

    /// Watchers get one tick to move their compacted history into memory before they lose it.
    private func releaseOldPages(_ demand: OldPageDemand) {
        guard demand >= .wanted || hub.mayLoseCompactedHistory || isReadingAhead else { return }
        let hadTick: Bool = exchange(&isReadingAhead, with: false)
        if demand == .urgent, hadTick { hub.releaseCompactedHistory() }
        for handler in handlers.values {
            guard let stream = handler.stream else { continue }
            let isDue: Bool = demand >= .wanted || handler.output.readsAhead || hub.mayLoseCompactedHistory(stream)
            handler.output.readsAhead = isDue && hub.readsCompactedHistory(stream)
            guard handler.output.readsAhead else { continue }
            isReadingAhead = true
            resume(stream)
        }
        if demand == .urgent, !isReadingAhead { hub.releaseCompactedHistory() }
    }

    /// A slice for watchers that hear of changes as they happen; then the loop's other work has its turn before the next.
    private func tellNews() throws {
        guard !isScheduled else { return }
        let now = NIODeadline.now()
        guard now >= restsUntil else { return scheduleNews() }
        let events = hub.eventsSent
        try hub.stepSynced()
        counts.delivered(hub.eventsSent - events, since: now)
        count()
        restsUntil = now + rest()
    }

    private func scheduleNews() {
        guard !isScheduled else { return }
        isScheduled = true
        schedule(at: restsUntil) { [self] in
            isScheduled = false
            goOn()
        }
    }

    /// A slice for many watchers costs the kernel a write for each of their connections. Under a stream of changes the next one
    /// waits about as long as this one took, so that it carries more changes to a write; a lone change is delivered at once.
    private func rest() -> TimeAmount { min(.microseconds(Int64(hub.watchersReached) * 4), .milliseconds(1)) }

    /// A slice for watchers that are behind, within the background budget.
    private func readHistory() throws {
        guard !isReadingScheduled, hub.hasReadyBehind else { return }
        let began = NIODeadline.now()
        if began >= readsHistoryFrom {
            let events = hub.eventsSent
            try hub.stepBehind()
            counts.delivered(hub.eventsSent - events, since: began)
            count()
            let ended = NIODeadline.now()
            let took: Instant.Span = Instant.Span(nanoseconds: (ended - began).nanoseconds)
            let pause: Instant.Span = member.port.backgroundBudget.charge(
                BackgroundBudget.Cost(cpuTime: took, duration: took), .awaited, now: Instant(nanoseconds: ended.uptimeNanoseconds)
            )
            readsHistoryFrom = hub.isOutpaced ? ended : ended + .nanoseconds(pause.nanoseconds)
        }
        guard hub.hasReadyBehind else { return }
        isReadingScheduled = true
        schedule(at: readsHistoryFrom) { [self] in
            isReadingScheduled = false
            goOn()
        }
    }

    private func schedule(at deadline: NIODeadline, _ body: @escaping () -> Void) {
        if deadline <= .now() {
            eventLoop.afterSockets(body)
        } else {
            eventLoop.assumeIsolated().scheduleTask(deadline: deadline) { [eventLoop] in eventLoop.afterSockets(body) }
        }
    }
}
