import Addresses
import EtcdAPI
import EtcdClient
import LocalHost
import MemberAccess

/// Samples the members for their ``YieldPolicy``. All endpoints count, because the member that shares this disk need not be the source.
final class BackupThrottle {
    private static let metric: String = "etcd_disk_wal_fsync_duration_seconds"
    /// A small backup ends before the first sample.
    private static let shortInterval: Duration = .milliseconds(250)
    private static let longInterval: Duration = .seconds(1)

    private let client: ClusterClient
    private let members: MemberClient = MemberClient()
    private var policies: [EndpointAddress: YieldPolicy] = [:]
    private var nextSample: ContinuousClock.Instant = .now + shortInterval
    private var isYielding: Bool = true

    init(_ client: ClusterClient) {
        self.client = client
        for endpoint in client.endpoints { policies[endpoint] = YieldPolicy() }
    }

    func shouldYield() -> Bool {
        guard ContinuousClock.now >= nextSample else { return isYielding }
        var cost: Duration = .zero
        var isNeeded: Bool = false
        for endpoint in Array(policies.keys) {
            let began: ContinuousClock.Instant = .now
            guard let syncs = syncs(of: endpoint) else {
                // A member that is down would cost its timeouts at every sample.
                policies[endpoint] = nil
                continue
            }
            cost += .now - began
            if policies[endpoint]?.shouldYield(after: syncs, wasYielding: isYielding) == true { isNeeded = true }
        }
        isYielding = isNeeded || policies.isEmpty
        // Sampling distant members must not take most of the time.
        nextSample = .now + max(isYielding ? Self.longInterval : Self.shortInterval, min(cost * 5, .seconds(10)))
        return isYielding
    }

    /// Falls back to the Raft index, because an endpoint may serve its metrics on another port.
    private func syncs(of endpoint: EndpointAddress) -> YieldPolicy.Syncs? {
        if let page = members.metrics(at: endpoint, client.settings.security), let count = page.value(Self.metric + "_count") {
            return YieldPolicy.Syncs(count: count, seconds: page.value(Self.metric + "_sum"))
        }
        let status: StatusResponse? = try? client.ask(StatusRequest(), at: endpoint, timeout: .seconds(1))
        return status.map { YieldPolicy.Syncs(count: Double($0.raftIndex), seconds: nil) }
    }
}
