import Bytes
import Host
import LinuxHost
import Synchronization
import Telemetry

/// What the event loops of a member share about its proxies.
public final class ProxyFleet: Sendable {
    private let registry: Mutex<ProxyRegistry>
    private let successor: Mutex<String> = Mutex("")

    public init(version: String, _ metrics: MetricsRegistry) {
        registry = Mutex(ProxyRegistry(version: version))
        metrics.gauges(
            "quorate_server_proxies", "Proxies that are connected to this member, or were within an hour.", labels: ["state"]
        ) {
            [self] in counts.map { ([$0.state], Double($0.count)) }
        }
    }

    /// See `MemberHeartbeat.successorAuthority`.
    public var successorAuthority: String {
        get { successor.withLock { $0 } }
        set { successor.withLock { $0 = newValue } }
    }

    public func change<Value: Sendable>(_ body: (inout ProxyRegistry, _ now: Instant) -> Value) -> Value {
        registry.withLock { body(&$0, SystemClock.now()) }
    }

    /// A copy, so that queries do not hold the lock.
    private var current: (ProxyRegistry, now: Instant) {
        change { registry, now in
            registry.expire(now: now)
            return (registry, now)
        }
    }

    public var counts: [(state: String, count: Int)] {
        let (registry, now): (ProxyRegistry, Instant) = current
        return ProxyRegistry.State.allCases.map { ($0.rawValue, registry.count($0, now: now)) }
    }

    var countsByState: JSON { .object(counts.map { JSON.Field($0.state, .count($0.count)) }) }

    func rows(limit: Int) -> [JSON] {
        let (registry, now): (ProxyRegistry, Instant) = current
        return registry.rows(limit: limit, now: now)
    }
}
