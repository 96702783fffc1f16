import Addresses
import Balancing
import Forwarding
import HTTP
import Host
import NIOCore
import Telemetry

/// Hears on any thread what event loops find out about endpoints.
public protocol HealthListener: AnyObject, Sendable {
    /// A request failed, after so many on the same endpoint and event loop that succeeded.
    func requestFailed(_ id: EndpointID, _ outcome: Outcome, successesBefore: Int)
    /// An answer is late.
    func suspected(_ id: EndpointID)
    /// See ``HealthMonitor/callIsLate(_:by:now:)``.
    func callIsLate(_ id: EndpointID, by wait: Instant.Span?)
    /// See ``HealthMonitor/sawBulkTransfer(_:now:)``.
    func sawBulkTransfer(_ id: EndpointID)
    /// Clients are making requests.
    func sawTraffic()
    /// See ``HealthMonitor/identify(_:now:)``.
    func identify(_ id: EndpointID)
    /// See ``HealthMonitor/reachedOtherCluster(_:now:)``.
    func reachedOtherCluster(_ id: EndpointID)
}

/// Told, on its event loop, when endpoints are to be left.
public protocol EndpointObserver: AnyObject {
    /// Move streams and connections off the endpoint: there is a better one, and the balancer has stopped choosing this one.
    func endpointLeft(_ id: EndpointID, _ reason: LeaveReason)
    /// The endpoint will not be chosen again: forget its connections once they are empty.
    func endpointRemoved(_ id: EndpointID)
    func viewChanged()
    /// The proxy serves another cluster now, so no connection that it has admitted may be used again.
    func clusterChanged()
    /// The endpoint has responded after it had been silent. Connections from before may have broken unnoticed.
    func endpointReturned(_ id: EndpointID)
    /// See ``HealthEffect/identified(_:asOf:isAdmitted:)``.
    func endpointWasIdentified(_ id: EndpointID, asOf time: Instant, isAdmitted: Bool)
    /// See ``LoopBalancer/lend(_:to:)``.
    func connectionWasLent(_ id: EndpointID)
}

extension EndpointObserver {
    public func viewChanged() {}
    public func clusterChanged() {}
    public func endpointReturned(_ id: EndpointID) {}
    public func endpointWasIdentified(_ id: EndpointID, asOf time: Instant, isAdmitted: Bool) {}
    public func connectionWasLent(_ id: EndpointID) {}
}

/// Chooses endpoints for one event loop and hears how they did. Confined to that loop; nothing here locks, and only failures cause a
/// hop to another thread.
public final class LoopBalancer: Balancer {
    public let eventLoop: any EventLoop
    /// Writes are refused.
    public let isReadOnly: Bool
    public private(set) lazy var waitingCalls = WaitingCalls(self)
    private var picker: Picker
    private var budget: RetryBudget
    private let listener: any HealthListener
    let metrics: ProxyMetrics
    private var gate: WakeGate
    /// Requests that wait at the gate, which takes no longer than a probe.
    private var waiting: [() -> Void] = []
    private var patience: DelayedCall?
    /// Those of the view, in its order, and of some that are gone.
    private var records: [EndpointRecord] = []
    private var lastSuspicion: [EndpointID: NIODeadline] = [:]
    private var observers: [WeakObserver] = []
    private var silenceTimer: (time: Instant, call: DelayedCall)?
    private(set) var lentConnections: [EndpointID: HTTP2ClientConnection] = [:]

    private struct EndpointRecord {
        let id: EndpointID
        let metrics: EndpointMetrics
        /// Since the last failure.
        var successes = 0
        /// nil while the endpoint is probed regularly.
        var silence: SilenceDetector?
    }

    private struct WeakObserver { weak var value: (any EndpointObserver)? }

    public init(
        eventLoop: any EventLoop, settings: BalancingSettings, budget: RetryBudget, isReadOnly: Bool, seed: UInt64,
        metrics: ProxyMetrics, listener: any HealthListener
    ) {
        self.eventLoop = eventLoop
        self.isReadOnly = isReadOnly
        self.budget = budget
        self.listener = listener
        self.metrics = metrics
        picker = Picker(settings, seed: seed)
        gate = WakeGate(settings)
    }

    public var now: Instant { Instant(nanoseconds: eventLoop.now.uptimeNanoseconds) }

    public var view: BalancingView { picker.view }

    public func after(_ delay: Instant.Span, _ body: @escaping () -> Void) -> any LoopTimer {
        DelayedCall(eventLoop, delay.duration, body)
    }

    // MARK: After an idle time

    /// Endpoints have not been probed lately: call ``whenAwake(_:)`` instead of picking one.
    public var isIdle: Bool { gate.isClosed }

    /// Has the endpoints probed, and calls `body` when one can be picked.
    public func whenAwake(_ body: @escaping () -> Void) {
        waiting.append(body)
        guard patience == nil else { return }
        patience = DelayedCall(eventLoop, .nanoseconds(WakeGate.patience.nanoseconds)) { [self] in
            patience = nil
            gate.patienceEnded()
            releaseWaiting()
        }
        listener.sawTraffic()
    }

