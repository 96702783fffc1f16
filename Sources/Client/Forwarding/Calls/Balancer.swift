import Balancing
import Host

/// What the proxy's decisions need of their event loop: its clock and timers, and its choice of endpoints.
public protocol Balancer: AnyObject {
    var now: Instant { get }
    func after(_ delay: Instant.Span, _ body: @escaping () -> Void) -> any LoopTimer

    var view: BalancingView { get }
    /// See ``Picker/streamTargets``.
    var streamTargets: [EndpointID] { get }
    /// Endpoints have not been probed lately: call ``whenAwake(_:)`` instead of picking one.
    var isIdle: Bool { get }
    func whenAwake(_ body: @escaping () -> Void)
    /// Reports traffic that no request has caused.
    func wake()

    func pick(_ kind: RequestKind, affinity: UInt64?, excluding: [EndpointID]) -> EndpointID?
    /// For a first attempt: see ``Picker/pickInBurst(_:now:)``.
    func pickInBurst(_ kind: RequestKind, at time: Instant) -> EndpointID?
    func hasAnother(than ids: [EndpointID], _ kind: RequestKind) -> Bool
    /// Takes one retry from the budget.
    func mayRetry() -> Bool

    func began(_ id: EndpointID)
    /// Exactly once for each ``began(_:)``.
    func finished(_ id: EndpointID, _ outcome: Outcome, latency: Duration?)
    /// Has the endpoint probed now.
    func suspect(_ id: EndpointID)

    var waitingCalls: WaitingCalls { get }
    /// See ``HealthMonitor/callIsLate(_:by:now:)``.
    func callIsLate(_ id: EndpointID, by wait: Instant.Span?)
    /// See ``HealthMonitor/sawBulkTransfer(_:now:)``.
    func sawBulkTransfer(_ id: EndpointID)
}

public protocol LoopTimer: AnyObject {
    func cancel()
}
