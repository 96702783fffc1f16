import Host

/// Decides when the calls of one event loop and protocol may open a connection to an endpoint.
public struct DialLimiter: Sendable {
    private var random: SeededRandom
    /// Of the endpoints whose last connection attempt has failed.
    private var backoffs: [EndpointID: DialBackoff] = [:]
    private var view: BalancingView = BalancingView()

    public init(seed: UInt64) { random = SeededRandom(seed: seed) }

    /// If this returns true, the attempt counts as begun.
    public mutating func mayDial(_ id: EndpointID, now: Instant) -> Bool {
        guard backoffs[id]?.nextDial ?? now <= now else { return false }
        backoffs[id]?.began(now: now)
        return true
    }

    public mutating func connected(_ id: EndpointID) { backoffs[id] = nil }

    /// - Parameter wasAccepted: TCP had been connected.
    public mutating func failed(_ id: EndpointID, wasAccepted: Bool, now: Instant) {
        backoffs[id, default: DialBackoff()].failed(wasAccepted ? .failed : .unreached, now: now, &random)
    }

    /// Ends the backoff of endpoints that probes have reached again.
    public mutating func update(_ new: BalancingView) {
        let old: BalancingView = exchange(&view, with: new)
        backoffs = backoffs.filter { id, _ in
            guard let after = new.endpoint(id) else { return false }
            let before: BalancingView.Endpoint = old.endpoint(id) ?? after
            return !(before.awaitsProbe && !after.awaitsProbe) && !(before.standing == .down && after.standing != .down)
        }
    }
}
