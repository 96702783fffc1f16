import Addresses
import Balancing
import EtcdAPI
import EtcdClient
import GRPC
import HTTP
import Host
import LinuxHost
import NIOCore
import ProxyTransport
import Synchronization
import Telemetry

/// Runs the ``HealthMonitor`` on one event loop: performs its effects, and passes events to it.
final class HealthShell: HealthListener {
    /// What only the shell's own loop touches.
    private final class Confined {
        var monitor: HealthMonitor
        let prober: Prober
        var heartbeats: [EndpointID: HeartbeatStream] = [:]
        /// The connections of the last answered probes.
        var probed: [EndpointID: HTTP2ClientConnection] = [:]
        var timer: DelayedCall?
        var timerAt: Instant?
        var isStopped = false
        /// Effects not performed yet: what one of them causes at once comes after those that were there before.
        var effects: [HealthEffect] = []
        var isPerforming = false
        /// Later effects wait, so that a replaced cluster is on disk before its successor gets requests.
        var isStoring: Bool = false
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
    private let log: HealthLog
    private let metrics: ProxyMetrics
    private let store: @Sendable (KnownCluster) -> EventLoopFuture<Void>
    private let condition: ProxyCondition
    /// nil if the endpoints come from a file or from discovery, which follow the members by themselves.
    private let advice: MemberListAdvice?
    private let onHeartbeat: @Sendable (MemberHeartbeat) -> Void

    /// Call it on `eventLoop`.
    init(
        eventLoop: any EventLoop, monitor: HealthMonitor, condition: ProxyCondition, prober: Prober,
        balancers: [NIOLoopBound<LoopBalancer>], log: Log, metrics: ProxyMetrics, advice: MemberListAdvice?,
        onHeartbeat: @escaping @Sendable (MemberHeartbeat) -> Void,
        store: @escaping @Sendable (KnownCluster) -> EventLoopFuture<Void>
    ) {
        self.onHeartbeat = onHeartbeat
        self.eventLoop = eventLoop
        self.condition = condition
        self.advice = advice
        confined = NIOLoopBound(Confined(monitor, prober), eventLoop: eventLoop)
        self.balancers = balancers
        self.log = HealthLog(log: log, metrics: metrics)
        self.metrics = metrics
        self.store = store
    }

    // MARK: From any thread

    /// Fulfilled when every balancer knows the endpoints: a client that was waiting for the listener needs one at once.
    func start() -> EventLoopFuture<Void> {
        eventLoop.flatSubmit { [self] in
            confined.value.prober.calls.whenConnectionIsLost { [weak self] target in self?.connectionLost(target) }
            apply { _, _ in }
            eventLoop.scheduleTask(in: .nanoseconds(HealthLog.startGrace.nanoseconds)) { [weak self] in
                self?.warnAboutLateEndpoints()
            }
            return EventLoopFuture.andAllSucceed(balancers.map { $0.eventLoop.submit {} }, on: eventLoop)
        }
    }

    func requestFailed(_ id: EndpointID, _ outcome: Outcome, successesBefore: Int) {
        change { $0.requestFailed(id, successesBefore: successesBefore, now: $1) }
    }

    func suspected(_ id: EndpointID) { change { $0.suspect(id, now: $1) } }

    func callIsLate(_ id: EndpointID, by wait: Instant.Span?) { change { $0.callIsLate(id, by: wait, now: $1) } }

    func sawBulkTransfer(_ id: EndpointID) { change { $0.sawBulkTransfer(id, now: $1) } }

    func identify(_ id: EndpointID) { change { $0.identify(id, now: $1) } }

    func reachedOtherCluster(_ id: EndpointID) { change { $0.reachedOtherCluster(id, now: $1) } }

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

    /// The serving endpoints that may offer certificates from a new CA, each with the CA that its heartbeats name, if it sends any.
    func successorAuthorities() -> EventLoopFuture<[(address: EndpointAddress, fingerprint: String?)]> {
        eventLoop.submit { [self] in
            currentOverview.endpoints.filter { $0.standing == .serving }
                .map { ($0.address, confined.value.heartbeats[$0.id]?.latest?.successorAuthority) }.filter { $0.1 != "" }
        }
    }

    /// Never at once, because a balancer on the same loop may be in the middle of a call.
    private func change(_ body: @escaping @Sendable (inout HealthMonitor, Instant) -> Void) {
        eventLoop.execute { self.apply(body) }
    }

    // MARK: On the shell's loop

    var calls: OwnCalls { confined.value.prober.calls }

    /// For calls of the proxy's own: a serving endpoint, if possible one that accepts its token.
    var ownCalls: (calls: OwnCalls, target: GRPCTarget)? {
        let serving = currentOverview.endpoints.filter { $0.standing == .serving }.shuffled()
        let chosen = serving.first { $0.report?.isAnonymous != true } ?? serving.first
        return chosen.map { (calls, GRPCTarget($0.address)) }
    }

    private var currentOverview: HealthOverview {
        let (monitor, now) = (confined.value.monitor, SystemClock.now())
        return HealthOverview(
            endpoints: monitor.status(now: now).filter { !$0.isFormerMember }, clusterID: monitor.pinnedCluster,
            lastRefresh: monitor.lastRefresh.map { now - $0 }, memberListProblem: memberListProblem,
            writeProblem: monitor.writeProblem)
    }

    private var memberListProblem: String? {
        confined.value.monitor.memberListObstacle.flatMap { advice?.text(for: $0, confined.value.prober.calls.loginFailure) }
    }

