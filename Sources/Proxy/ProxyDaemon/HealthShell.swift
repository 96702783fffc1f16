import Addresses
import Balancing
import EtcdClient
import GRPC
import HTTP
import Host
import LinuxHost
import NIOCore
import ProxyTransport
import Synchronization
import Telemetry

/// Runs the ``HealthMonitor`` on an event loop of its own: does what it wants, and tells it what happened.
final class HealthShell: HealthListener {
    /// What only the shell's own loop touches.
    private final class Confined {
        var monitor: HealthMonitor
        let prober: Prober
        var timer: DelayedCall?
        var timerAt: Instant?
        var isStopped = false
        /// Effects not performed yet: what one of them causes at once comes after those that were there before.
        var effects: [HealthEffect] = []
        var isPerforming = false
        /// Status requests that wait for probes, which takes no longer than their timeout.
        var readers: [(needsAll: Bool, promise: EventLoopPromise<HealthOverview>)] = []
        /// The endpoints that have metrics.
        var shown: Set<String> = []

        init(_ monitor: HealthMonitor, _ prober: Prober) {
            self.monitor = monitor
            self.prober = prober
        }
    }

    let eventLoop: any EventLoop
    private let confined: NIOLoopBound<Confined>
    private let balancers: [NIOLoopBound<LoopBalancer>]
    private let log: Log
    private let metrics: ProxyMetrics
    private let store: @Sendable (KnownCluster) -> Void
    private let settings: BalancingSettings
    /// Members that boot together with the proxy are not warned about until then.
    private let graceEnd = SystemClock.now() + HealthShell.startGrace
    private static let startGrace = Instant.Span.seconds(10)

    /// Call it on `eventLoop`.
    init(
        eventLoop: any EventLoop, monitor: HealthMonitor, settings: BalancingSettings, prober: Prober,
        balancers: [NIOLoopBound<LoopBalancer>], log: Log, metrics: ProxyMetrics,
        store: @escaping @Sendable (KnownCluster) -> Void
    ) {
        self.eventLoop = eventLoop
        self.settings = settings
        confined = NIOLoopBound(Confined(monitor, prober), eventLoop: eventLoop)
        self.balancers = balancers
        self.log = log
        self.metrics = metrics
        self.store = store
    }

    // MARK: From any thread

    /// Fulfilled when every balancer knows the endpoints: a client that was waiting for the listener needs one at once.
    func start() -> EventLoopFuture<Void> {
        eventLoop.flatSubmit { [self] in
            confined.value.prober.calls.whenConnectionIsLost { [weak self] target in self?.connectionLost(target) }
            apply { _, _ in }
            eventLoop.scheduleTask(in: .nanoseconds(Self.startGrace.nanoseconds)) { [weak self] in self?.warnAboutLateEndpoints()
            }
            return EventLoopFuture.andAllSucceed(balancers.map { $0.eventLoop.submit {} }, on: eventLoop)
        }
    }

    func requestFailed(_ id: EndpointID, _ outcome: Outcome, successesBefore: Int) {
        change { $0.requestFailed(id, successesBefore: successesBefore, now: $1) }
    }

    func suspected(_ id: EndpointID) { change { $0.suspect(id, now: $1) } }

    func seedsChanged(_ seeds: [Seed]) { change { $0.seedsChanged(seeds, now: $1) } }

    func credentialsChanged() { change { $0.credentialsChanged(now: $1) } }

    func sawTraffic() { change { $0.sawTraffic(now: $1) } }

    /// How all endpoints were at their last probes, and which cluster is served.
    func overview() -> EventLoopFuture<HealthOverview> { eventLoop.submit { [self] in currentOverview } }

    /// The same, after an idle proxy has probed its endpoints again.
    /// - Parameter needsAll: If false, one endpoint that serves is enough.
    func freshOverview(needsAll: Bool) -> EventLoopFuture<HealthOverview> {
        eventLoop.flatSubmit { [self] in
            guard !confined.value.isStopped else { return eventLoop.makeSucceededFuture(currentOverview) }
            let promise = eventLoop.makePromise(of: HealthOverview.self)
            confined.value.readers.append((needsAll, promise))
            apply { $0.refreshStatus(now: $1) }
            return promise.futureResult
        }
    }

    func stop() -> EventLoopFuture<Void> {
        eventLoop.submit { [self] in
            confined.value.isStopped = true
            confined.value.timer?.cancel()
            for reader in exchange(&confined.value.readers, with: []) { reader.promise.succeed(currentOverview) }
        }
    }

