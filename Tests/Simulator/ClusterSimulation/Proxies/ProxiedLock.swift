import Balancing
import EtcdAPI
import Forwarding
import Host

/// Clients that compete for one lock through the proxies. It never has two holders whose leases are alive.
///
/// Each turn has a lease of its own, and ends by revoking it.
final class ProxiedLock {
    private static let name = Array("lock".utf8)
    private static let ttl: Int64 = 8

    private unowned let run: SimulationRun
    private var random: SeededRandom
    private var nextLease: Int64 = 0x8000
    private var holders: [Int64] = []
    /// No further turn begins.
    var isQuiet = false

    init(_ run: SimulationRun, seed: UInt64) {
        self.run = run
        random = SeededRandom(seed: seed)
    }

    func compete(through proxy: SimulatedProxy) throws {
        guard !isQuiet else { return }
        nextLease += 1
        let lease = nextLease
        try propose(.leaseGrant(LeaseGrantRequest(ttl: Self.ttl, id: lease)))
        after(50..<200, proxy) { [unowned self] in
            let request = LockRequest(name: Self.name, lease: lease)
            SimulatedLockCall(proxy, request) { [unowned self] end in
                guard end == .answered(.done) else { return try release(lease, proxy) }
                try acquire(lease)
                proxy.count(\.locks)
                after(100..<3_000, proxy) { [unowned self] in try release(lease, proxy) }
            }.begin()
        }
    }

    private func acquire(_ lease: Int64) throws {
        holders = (holders + [lease]).filter { run.log.model.leases[$0] != nil }
        guard holders.count < 2 else { throw Violation("proxy-lock", "the leases \(holders) hold the lock together") }
    }

    private func release(_ lease: Int64, _ proxy: SimulatedProxy) throws {
        holders.removeAll { $0 == lease }
        try propose(.leaseRevoke(LeaseRevokeRequest(id: lease)))
        try compete(through: proxy)
    }

    private func propose(_ request: InternalRaftRequest.Request) throws {
        if let leader = run.cluster.leaders.first { try run.clients.run(.propose(request), at: leader.id) }
    }

    private func after(_ milliseconds: Range<Int64>, _ proxy: SimulatedProxy, _ body: @escaping () throws -> Void) {
        _ = proxy.after(.milliseconds(Int64.random(in: milliseconds, using: &random))) { [unowned proxy] in proxy.later(body) }
    }
}

private final class SimulatedLockCall: SimulatedCall {
    private let request: LockRequest
    private var wasReceived = false

    init(_ proxy: SimulatedProxy, _ request: LockRequest, ended: @escaping (CallEnd) throws -> Void) {
        self.request = request
        let kind = request.encoded().withUnsafeBytes { CallKind(.lock).inspecting($0, procedure: .lock) }
        super.init(proxy, kind, SimulatedMetadata(), ended: ended)
    }

    override func endpointLeft(_ reason: LeaveReason, wasSent: Bool) {
        wasReceived = wasReceived || wasSent
        super.endpointLeft(reason, wasSent: wasSent)
    }

    override func sendRequest() {
        if wasReceived { proxy.count(\.repeatedLocks) }
        stream?.send(.lock(request))
    }
}
