import Addresses
import Balancing
import Host

@testable import ClusterSimulation

/// A proxy's real ``HealthMonitor``, with a data directory that outlives its restarts.
final class RebuildProxy {
    private unowned let world: RebuildWorld
    private let seeds: [Seed]
    private var monitor: HealthMonitor?
    private var view = BalancingView()
    private var stored: KnownCluster?
    /// What its probes have shown in all its lives.
    private var replaced: Set<UInt64> = []

    init(_ world: RebuildWorld, endpoints: [RebuildHost]) {
        self.world = world
        seeds = endpoints.map { Seed(EndpointAddress(scheme: .http, host: $0.address, port: 2379)) }
    }

    /// The cluster that it serves.
    var cluster: UInt64? { monitor?.isServing == true ? view.clusterID : nil }

    func restart() { monitor = nil }

    func tick() throws {
        let now = world.cluster.now
        var monitor =
            monitor ?? HealthMonitor(BalancingSettings(), seeds: seeds, known: stored, seed: world.random.next(), now: now)
        defer { self.monitor = monitor }
        monitor.advance(now: now)
        while case let effects = monitor.takeEffects(), !effects.isEmpty {
            for case .store(let known) in effects { stored = known }
            for case .publish(let new) in effects { view = new }
            try checkRoutes()
            for case .probe(let id, let address, _) in effects { monitor.probeFinished(id, try probe(address), now: now) }
        }
        try checkRoutes()
    }

    /// Any endpoint that is not forbidden may get a write, as a last resort.
    private func checkRoutes() throws {
        for endpoint in view.endpoints where endpoint.standing != .forbidden {
            guard let id = host(endpoint.address)?.status?.clusterID, replaced.contains(id) else { continue }
            throw Violation("proxy", "it may write to \(endpoint.address), whose cluster it has seen replaced")
        }
    }

    private func host(_ address: EndpointAddress) -> RebuildHost? { world.all.first { $0.address == address.host } }

    private func probe(_ address: EndpointAddress) throws -> ProbeResult {
        guard let host = host(address), let status = host.status else { return .failed(.refused, detail: "connection refused") }
        var report = ProbeReport()
        (report.clusterID, report.memberID, report.leaderID) = (status.clusterID, status.memberID, status.leader)
        report.predecessors = try host.files.record()?.predecessors ?? []
        replaced.formUnion(report.predecessors)
        return .answered(report)
    }
}