    private func change(_ body: @escaping @Sendable (inout HealthMonitor, Instant) -> Void) {
        if eventLoop.inEventLoop { return apply(body) }
        eventLoop.execute { self.apply(body) }
    }

    // MARK: On the shell's loop

    /// For calls of the proxy's own: a serving endpoint, if possible one that accepts its token.
    var ownCalls: (calls: OwnCalls, target: GRPCTarget)? {
        let serving = currentOverview.endpoints.filter { $0.standing == .serving }.shuffled()
        let chosen = serving.first { $0.report?.isAnonymous != true } ?? serving.first
        return chosen.map { (confined.value.prober.calls, GRPCTarget($0.address)) }
    }

    private var currentOverview: HealthOverview {
        let (monitor, now) = (confined.value.monitor, SystemClock.now())
        return HealthOverview(
            endpoints: monitor.status(now: now).filter { !$0.isFormerMember }, clusterID: monitor.pinnedCluster,
            lastRefresh: monitor.lastRefresh.map { now - $0 })
    }

    /// Not at once: the connection is in the middle of closing, and the probe needs a new one.
    private func connectionLost(_ target: GRPCTarget) {
        eventLoop.execute { [self] in
            apply { monitor, now in
                for status in monitor.status(now: now) where GRPCTarget(status.address) == target {
                    monitor.connectionLost(status.id, now: now)
                }
            }
        }
    }

    private func answerReaders(_ now: Instant) {
        let state = confined.value
        guard !state.readers.isEmpty else { return }
        let (isCurrent, isServing) = (state.monitor.hasCurrentStatus(now: now), state.monitor.isCertainlyServing(now: now))
        for reader in exchange(&state.readers, with: []) {
            if isCurrent || (isServing && !reader.needsAll) {
                reader.promise.succeed(currentOverview)
            } else {
                state.readers.append(reader)
            }
        }
    }

    private func showCurrentEndpoints() {
        let current = Set(currentOverview.endpoints.map(\.address.description))
        if exchange(&confined.value.shown, with: current) != current { metrics.show(endpoints: current) }
    }

    private func apply(_ body: (inout HealthMonitor, Instant) -> Void) {
        guard !confined.value.isStopped else { return }
        let now = SystemClock.now()
        body(&confined.value.monitor, now)
        confined.value.monitor.advance(now: now)
        confined.value.effects += confined.value.monitor.takeEffects()
        performEffects()
        answerReaders(now)
        schedule(now)
    }

    private func performEffects() {
        let state = confined.value
        guard !state.isPerforming else { return }
        state.isPerforming = true
        defer { state.isPerforming = false }
        while !state.effects.isEmpty {
            let effects = state.effects
            state.effects = []
            for effect in effects { perform(effect) }
        }
    }

    private func schedule(_ now: Instant) {
        let state = confined.value
        guard let next = state.monitor.nextWakeUp, next != state.timerAt || state.timer == nil else { return }
        state.timer?.cancel()
        state.timerAt = next
        state.timer = DelayedCall(eventLoop, .nanoseconds(max(0, (next - now).nanoseconds))) { [self] in
            confined.value.timer = nil
            apply { _, _ in }
        }
    }

    private func perform(_ effect: HealthEffect) {
        switch effect {
        case .probe(let id, let address, let timeout): probe(id, address, timeout)
        case .dialSpare(let address): confined.value.prober.calls.dialSpare(to: GRPCTarget(address))
        case .disconnect(let address): confined.value.prober.calls.disconnect(GRPCTarget(address))
        case .listMembers(let id, let address): listMembers(id, address)
        case .publish(let view):
            onEachLoop { $0.update(view) }
            for endpoint in view.endpoints {
                let counters = metrics.endpoint(endpoint.address.description)
                counters.serving.set(endpoint.standing == .serving)
                counters.standing.set(Int64(endpoint.standing.rawValue))
            }
            showCurrentEndpoints()
        case .leave(let id, let reason): onEachLoop { $0.leave(id, reason) }
        case .remove(let id): onEachLoop { $0.remove(id) }
        case .store(let known): store(known)
        case .note(let event): note(event)
        }
    }

    private func onEachLoop(_ body: @escaping @Sendable (LoopBalancer) -> Void) {
        for balancer in balancers { balancer.eventLoop.execute { body(balancer.value) } }
    }

