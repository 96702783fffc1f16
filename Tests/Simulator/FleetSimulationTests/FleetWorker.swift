import Balancing
import EtcdAPI
import Forwarding
import Host
import ProxyTransport

/// A client that renews a lease on one stream, which the production `Call` places and moves.
final class FleetWorker: CallOwner, EndpointObserver {
    private static let ttl = Instant.Span.seconds(20)

    let proxy: FleetProxy
    let deadline: Instant? = nil
    let canMove = true
    private(set) var isClientWaiting = true
    private let call: Call
    private var connection: FleetConnection?
    private var attempt = 0
    private var unansweredSince: Instant?
    private var longestAnsweredWait = Instant.Span.seconds(0)
    private var expiry: Instant
    private var fleet: Fleet { proxy.fleet }

    init(_ proxy: FleetProxy) {
        self.proxy = proxy
        call = Call(proxy.balancer, TokenKeeper(proxy.balancer) { _, _, done in done(nil) })
        expiry = proxy.fleet.now + Self.ttl
        proxy.balancer.observe(self)
        fleet.after(.milliseconds(500), open)
        fleet.after(fleet.draw(500..<2_000), renew)
    }

    var hasLostLease: Bool { expiry < fleet.now }
    var wait: Instant.Span { fleet.now - (unansweredSince ?? fleet.now) }
    var longestWait: Instant.Span { max(longestAnsweredWait, wait) }

    func extendLease() { if !hasLostLease { expiry = fleet.now + Self.ttl } }
    func close() { isClientWaiting = false }

    private func open() {
        call.begin(CallKind(.leaseKeepAlive), token: nil, floor: nil)
        call.start(self, at: fleet.now)
    }

    private func renew() {
        fleet.after(Instant.Span(nanoseconds: Self.ttl.nanoseconds / 3), renew)
        unansweredSince = unansweredSince ?? fleet.now
        sendRequest()
    }

    func openStream(at id: EndpointID) -> Bool {
        guard let opened = proxy.connection(to: id) else { return false }
        (connection, proxy.endpointInUse) = (opened, id)
        opened.whenClosed { [self, current = attempt] in
            guard attempt == current else { return }
            let failure = Call.Closure(.neverProcessed, connectionEnd: opened.hasTimedOut ? .connectTimedOut : .connectFailed)
            call.streamClosed(opened.isReady ? Call.Closure(.connectionLost) : failure, self)
        }
        return true
    }

    func sendRequest() {
        guard unansweredSince != nil, let id = call.endpoint else { return }
        call.renewalsChanged(unanswered: 1)
        proxy.balancer.countBytes(id, sent: 1, received: 0)
        connection?.request(effect: extendLease) { [self, current = attempt] in
            proxy.balancer.countBytes(id, sent: 0, received: 1)
            guard attempt == current else { return }
            call.attempts.succeeded()
            call.renewalsChanged(unanswered: 0)
            (longestAnsweredWait, unansweredSince) = (longestWait, nil)
        }
    }

    func releaseStream(_ state: Call.StreamState) { (connection, attempt, proxy.endpointInUse) = (nil, attempt + 1, nil) }
    func forgetResponse() {}
    func end(_ ending: Call.Ending) { fleet.after(fleet.draw(500..<1_500), open) }

    func endpointLeft(_ id: EndpointID, _ reason: LeaveReason) {
        if id == call.endpoint { call.endpointLeft(reason, wasSent: connection?.isReady == true, self) }
    }

    func endpointRemoved(_ id: EndpointID) {}
}