    private func releaseWaiting() {
        guard !gate.isClosed else { return }
        patience.take()?.cancel()
        for body in exchange(&waiting, with: []) { body() }
        endBurst()
    }

    /// Reports traffic that no request has caused.
    public func wake() { listener.sawTraffic() }

    // MARK: Choosing

    /// The endpoint for one request, or nil when every one that suits is in `excluding`: nothing is left to try.
    public func pick(_ kind: RequestKind, affinity: UInt64? = nil, excluding: [EndpointID] = []) -> EndpointID? {
        eventLoop.assertInEventLoop()
        let now = now
        if excluding.isEmpty { budget.requestStarted() }
        if gate.noteRequest(now: now) { listener.sawTraffic() }
        for id in picker.lastResorts { suspect(id) }
        return picker.pick(kind, affinity: affinity, excluding: excluding, now: now)
    }

    /// The endpoint for the first attempt of a request that came together with others, until ``endBurst()``.
    /// - Parameter time: the present, which the caller has just looked at.
    public func pickInBurst(_ kind: RequestKind, at time: Instant) -> EndpointID? {
        budget.requestStarted()
        if gate.noteRequest(now: time) { listener.sawTraffic() }
        for id in picker.lastResorts { suspect(id) }
        return picker.pickInBurst(kind, now: time)
    }

    /// See ``Picker/avoid(overdue:)``.
    func avoid(overdue ids: Set<EndpointID>) -> Bool { picker.avoid(overdue: ids) }

    func endBurst() { picker.endBurst() }

    /// Whether such a request could go somewhere else.
    public func hasAnother(than ids: [EndpointID], _ kind: RequestKind) -> Bool {
        picker.pick(kind, excluding: ids, now: now) != nil
    }

    public var streamTargets: [EndpointID] { picker.streamTargets }

    /// Call once for each retry, before it: false when too much is retried already.
    public func mayRetry() -> Bool {
        let isAllowed = budget.mayRetry(now: now)
        if isAllowed { metrics.retries.increment() } else { metrics.retriesRefused.increment() }
        return isAllowed
    }

    /// A connection goes to a further endpoint because nothing was sent to the first: the budget has no say in that.
    func countRetry() { metrics.retries.increment() }

    /// No endpoint was left for a request.
    public func countWithoutEndpoint() { metrics.requestsWithoutEndpoint.increment() }

    /// New requests of some kind would go there: a kept connection may be used again.
    public func isUsable(_ id: EndpointID) -> Bool { picker.isUsable(id) }

    /// nil once the endpoint is gone.
    public func address(of id: EndpointID) -> EndpointAddress? { picker.endpoint(id)?.address }

    /// When something last came from the endpoint.
    public func lastHeard(_ id: EndpointID) -> Instant? { picker.lastHeard(id) }

    /// As the last probe saw it.
    public func memberID(of id: EndpointID) -> UInt64? { picker.endpoint(id)?.memberID }

    /// Why ``pick(_:affinity:excluding:)`` finds no endpoint for any request; nil when it may.
    public var refusal: BalancingView.Refusal? { picker.view.refusal }

    // MARK: Outcomes

    public func began(_ id: EndpointID) {
        picker.began(id)
        if let index = index(of: id) { records[index].metrics.inFlight.add(1) }
    }

    /// Exactly once for each ``began(_:)``.
    /// - Parameter latency: from the request to the first byte of the answer.
    public func finished(_ id: EndpointID, _ outcome: Outcome, latency: Duration? = nil) {
        picker.finished(id, outcome, latency: latency.map { Instant.Span($0) }, now: now)
        if let index = index(of: id) {
            let metrics = records[index].metrics
            metrics.inFlight.add(-1)
            if outcome == .succeeded, let latency { metrics.latency.observeSeconds(latency) }
        }
        count(id, outcome)
    }

    /// The first byte of an answer is here, of something that goes on.
    func answered(_ id: EndpointID, latency: Duration) {
        picker.observe(id, latency: Instant.Span(latency), now: now)
        if let index = index(of: id) { records[index].metrics.latency.observeSeconds(latency) }
    }

    /// - Parameter arrival: of the last bytes received, if that was earlier than now.
    public func countBytes(_ id: EndpointID, sent: Int, received: Int, arrival: Instant? = nil) {
        let now: Instant = now
        if received > 0 { picker.heard(id, now: now) }
        guard let index = index(of: id) else { return }
        if received > 0 {
            records[index].silence?.heard(at: arrival ?? now, now: now)
        } else {
            records[index].silence?.expectResponse(now: now)
        }
        checkSilence(at: records[index].silence?.deadline)
        if sent > 0 { records[index].metrics.sentBytes.increment(by: UInt64(sent)) }
        if received > 0 { records[index].metrics.receivedBytes.increment(by: UInt64(received)) }
    }

