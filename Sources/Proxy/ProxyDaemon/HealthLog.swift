import Addresses
import Balancing
import Host
import LinuxHost
import Telemetry

/// Logs and counts the health monitor's events.
struct HealthLog: Sendable {
    /// Members that boot together with the proxy are not warned about for so long.
    static let startGrace: Instant.Span = .seconds(10)

    let log: Log
    let metrics: ProxyMetrics
    private let graceEnd: Instant = SystemClock.now() + HealthLog.startGrace

    func warn(aboutLate endpoints: [EndpointStatus]) {
        for status in endpoints where [.down, .noLeader].contains(status.standing) {
            log.warn(
                "endpoint is not serving",
                [
                    "endpoint": .string(status.address.description), "is": .string(status.standing.name),
                    "reason": .string(status.problem ?? ""),
                ])
        }
    }

    func note(_ event: HealthEvent) {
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
            let mayBeStarting: Bool = SystemClock.now() < graceEnd && old != .serving && [.down, .noLeader].contains(new)
            guard mayBeStarting || new == .learner else { return log.warn("endpoint is not serving", fields) }
            log.info("endpoint is not serving", fields)
        case .ejected(let address, let length):
            metrics.endpoint(address.description).ejections.increment()
            log.warn(
                "endpoint ejected after failed requests",
                ["endpoint": .string(address.description), "for": .duration(.nanoseconds(length.nanoseconds))])
        case .lagging(let address, let reason, let isNew):
            if isNew { return metrics.endpoint(address.description).ejections.increment() }
            log.warn("ejected endpoint has become worse", ["endpoint": .string(address.description), "reason": .string(reason)])
        case .added(let address): log.info("endpoint added", ["endpoint": .string(address.description)])
        case .removed(let address): log.info("endpoint removed", ["endpoint": .string(address.description)])
        case .clusterPinned(let id): log.info("pinned the cluster ID", ["cluster-id": .string(String(id, radix: 16))])
        case .clusterChanged(let old, let new):
            log.warn(
                "all endpoints belong to another cluster; switching to it",
                ["was": .string(String(old, radix: 16)), "is": .string(String(new, radix: 16))])
        case .refreshRefused(let reason): log.warn("rejected an endpoint list", ["reason": .string(reason)])
        }
    }
}
