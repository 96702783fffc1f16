import Addresses
import Balancing
import EtcdClient
import Forwarding
import HTTP
import Host
import LinuxHost
import NIOCore

/// The HTTP/1.1 connections of one event loop to members, with a limit for each member. Confined to that loop.
final class HTTP1Upstreams: EndpointObserver {
    private let balancer: LoopBalancer
    private let settings: ForwardingSettings
    private let security: MemberTransport?
    private var dials: DialLimiter = DialLimiter(seed: SystemRandom.number())
    private let pool: HTTP1Pool<EndpointID>
    /// Short requests in flight. A client connection may have half of a member's connections, so that HTTP/2 clients leave some to others.
    private var shares: [Share: Int] = [:]
    /// Endpoints that close a connection after one response, as some load balancers do. Their connections are identified as in tcp mode.
    private var closingEndpoints: Set<EndpointID> = []
    private var gates: [ObjectIdentifier: (gate: IdentityGate, endpoint: EndpointID, since: Instant)] = [:]

    private struct Share: Hashable {
        let endpoint: EndpointID
        let client: ObjectIdentifier
    }

    init(balancer: LoopBalancer, settings: ForwardingSettings, security: MemberTransport?) {
        self.balancer = balancer
        self.settings = settings
        self.security = security
        pool = HTTP1Pool(maximumIdle: settings.upstreamHTTP1Connections) { balancer.isUsable($0) }
    }

    /// An idle connection or a new one; nil when there are too many, or the endpoint is gone or may not be dialled yet.
    /// - Parameter lasting: connections that do not count towards the limit.
    func take(_ id: EndpointID, for call: Call, beside lasting: Int) -> (
        connection: HTTP1ClientConnection, address: EndpointAddress
    )? {
        guard let address = balancer.address(of: id) else { return nil }
        if let idle = pool.takeIdle(to: id) { return (idle, address) }
        guard pool.count(to: id) - lasting < settings.upstreamHTTP1Connections, mayDial(id) else { return nil }
        let connection = HTTP1ClientConnection(
            to: address.connectAddress, on: balancer.eventLoop, within: connectTimeout(id, for: call),
            tcpLimit: settings.http2.tcpTimeout, security: handshake(id, address))
        return (pool.add(connection, to: id), address)
    }

    /// What a new connection does before its first request: TLS, and the check of its cluster.
    func handshake(_ id: EndpointID, _ address: EndpointAddress) -> ClientTransportSecurity? {
        let tls: ClientTransportSecurity? = security?.http1(address)
        guard balancer.view.clusterRule != nil else { return tls }
        let bound = NIOLoopBound(self, eventLoop: balancer.eventLoop)
        return { channel in
            try tls?(channel)
            try bound.value.checkCluster(on: channel, to: id, address)
        }
    }

    private func checkCluster(on channel: any Channel, to id: EndpointID, _ address: EndpointAddress) throws {
        guard closingEndpoints.contains(id) else {
            return try HTTP1Preflight.checkCluster(on: channel, to: id, address, balancer) { [self] in
                closingEndpoints.insert(id)
            }
        }
        guard balancer.view.endpoint(id)?.hidesCluster != true else { return }
        let gate = IdentityGate { [self] gate in
            gates[ObjectIdentifier(gate)] = (gate, id, SystemClock.now())
            balancer.identify(id)
        } onInactive: { [self] gate in
            gates[ObjectIdentifier(gate)] = nil
        }
        try channel.pipeline.syncOperations.addHandler(gate)
    }

    func endpointWasIdentified(_ id: EndpointID, asOf time: Instant, isAdmitted: Bool) {
        for (key, waiting) in gates where waiting.endpoint == id && waiting.since <= time {
            gates.removeValue(forKey: key)?.gate.identified(isAdmitted: isAdmitted)
        }
    }

    func connectTimeout(_ id: EndpointID, for call: Call) -> Duration {
        call.connectPatience(at: id)?.duration ?? settings.http2.connectTimeout
    }

    func mayDial(_ id: EndpointID) -> Bool { dials.mayDial(id, now: balancer.now) }

    /// With TLS 1.3, only a response shows that the member has accepted the proxy's certificate.
    func newConnection(to id: EndpointID, gotResponse: Bool) {
        if gotResponse { dials.connected(id) } else { dials.failed(id, wasAccepted: true, now: balancer.now) }
    }

    func viewChanged() {
        dials.update(balancer.view)
        // A member that stops also closes its connections.
        closingEndpoints = closingEndpoints.filter { balancer.view.endpoint($0)?.standing ?? .down < .down }
    }

    /// False if the client has its share already. Otherwise it has to ``release(_:of:)`` it.
    func reserve(_ id: EndpointID, for client: ConnectionInfo) -> Bool {
        let share = Share(endpoint: id, client: ObjectIdentifier(client))
        guard shares[share] ?? 0 < (settings.upstreamHTTP1Connections + 1) / 2 else { return false }
        shares[share, default: 0] += 1
        return true
    }

    func release(_ id: EndpointID, of client: ConnectionInfo) {
        let share = Share(endpoint: id, client: ObjectIdentifier(client))
        shares[share] = shares[share].flatMap { $0 > 1 ? $0 - 1 : nil }
    }

    /// A hung member will not respond any more; other members may finish their requests.
    func endpointLeft(_ id: EndpointID, _ reason: LeaveReason) { pool.close(to: id, includingBusy: reason.memberIsSilent) }
    func endpointReturned(_ id: EndpointID) { pool.close(to: id, includingBusy: false) }
    func clusterChanged() { pool.retireAll() }
    func endpointRemoved(_ id: EndpointID) { pool.close(to: id, includingBusy: false) }
    func close() { pool.close(includingBusy: true) }
}