    /// A call waits, whatever else has arrived from the endpoint so far.
    func expectResponse(_ id: EndpointID) { countBytes(id, sent: 0, received: 0) }

    private func checkSilence(at time: Instant?) {
        guard let time, silenceTimer.map({ time < $0.time }) ?? true else { return }
        silenceTimer?.call.cancel()
        let call: DelayedCall = DelayedCall(eventLoop, max(.zero, (time - now).duration)) { [self] in
            silenceTimer = nil
            let now: Instant = now
            let silent: [Int] = records.indices.filter { records[$0].silence?.isOverdue(now: now) == true }
            for id in silent.map({ records[$0].id }) { suspect(id) }
            checkSilence(at: records.compactMap(\.silence?.deadline).min())
        }
        silenceTimer = (time, call)
    }

    private func index(of id: EndpointID) -> Int? { records.firstIndex { $0.id == id } }

    private func count(_ id: EndpointID, _ outcome: Outcome) {
        var successesBefore = 0
        if let index = index(of: id) {
            let metrics = records[index].metrics
            let counter = outcome == .succeeded ? metrics.succeeded : outcome.isFailure ? metrics.failed : metrics.abandoned
            counter.increment()
            if outcome == .succeeded { records[index].successes += 1 }
            if outcome.isFailure { swap(&successesBefore, &records[index].successes) }
        }
        // Last, because the listener may hand in a view with other endpoints.
        if outcome.isFailure { listener.requestFailed(id, outcome, successesBefore: successesBefore) }
    }

    /// An answer is late: has the endpoint looked at now, at most ten times a second.
    public func suspect(_ id: EndpointID) {
        let now = eventLoop.now
        if let last = lastSuspicion[id], now - last < .milliseconds(100) { return }
        lastSuspicion[id] = now
        listener.suspected(id)
    }

    public func callIsLate(_ id: EndpointID, by wait: Instant.Span?) { listener.callIsLate(id, by: wait) }

    public func sawBulkTransfer(_ id: EndpointID) { listener.sawBulkTransfer(id) }

    func identify(_ id: EndpointID) { listener.identify(id) }

    /// Continues the check of a new connection, and reports a mismatch to the health monitor.
    func advance(_ check: inout ClusterCheck, of id: EndpointID, by response: ClusterCheck.Response) -> ClusterCheck.Step {
        let step: ClusterCheck.Step = check.received(response, view.clusterRule)
        if step == .otherCluster { listener.reachedOtherCluster(id) }
        if step == .notReady { suspect(id) }
        return step
    }

    // MARK: From the health monitor, on this loop

    public func update(_ view: BalancingView) {
        let previous: BalancingView = picker.view
        // Those of an endpoint that is gone are kept while something of it may be in flight.
        var old = Dictionary(records.map { ($0.id, $0) }, uniquingKeysWith: { first, _ in first })
        let there = view.endpoints.map { endpoint in
            old.removeValue(forKey: endpoint.id)
                ?? EndpointRecord(id: endpoint.id, metrics: metrics.endpoint(endpoint.address.description))
        }
        let gone = records.filter { old[$0.id] != nil }
        records = there + gone.suffix(16)
        for (index, endpoint) in view.endpoints.enumerated() {
            records[index].silence = endpoint.sendsHeartbeats ? records[index].silence ?? SilenceDetector() : nil
        }
        picker.update(view)
        gate.update(view)
        if previous.clusterID != nil, previous.clusterID != view.clusterID {
            for observer in observers { observer.value?.clusterChanged() }
        }
        for endpoint in view.endpoints where endpoint.returnedAt != previous.endpoint(endpoint.id)?.returnedAt {
            for observer in observers { observer.value?.endpointReturned(endpoint.id) }
        }
        for observer in observers { observer.value?.viewChanged() }
        releaseWaiting()
    }

    /// Light traffic may use the connection of the endpoint's probes, which must be on this loop. Only the lender closes it.
    public func lend(_ connection: HTTP2ClientConnection, to id: EndpointID) {
        lentConnections[id] = connection
        for observer in observers { observer.value?.connectionWasLent(id) }
    }

    public func leave(_ id: EndpointID, _ reason: LeaveReason) {
        for observer in observers { observer.value?.endpointLeft(id, reason) }
    }

    public func identified(_ id: EndpointID, asOf time: Instant, isAdmitted: Bool) {
        for observer in observers { observer.value?.endpointWasIdentified(id, asOf: time, isAdmitted: isAdmitted) }
    }

    public func remove(_ id: EndpointID) {
        (lastSuspicion[id], lentConnections[id]) = (nil, nil)
        for observer in observers { observer.value?.endpointRemoved(id) }
    }

    /// The observer is not kept alive.
    public func observe(_ observer: any EndpointObserver) {
        observers.removeAll { $0.value == nil }
        observers.append(WeakObserver(value: observer))
    }

    public func stopObserving(_ observer: any EndpointObserver) {
        observers.removeAll { $0.value == nil || $0.value === observer }
    }
}

extension DelayedCall: LoopTimer {}
