import Addresses
import Balancing
import Forwarding
import Host

/// An event loop in virtual time with three healthy endpoints, which it picks in turn.
final class FakeLoop: Balancer {
    private final class Timer: LoopTimer {
        var body: (() -> Void)?
        var due = Instant(nanoseconds: 0)
        func cancel() { body = nil }
    }

    static let ids = (1...3).map { EndpointID(rawValue: $0) }

    private(set) var now = Instant(nanoseconds: 1_000_000_000)
    private var timers: [Timer] = []
    private var picker: Picker
    private(set) var inFlight = 0
    private(set) var failures = 0
    private(set) var lateCalls: [(id: EndpointID, wait: Instant.Span?)] = []
    private(set) var bulkReports = 0
    private(set) lazy var waitingCalls = WaitingCalls(self)

    init(isQuorate: Bool = true) {
        var settings = BalancingSettings()
        settings.policy = .roundRobin
        picker = Picker(settings, seed: 1)
        let endpoints = Self.ids.map {
            BalancingView.Endpoint(
                id: $0, address: EndpointAddress(scheme: .http, host: "m\($0.rawValue)", port: 2379), standing: .serving,
                isQuorate: isQuorate)
        }
        picker.update(BalancingView(endpoints: endpoints))
    }

    func setAll(_ standing: Standing) {
        let endpoints = view.endpoints.map {
            BalancingView.Endpoint(id: $0.id, address: $0.address, standing: standing, isSilent: standing == .down)
        }
        var view = BalancingView(endpoints: endpoints)
        view.leaderlessSince = standing == .serving ? nil : now
        view.noLeaderReportedSince = standing == .noLeader ? now : nil
        picker.update(view)
    }

    /// Those in `keepingKeys` are Quorate members, and the others etcd. Those in `down` do not serve.
    func setMembers(keepingKeys: [EndpointID], down: [EndpointID] = []) {
        let endpoints = view.endpoints.map {
            BalancingView.Endpoint(
                id: $0.id, address: $0.address, standing: down.contains($0.id) ? .down : .serving,
                awaitsProbe: down.contains($0.id), keepsLockKeys: keepingKeys.contains($0.id))
        }
        picker.update(BalancingView(endpoints: endpoints))
    }

    func holdElection() {
        let endpoints = view.endpoints.map {
            BalancingView.Endpoint(id: $0.id, address: $0.address, standing: .serving, electedAt: now)
        }
        picker.update(BalancingView(endpoints: endpoints))
    }

    func pass(_ span: Instant.Span) {
        let end = now + span
        while let next = timers.filter({ $0.due <= end }).min(by: { $0.due < $1.due }) {
            timers.removeAll { $0 === next }
            now = max(now, next.due)
            next.body.take()?()
        }
        now = end
    }

    func after(_ delay: Instant.Span, _ body: @escaping () -> Void) -> any LoopTimer {
        let timer = Timer()
        (timer.body, timer.due) = (body, now + delay)
        timers.append(timer)
        return timer
    }

    var view: BalancingView { picker.view }
    var streamTargets: [EndpointID] { picker.streamTargets }
    var isIdle: Bool { false }
    func whenAwake(_ body: @escaping () -> Void) { body() }
    func wake() {}
    func suspect(_ id: EndpointID) {}
    func callIsLate(_ id: EndpointID, by wait: Instant.Span?) { lateCalls.append((id, wait)) }
    func sawBulkTransfer(_ id: EndpointID) { bulkReports += 1 }
    func mayRetry() -> Bool { true }
    func began(_ id: EndpointID) { inFlight += 1 }

    func finished(_ id: EndpointID, _ outcome: Outcome, latency: Duration?) {
        inFlight -= 1
        if outcome.isFailure { failures += 1 }
    }

    func pick(_ kind: RequestKind, affinity: UInt64?, excluding: [EndpointID]) -> EndpointID? {
        picker.pick(kind, excluding: excluding, now: now)
    }

    func pickInBurst(_ kind: RequestKind, at time: Instant) -> EndpointID? { picker.pick(kind, now: now) }
    func hasAnother(than ids: [EndpointID], _ kind: RequestKind) -> Bool { !Set(ids).isSuperset(of: Self.ids) }
}
