import Addresses
import Balancing
import Budget
import Bytes
import EtcdAPI
import EtcdClient
import Forwarding
import HTTP
import Host
import LinuxHost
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
    private var dials: DialLimiter = DialLimiter(seed: SystemRandom.number())
    private var look: DelayedCall?
    private var isClosed = false

    init(balancer: LoopBalancer, output: LoopOutput, settings: ForwardingSettings, security: MemberTransport?) {
        self.balancer = balancer
        self.output = output
        self.settings = settings
        self.security = security
    }

    /// A connection to the endpoint that takes a request; nil if the endpoint is gone, or the request has to wait.
    /// - Parameter owner: the client, if it should have a connection of its own.
    func route(to id: EndpointID, _ lane: CallKind.Lane, owner: ClientAccount?) -> Route? {
        guard let pool = entries[id] ?? addPool(id) else { return nil }
        let link: UpstreamLink? = pool.link(lane, owner: owner) { owner in
            let now: Instant = balancer.now
            guard dials.mayDial(id, now: now) else { return nil }
            let made = UpstreamLink(connect(id, pool.address), lane, owner, now: now)
            checkCluster(of: Route(endpoint: id, pool: pool, link: made))
            return made
        }
        guard let link, !link.mayBeBroken else { return nil }
        return Route(endpoint: id, pool: pool, link: link)
    }

    private func addPool(_ id: EndpointID) -> EndpointPool? {
        guard !isClosed, let address = balancer.address(of: id) else { return nil }
        let made = EndpointPool(address, spread: settings.upstreamConnections)
        entries[id] = made
        connectionWasLent(id)
        scheduleLook()
        return made
    }

    private func connect(_ id: EndpointID, _ address: EndpointAddress) -> HTTP2ClientConnection {
        let connection = HTTP2ClientConnection(
            to: address.connectAddress, output: output, pool: streams, configuration: settings.http2, delegate: self)
        connection.tag = Int(id.rawValue)
        connection.connect(address.isSecure ? security?.http2(address.host) : nil)
        if let patience = balancer.view.connectPatience {
            _ = balancer.after(patience) { [weak self] in self?.leaveOverdueConnections() }
        }
        return connection
    }

    private func checkCluster(of route: Route) {
        guard balancer.view.clusterRule != nil else { return }
        ConnectionCheck.start(route, balancer, within: settings.http2.connectTimeout) { [weak self] in
            self?.connectionIsReady(route.link.connection)
        }
    }

    // MARK: From the connections

    private func find(_ connection: HTTP2ClientConnection) -> Route? {
        let id = EndpointID(rawValue: UInt32(connection.tag))
        guard let pool = entries[id], let link = pool.links.first(where: { $0.connection === connection }) else { return nil }
        return Route(endpoint: id, pool: pool, link: link)
    }

    func connectionIsReady(_ connection: HTTP2ClientConnection) {
        guard !connection.session.holdsRequests, let route = find(connection) else { return }
        route.link.connectingSince = nil
        dials.connected(route.endpoint)
    }

    func connectionClosed(_ connection: HTTP2ClientConnection, _ end: ClientConnectionEnd) {
        guard let route = find(connection) else { return }
        if route.link.connectingSince != nil {
            dials.failed(route.endpoint, wasAccepted: connection.wasAccepted, now: balancer.now)
        }
        forget(route.link, route.endpoint, route.pool)
    }

    func connection(_ connection: HTTP2ClientConnection, mayStaySilentFor silence: Duration) -> Bool {
        // A retired connection is in no pool, and may still carry writes.
        balancer.view.keepsConnection(
            to: EndpointID(rawValue: UInt32(connection.tag)), silentFor: Instant.Span(silence), now: balancer.now)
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

    func connectionWasLent(_ id: EndpointID) {
        guard let pool = entries[id], let connection = balancer.lentConnections[id], connection.canOpen,
            connection.borrower == nil
        else { return }
        (connection.borrower, connection.tag) = (self, Int(id.rawValue))
        let link: UpstreamLink = UpstreamLink(connection, .calls, nil, now: balancer.now)
        link.isChecked = balancer.view.endpoint(id)?.isHung == true
        pool.add(borrowed: link)
    }

    func endpointLeft(_ id: EndpointID, _ reason: LeaveReason) {
        guard let pool = entries[id] else { return }
        guard reason.keepsConnections else { return retire(pool.links, id, pool, reason) }
        for link in pool.links { link.moveCalls(reason) }
    }

    func clusterChanged() { for (id, pool) in entries { retire(pool.links, id, pool, .wrongCluster) } }

    /// Checks the connections of an endpoint that hangs. One that has not responded by the time the endpoint is back is broken, or waits for a
    /// late TCP retransmission.
    func viewChanged() {
        dials.update(balancer.view)
        for (id, pool) in entries {
            if balancer.view.endpoint(id)?.isHung == true {
                for link in pool.links where !link.isChecked && link.connection.isReady {
                    link.isChecked = true
                    link.connection.session.checkResponsiveness()
                }
            } else {
                retire(pool.links.filter(\.mayBeBroken), id, pool, .delayed)
                for link in pool.links { link.isChecked = false }
            }
        }
    }

    private func retire(_ links: [UpstreamLink], _ id: EndpointID, _ pool: EndpointPool, _ reason: LeaveReason) {
        for link in links where !link.isBorrowed { forget(link, id, pool) }
        for link in links {
            link.moveCalls(reason)
            if !link.isBorrowed { link.connection.drain() }
        }
    }

    func endpointRemoved(_ id: EndpointID) {
        for link in entries.removeValue(forKey: id)?.links ?? [] { link.connection.drain() }
    }

    func close() {
        isClosed = true
        look?.cancel()
        for link in exchange(&entries, with: [:]).values.flatMap(\.links) where !link.isBorrowed { link.connection.close() }
    }

    // MARK: Late responses

    /// Runs while there are endpoints. Where calls wait and nothing has come for a whole interval, the endpoint is looked at by a probe.
    private func scheduleLook() {
        guard look == nil, !isClosed else { return }
        look = DelayedCall(output.eventLoop, Self.lookInterval) { [weak self] in
            guard let self else { return }
            self.look = nil
            self.lookForLateAnswers()
            self.leaveOverdueConnections()
            if !self.entries.isEmpty { self.scheduleLook() }
        }
    }

    private func lookForLateAnswers() {
        for (id, entry) in entries {
            let isQuiet = !countBytes(id, entry) && entry.waitingCalls > 0
            if exchange(&entry.hasNewCalls, with: false), entry.waitingCalls > 0 { balancer.expectResponse(id) }
            if isQuiet, entry.isQuiet, balancer.view.endpoint(id)?.sendsHeartbeats != true { balancer.suspect(id) }
            entry.isQuiet = isQuiet
            for link in entry.links where link.watchTraffic.intervalEnded(total: link.connection.session.bytesReceived) {
                link.moveRenewals()
            }
            for link in entry.check(idleAfter: Self.looksUntilIdle) {
                forget(link, id, entry)
                link.connection.drain()
            }
        }
    }

    /// The handshakes go on, because the member may already have paid for them.
    private func leaveOverdueConnections() {
        guard let patience = balancer.view.connectPatience else { return }
        let now: Instant = balancer.now
        let overdue: [EndpointID: [UpstreamLink]] = entries.compactMapValues { pool in
            let links: [UpstreamLink] = pool.links.filter { now - ($0.connectingSince ?? now) >= patience }
            return links.isEmpty ? nil : links
        }
        guard balancer.avoid(overdue: Set(overdue.keys)) else { return }
        // Writes stay if the member may have received them.
        for link in overdue.values.joined() { link.moveCalls(.failing) }
    }

    /// Counts what has passed since the last time. False if nothing has come.
    private func countBytes(_ id: EndpointID, _ entry: EndpointPool) -> Bool {
        let sessions = entry.links.map(\.connection.session)
        let (sent, received) = (sessions.reduce(0) { $0 + $1.bytesSent }, sessions.reduce(0) { $0 + $1.bytesReceived })
        let (newlySent, newlyReceived) = (sent - entry.counted.sent, received - entry.counted.received)
        entry.counted = (sent, received)
        if newlySent > 0 || newlyReceived > 0 {
            let arrival: Instant = Instant(nanoseconds: entry.links.map(\.connection.lastRead).max() ?? 0)
            balancer.countBytes(id, sent: newlySent, received: newlyReceived, arrival: arrival)
        }
        return newlyReceived > 0
    }
}

extension UpstreamLink {
    fileprivate func moveCalls(_ cause: LeaveReason) {
        // A member that stops refuses new connections, but still completes the writes that it has.
        let reason: LeaveReason = cause == .unreachable && connection.session.serverIsLeaving ? .failing : cause
        for user in connection.session.receivers { (user as? any EndpointUser)?.endpointLeft(reason) }
    }

    fileprivate func moveRenewals() {
        for case let exchange as StreamExchange in connection.session.receivers {
            exchange.call.decisions.connectionIsBusy(exchange)
        }
    }
}

extension HTTP2ClientStream {
    func endWithEmptyMessage() {
        [UInt8](repeating: 0, count: MessageSplitter.prefixSize).withUnsafeBytes(write)
        end()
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