    private func probe(_ id: EndpointID, _ address: EndpointAddress, _ timeout: Instant.Span) {
        let started = SystemClock.now()
        let timer = ProbeTimer(
            timeout: timeout.duration, connectingTimeout: confined.value.monitor.connectingProbeTimeout.duration
        ) {
            [self] in probeIsLate(id, address, $0)
        }
        confined.value.prober.probe(address, timer).assumeIsolated().whenComplete { [self] outcome in
            let result: ProbeResult
            switch outcome {
            case .success(let found): result = found
            case .failure(let error): result = .failed(.garbled, detail: "\(error)")
            }
            let counters = metrics.endpoint(address.description)
            if case .answered = result {
                if !timer.wasLate { counters.probesPassed.increment() }
                counters.probeLatency.observe((SystemClock.now() - started).seconds)
            } else if !timer.wasLate {
                counters.probesFailed.increment()
            }
            guard case .failed(let failure, _) = result, failure.isTimeout else {
                return apply { $0.probeFinished(id, result, isInUse: counters.inFlight.value > 0, now: $1) }
            }
            lastHeard(id).assumeIsolated().whenComplete { [self] heard in
                let latest = (try? heard.get()) ?? nil
                apply { $0.probeFinished(id, result, lastHeard: latest, now: $1) }
            }
        }
    }

    private func probeIsLate(_ id: EndpointID, _ address: EndpointAddress, _ timer: ProbeTimer) {
        guard !confined.value.isStopped else { return }
        metrics.endpoint(address.description).probesFailed.increment()
        lastHeard(id).assumeIsolated().whenSuccess { [self] heard in
            if timer.isRunning { apply { $0.probeIsLate(id, isConnected: !timer.isCutOff, lastHeard: heard, now: $1) } }
        }
    }

    /// When any event loop last got something from the endpoint.
    private func lastHeard(_ id: EndpointID) -> EventLoopFuture<Instant?> {
        let asked = balancers.map { balancer in balancer.eventLoop.submit { balancer.value.lastHeard(id) } }
        return EventLoopFuture.whenAllSucceed(asked, on: eventLoop).map { $0.compactMap { $0 }.max() }
    }

    private func listMembers(_ id: EndpointID, _ address: EndpointAddress) {
        confined.value.prober.members(address, timeout: .seconds(5)).assumeIsolated().whenComplete { [self] outcome in
            let listing = try? outcome.get()
            metrics.refreshes.labelled(listing == nil ? "failure" : "success").increment()
            apply { $0.membersListed(listing, by: id, now: $1) }
            showCurrentEndpoints()
        }
    }

    private func warnAboutLateEndpoints() {
        guard !confined.value.isStopped else { return }
        for status in confined.value.monitor.status(now: SystemClock.now()) where [.down, .noLeader].contains(status.standing) {
            log.warn(
                "endpoint is not serving",
                [
                    "endpoint": .string(status.address.description), "is": .string(status.standing.name),
                    "reason": .string(status.problem ?? ""),
                ])
        }
    }

    private func note(_ event: HealthEvent) {
        switch event {
        case .standingChanged(let address, let old, let new, let reason):
            let fields: KeyValuePairs<String, LogValue> = [
                "endpoint": .string(address.description), "was": .string(old.name), "is": .string(new.name),
                "reason": .string(reason),
            ]
            if new == .serving {
                return log.info(
                    "endpoint is serving",
                    ["endpoint": .string(address.description), "was": .string(old.name), "is": .string(new.name)])
            }
            let mayBeStarting = SystemClock.now() < graceEnd && old != .serving && [.down, .noLeader].contains(new)
            guard mayBeStarting || new == .learner else { return log.warn("endpoint is not serving", fields) }
            log.info("endpoint is not serving", fields)
        case .ejected(let address, let length):
            metrics.endpoint(address.description).ejections.increment()
            log.warn(
                "endpoint ejected after failed requests",
                ["endpoint": .string(address.description), "for": .duration(.nanoseconds(length.nanoseconds))])
        case .added(let address): log.info("endpoint added", ["endpoint": .string(address.description)])
        case .removed(let address):
            confined.value.prober.forget(address)
            log.info("endpoint removed", ["endpoint": .string(address.description)])
        case .clusterPinned(let id): log.info("pinned the cluster ID", ["cluster-id": .string(String(id, radix: 16))])
        case .clusterChanged(let old, let new):
            log.warn(
                "all endpoints belong to another cluster; switching to it",
                ["was": .string(String(old, radix: 16)), "is": .string(String(new, radix: 16))])
        case .refreshRefused(let reason): log.warn("rejected an endpoint list", ["reason": .string(reason)])
        }
    }
}
