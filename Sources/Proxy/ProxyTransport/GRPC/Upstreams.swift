import Addresses
import Balancing
import Budget
import EtcdAPI
import EtcdClient
import Forwarding
import HTTP
import NIOCore

/// Notifications to a call about the endpoint that it uses.
protocol EndpointUser: AnyObject {
    func endpointLeft(_ reason: LeaveReason)
    /// The member sent GOAWAY on the call's connection.
    func memberIsLeaving()
}

/// The HTTP/2 connections of one event loop to members. Confined to that loop.
final class Upstreams: HTTP2ClientConnectionDelegate, EndpointObserver {
    /// The way of one stream to a member.
    struct Route {
        let endpoint: EndpointID
        let pool: EndpointPool
        let link: UpstreamLink
    }

    /// How often connections are checked for late responses.
    private static let lookInterval: Duration = .milliseconds(250)
    /// A connection without streams is closed after 10 s.
    private static let looksUntilIdle = 40

    private let balancer: LoopBalancer
    private let output: LoopOutput
    private let settings: ForwardingSettings
    private let security: MemberTransport?
    private let streams = HTTP2ClientStreamPool()
    private var entries: [EndpointID: EndpointPool] = [:]
    private var look: DelayedCall?
    private var isClosed = false

    init(balancer: LoopBalancer, output: LoopOutput, settings: ForwardingSettings, security: MemberTransport?) {
        self.balancer = balancer
        self.output = output
        self.settings = settings
        self.security = security
    }

    /// A connection to the endpoint that takes a request; nil if the endpoint is gone.
    /// - Parameter owner: the client, if it should have a connection of its own.
    func route(to id: EndpointID, _ lane: CallKind.Lane, owner: ClientAccount?) -> Route? {
        guard let pool = entries[id] ?? addPool(id) else { return nil }
        return Route(endpoint: id, pool: pool, link: pool.link(lane, owner: owner) { connect(id, pool.address) })
    }

    private func addPool(_ id: EndpointID) -> EndpointPool? {
        guard !isClosed, let address = balancer.address(of: id) else { return nil }
        let made = EndpointPool(address, spread: settings.upstreamConnections)
        entries[id] = made
        scheduleLook()
        return made
    }

    private func connect(_ id: EndpointID, _ address: EndpointAddress) -> HTTP2ClientConnection {
        let connection = HTTP2ClientConnection(
            to: address.connectAddress, output: output, pool: streams, configuration: settings.http2, delegate: self)
        connection.tag = Int(id.rawValue)
        connection.connect(address.isSecure ? security?.http2(address.host) : nil)
        return connection
    }

    // MARK: From the connections

    func connectionIsReady(_ connection: HTTP2ClientConnection) {}

    func connectionClosed(_ connection: HTTP2ClientConnection, _ end: ClientConnectionEnd) {
        let id = EndpointID(rawValue: UInt32(connection.tag))
        if let pool = entries[id], let link = pool.links.first(where: { $0.connection === connection }) { forget(link, id, pool) }
    }

    /// A member that stops waits until its streams have ended. So streams that can go on elsewhere move now.
    func connectionIsDraining(_ connection: HTTP2ClientConnection) {
        guard connection.session.serverIsLeaving else { return }
        for user in connection.session.receivers { (user as? any EndpointUser)?.memberIsLeaving() }
    }

    private func forget(_ link: UpstreamLink, _ id: EndpointID, _ pool: EndpointPool) {
        _ = countBytes(id, pool)
        pool.remove(link)
        pool.counted.sent -= link.connection.session.bytesSent
        pool.counted.received -= link.connection.session.bytesReceived
    }

    // MARK: From the balancer

    func endpointLeft(_ id: EndpointID, _ reason: LeaveReason) {
        guard let pool = entries[id] else { return }
        let links = pool.links
        for link in links { forget(link, id, pool) }
        for link in links {
            for user in link.connection.session.receivers { (user as? any EndpointUser)?.endpointLeft(reason) }
            link.connection.drain()
        }
    }

    func endpointRemoved(_ id: EndpointID) {
        for link in entries.removeValue(forKey: id)?.links ?? [] { link.connection.drain() }
    }

    func close() {
        isClosed = true
        look?.cancel()
        for link in exchange(&entries, with: [:]).values.flatMap(\.links) { link.connection.close() }
    }

    // MARK: Late responses

    /// Runs while there are endpoints. Where calls wait and nothing has come for a whole interval, the endpoint is looked at by a probe.
    private func scheduleLook() {
        guard look == nil, !isClosed else { return }
        look = DelayedCall(output.eventLoop, Self.lookInterval) { [weak self] in
            guard let self else { return }
            self.look = nil
            self.lookForLateAnswers()
            if !self.entries.isEmpty { self.scheduleLook() }
        }
    }

    private func lookForLateAnswers() {
        for (id, entry) in entries {
            let isQuiet = !countBytes(id, entry) && entry.waitingCalls > 0
            if isQuiet, entry.isQuiet { balancer.suspect(id) }
            entry.isQuiet = isQuiet
            for link in entry.check(idleAfter: Self.looksUntilIdle) {
                forget(link, id, entry)
                link.connection.drain()
            }
        }
    }

    /// Counts what has passed since the last time. False if nothing has come.
    private func countBytes(_ id: EndpointID, _ entry: EndpointPool) -> Bool {
        let sessions = entry.links.map(\.connection.session)
        let (sent, received) = (sessions.reduce(0) { $0 + $1.bytesSent }, sessions.reduce(0) { $0 + $1.bytesReceived })
        let (newlySent, newlyReceived) = (sent - entry.counted.sent, received - entry.counted.received)
        entry.counted = (sent, received)
        if newlySent > 0 || newlyReceived > 0 { balancer.countBytes(id, sent: newlySent, received: newlyReceived) }
        return newlyReceived > 0
    }
}

extension HeaderBlock {
    /// The pseudo-fields of a gRPC call, except its path.
    func beginCall(to pool: EndpointPool) {
        append(":method", "POST")
        append(":scheme", pool.scheme)
        append(":authority", pool.authority)
    }

    /// The fields of a call that the proxy makes by itself.
    func beginCall(of procedure: Procedure, to pool: EndpointPool) {
        beginCall(to: pool)
        append(":path", procedure.path)
        append("te", "trailers")
        append("content-type", "application/grpc")
    }
}
