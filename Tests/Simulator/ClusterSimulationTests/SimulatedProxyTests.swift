import Balancing
import Host
import Testing

@testable import ClusterSimulation

/// The simulated connections must give the health monitor the same events as the daemon's.
@Suite struct SimulatedProxyTests {
    @Test func aProbeIsLateBeforeItsSlowRefusalArrives() throws {
        let cluster = try SimulatedCluster(ClusterOptions(founders: 1, seed: 1), started: false)
        let clients = Clients(cluster, LogChecker(smallestTTL: 2), LeaseChecker(electionTimeout: .seconds(1)))
        let upstream = ProxyUpstream(cluster, member: 1, nature: .slow(.seconds(3)))
        let proxy = SimulatedProxy(0, cluster, clients, upstreams: [upstream], seed: 1, bug: nil)
        defer { proxy.close() }
        try cluster.run(for: .milliseconds(1_500))
        #expect(proxy.monitor.status(now: cluster.now).map(\.problem) == ["request timed out"])
        try cluster.run(for: .milliseconds(4_600))
        #expect(proxy.monitor.status(now: cluster.now).map(\.problem) == ["connection refused"])
    }
}