    /// The members learn of an unreadable member list only once it has changed. Until then, the proxy works as well as any other.
    private var currentReport: ProxyReport {
        let monitor: HealthMonitor = confined.value.monitor
        return condition.report(
            unreachable: monitor.unreachableMembers, memberListProblem: monitor.isMemberListOutdated ? memberListProblem : nil)
    }

    /// Not at once: the connection is in the middle of closing, and the probe needs a new one.
    private func connectionLost(_ target: GRPCTarget) {
        eventLoop.execute { [self] in
            endDrainingHeartbeats()
            apply { monitor, now in
                for status in monitor.status(now: now) where GRPCTarget(status.address) == target {
                    monitor.connectionLost(status.id, now: now)
                }
            }
        }
    }

    private func answerReaders(_ now: Instant) {
        let state = confined.value
        guard !state.readers.isEmpty, !state.isStoring else { return }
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
        metrics.writesFail.set(confined.value.monitor.writeProblem != nil)
        answerReaders(now)
        schedule(now)
    }

    private func performEffects() {
        let state = confined.value
        guard !state.isPerforming else { return }
        state.isPerforming = true
        defer { state.isPerforming = false }
        while !state.effects.isEmpty, !state.isStoring { perform(state.effects.removeFirst()) }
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
        case .read(let id, let address, let isPadded, let timeout): read(id, GRPCTarget(address), isPadded, timeout)
        case .dialSpare(let address): confined.value.prober.calls.dialSpare(to: GRPCTarget(address))
        case .disconnect(let address):
            confined.value.prober.calls.disconnect(GRPCTarget(address))
            endDrainingHeartbeats()
        case .subscribe(let id, let address): subscribe(id, GRPCTarget(address))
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
        case .identified(let id, let time, let isAdmitted): onEachLoop { $0.identified(id, asOf: time, isAdmitted: isAdmitted) }
        case .remove(let id):
            confined.value.probed[id] = nil
            confined.value.heartbeats[id]?.end(wasRefused: false)
            onEachLoop { $0.remove(id) }
        case .store(let known):
            confined.value.isStoring = true
            store(known).whenComplete { [self] _ in
                eventLoop.execute { [self] in
                    confined.value.isStoring = false
                    apply { _, _ in }
                }
            }
        case .note(let event):
            if case .removed(let address) = event { confined.value.prober.forget(address) }
            log.note(event)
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
                confined.value.probed[id] = timer.connection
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
            guard timer.isRunning else { return }
            apply { $0.probeIsLate(id, isConnected: !timer.isCutOff, isStuck: timer.isStuck, lastHeard: heard, now: $1) }
        }
    }

    private func read(_ id: EndpointID, _ target: GRPCTarget, _ isPadded: Bool, _ timeout: Instant.Span) {
        let asHeartbeat: Bool = confined.value.heartbeats[id]?.latest?.canBeLinearizable == true
        confined.value.prober.read(target, asHeartbeat: asHeartbeat, isPadded: isPadded, timeout: timeout.duration)
            .assumeIsolated()
            .whenSuccess { [self] result in apply { $0.readFinished(id, result, now: $1) } }
    }

    /// When any event loop last got something from the endpoint.
    private func lastHeard(_ id: EndpointID) -> EventLoopFuture<Instant?> {
        let asked = balancers.map { balancer in balancer.eventLoop.submit { balancer.value.lastHeard(id) } }
        return EventLoopFuture.whenAllSucceed(asked, on: eventLoop).map { $0.compactMap { $0 }.max() }
    }

    private func subscribe(_ id: EndpointID, _ target: GRPCTarget) {
        let (state, calls): (Confined, OwnCalls) = (confined.value, confined.value.prober.calls)
        var hadAuthentication: Bool?
        state.heartbeats[id] = HeartbeatStream(
            calls.connections, target, probed: state.probed[id], report: { [self] in currentReport },
            onHeartbeat: { [self] heartbeat in
                onHeartbeat(heartbeat)
                // Only a probe shows whether the proxy's certificate is enough from now on.
                let wasOpen: Bool = exchange(&hadAuthentication, with: heartbeat.isAuthenticationEnabled) == false
                if wasOpen, heartbeat.isAuthenticationEnabled, !state.monitor.settings.hasUser { suspected(id) }
                let report: ProbeReport = ProbeReport(heartbeat, isLoggedIn: calls.isAccepted(by: target))
                apply {
                    $0.heartbeatArrived(id, report, interval: heartbeat.interval, silentMembers: heartbeat.silentMembers, now: $1)
                }
            },
            onEnd: { [self] wasRefused in
                state.heartbeats[id] = nil
                change { $0.heartbeatsEnded(id, wasRefused: wasRefused, now: $1) }
            })
        guard let stream = state.heartbeats[id] else { return apply { $0.heartbeatsEnded(id, wasRefused: false, now: $1) } }
        balancers.first { $0.eventLoop === eventLoop }?.value.lend(stream.connection, to: id)
    }

    private func endDrainingHeartbeats() { for stream in confined.value.heartbeats.values { stream.endIfDraining() } }

    private func listMembers(_ id: EndpointID, _ address: EndpointAddress) {
        confined.value.prober.members(address, timeout: .seconds(5)).assumeIsolated().whenComplete { [self] outcome in
            let listing = try? outcome.get()
            metrics.refreshes.labelled(listing == nil ? "failure" : "success").increment()
            apply { $0.membersListed(listing, by: id, now: $1) }
            showCurrentEndpoints()
        }
    }

    private func warnAboutLateEndpoints() {
        if !confined.value.isStopped { log.warn(aboutLate: confined.value.monitor.status(now: SystemClock.now())) }
    }
}
