import Balancing
import Bytes
import Forwarding
import HTTP2
import Host
import NIOCore

/// Answers the proxy's own pages.
public protocol ProxyPages: AnyObject {
    /// True if the path is the proxy's own; then the exchange is answered, now or later.
    func page(_ exchange: HTTPExchange) -> Bool
}

/// Something over HTTP/1.1 that goes on for as long as both sides like.
protocol LongLivedExchange: AnyObject {
    var endpoint: EndpointID? { get }
    /// Its endpoint is not to be used any more.
    func endpointLeft()
    /// The proxy shuts down: its client is to go elsewhere.
    func end()
}

/// Forwards the requests of one event loop that are not gRPC: over HTTP/1.1, whatever they came over.
final class HTTP1Forwarder: HTTPRouter, EndpointObserver {
    let balancer: LoopBalancer
    let upstreams: HTTP1Upstreams
    let settings: ForwardingSettings
    let eventLoop: any EventLoop
    private let pages: any ProxyPages
    private var longLived: [ObjectIdentifier: any LongLivedExchange] = [:]
    /// The others, which end by themselves unless their member hangs.
    private var brief: [ObjectIdentifier: ForwardedRequest] = [:]
    /// Those of them that wait for a lock.
    private var queued: Set<ObjectIdentifier> = []

    init(balancer: LoopBalancer, upstreams: HTTP1Upstreams, settings: ForwardingSettings, pages: any ProxyPages) {
        self.balancer = balancer
        self.upstreams = upstreams
        self.settings = settings
        self.pages = pages
        eventLoop = balancer.eventLoop
    }

    func respond(to exchange: HTTPExchange) {
        if pages.page(exchange) { return }
        let request = exchange.request
        let kind = HTTPRequestKind(method: request.method, path: request.path, query: request.query)
        if balancer.isReadOnly, kind.isWrite || request.overridesMethod { return refuseWrite(exchange, kind) }
        if request.method == "CONNECT" {
            return exchange.respond(status: 405, text: "quorate proxy: no tunnels to other hosts\n")
        }
        // Of a joined connection no more is looked at: one through a read-only proxy leads to a call that reads.
        if request.offersWebSocket, kind.isGatewayCall || !balancer.isReadOnly { return openTunnel(exchange, kind) }
        forward(exchange, kind)
    }

    /// As a request like any other: what it offers besides is declined.
    func forward(_ exchange: HTTPExchange, _ kind: HTTPRequestKind) {
        guard !kind.streams && !kind.isQueue || admitsLasting(exchange) else { return }
        let call = ForwardedRequest(self, exchange, kind)
        if kind.isQueue { queued.insert(ObjectIdentifier(call)) }
        if call.isLongLived { longLived[ObjectIdentifier(call)] = call } else { brief[ObjectIdentifier(call)] = call }
        call.attempt()
    }

    // MARK: What is open for long

    /// Tunnels, long polls, streams and waiters for locks. Each has a connection to a member beyond
    /// ``ForwardingSettings/upstreamHTTP1Connections``: they must not keep out the request that ends their wait.
    var lastingCount: Int { longLived.count + queued.count }
    /// Of one event loop. More are refused with 503.
    private static let mostLasting = 4_096

    private func admitsLasting(_ exchange: HTTPExchange) -> Bool {
        guard lastingCount >= Self.mostLasting else { return true }
        exchange.respond(status: 503, text: "quorate proxy: too many connections are open\n")
        return false
    }

    private func openTunnel(_ exchange: HTTPExchange, _ kind: HTTPRequestKind) {
        guard admitsLasting(exchange) else { return }
        let tunnel = Tunnel(self, exchange, kind)
        longLived[ObjectIdentifier(tunnel)] = tunnel
        tunnel.attempt()
    }

    func ended(_ user: any LongLivedExchange) {
        longLived[ObjectIdentifier(user)] = nil
        brief[ObjectIdentifier(user)] = nil
        queued.remove(ObjectIdentifier(user))
    }

    func endpointLeft(_ id: EndpointID, _ reason: LeaveReason) {
        for user in Array(longLived.values) where user.endpoint == id { user.endpointLeft() }
        guard reason.memberIsSilent else { return }
        for call in Array(brief.values) where call.endpoint == id { call.endpointLeft() }
    }

    func endpointRemoved(_ id: EndpointID) {}

    /// Ends what has no end of its own, so that its clients go elsewhere.
    func drain() { for user in Array(longLived.values) { user.end() } }

    func recorder(for exchange: HTTPExchange) -> RequestRecorder? {
        guard let tell = settings.requestEnded else { return nil }
        let request = exchange.request
        let name = "\(request.method) \(request.path)"
        let recorder = RequestRecorder(exchange.connection, eventLoop, name: name, isGRPC: false, tell)
        recorder.requestBytes(request.body.count)
        return recorder
    }

    private func refuseWrite(_ exchange: HTTPExchange, _ kind: HTTPRequestKind) {
        let recorder = recorder(for: exchange)
        recorder?.answered(kind.isV2 ? 501 : 403)
        recorder?.finish()
        if kind.isV2 { return exchange.respond(status: 501) }
        let body =
            #"{"error":"quorate proxy: this proxy is read-only","code":7,"message":"quorate proxy: this proxy is read-only"}"#
        exchange.respond(status: 403, fields: [HTTPField("content-type", "application/json")], text: body + "\n")
    }
}

/// One request on its way to a member, held by the connection that carries it and by the exchange.
final class ForwardedRequest: HTTP1ResponseReceiver, LongLivedExchange {
    private let forwarder: HTTP1Forwarder
    private let exchange: HTTPExchange
    private let kind: HTTPRequestKind
    private var attempts = AttemptLoop()
    private var connection: HTTP1ClientConnection?
    private(set) var endpoint: EndpointID?
    private var address: EndpointAddress?
    private var began: UInt64 = 0
    private var firstByteAt: UInt64 = 0
    private var pause: DelayedCall?
    private let recorder: RequestRecorder?
    // The reply, as far as it is held back.
    private var status = 0
    private var fields: [HTTPField] = []
    private var body: [UInt8] = []

    init(_ forwarder: HTTP1Forwarder, _ exchange: HTTPExchange, _ kind: HTTPRequestKind) {
        self.forwarder = forwarder
        self.exchange = exchange
        self.kind = kind
        recorder = forwarder.recorder(for: exchange)
        exchange.needsItsClient = kind.isQueue
        exchange.onCancel = { [self] in cancelled() }
        exchange.onWritable = { [self] in connection?.setReading(true) }
    }

    /// A snapshot is long, too, but ends by itself.
    var isLongLived: Bool { kind.streams && !kind.isMemberSpecific }

    private var now: UInt64 { forwarder.eventLoop.now.uptimeNanoseconds }

    // MARK: Attempts

    func attempt() {
        pause = nil
        guard exchange.isOpen else { return }
        guard let id = forwarder.balancer.pick(kind.balancing, excluding: attempts.tried) else {
            return carryOut(attempts.foundNobody(isTemporary: forwarder.balancer.refusal?.isTemporary ?? false, terms))
        }
        guard let (connection, address) = forwarder.upstreams.take(id, beside: forwarder.lastingCount) else {
            attempts.markTried(id)
            return carryOut(attempts.failed(.neverProcessed, terms))
        }
        self.connection = connection
        self.address = address
        endpoint = id
        recorder?.sent(to: address)
        began = now
        firstByteAt = 0
        (status, fields) = (0, [])
        body.removeAll(keepingCapacity: true)
        forwarder.balancer.began(id)
        let request = exchange.request
        let target = request.query.isEmpty ? request.path : "\(request.path)?\(request.query)"
        forwarder.balancer.countBytes(id, sent: request.body.count, received: 0)
        connection.send(method: request.method, target: target, fields: exchange.fields(for: address), body: request.body, self)
    }

    private func endAttempt(_ outcome: Outcome) {
        guard let id = endpoint else { return }
        let latency: Duration? = firstByteAt > began ? .nanoseconds(Int64(clamping: firstByteAt - began)) : nil
        forwarder.balancer.finished(id, outcome, latency: latency)
        endpoint = nil
        connection = nil
    }

    private var terms: AttemptLoop.Terms {
        AttemptLoop.Terms(kind.repeats, now: Instant(nanoseconds: now), budget: forwarder.balancer.mayRetry)
    }

    private func carryOut(_ step: AttemptStep) {
        switch step {
        case .again(let after):
            guard after.nanoseconds > 0 else { return attempt() }
            pause = DelayedCall(forwarder.eventLoop, .nanoseconds(after.nanoseconds)) { [self] in attempt() }
        case .passOn: respondHeld()
        case .unavailable: respondUnavailable(forwarder.balancer.refusal?.reason ?? "no member could be reached")
        case .inDoubt:
            respondUnavailable(
                kind.isWrite
                    ? "the member was lost while it worked on the request, which may or may not have taken effect"
                    : "the member was lost")
        case .breakOff: breakOff()
        }
    }

    private func breakOff() {
        recorder?.brokenOff()
        exchange.abort()
        release()
    }

    private func respondUnavailable(_ text: String) {
        let message = "quorate proxy: \(text)"
        // A member's own words may be among them.
        let body = JSON.object([
            JSON.Field("error", .string(message)), JSON.Field("code", .integer(14)), JSON.Field("message", .string(message)),
        ])
        exchange.respond(
            status: 503, fields: [HTTPField("content-type", "application/json")], body: body.bytes() + [UInt8(ascii: "\n")])
        recorder?.answered(503)
        release()
    }

    // MARK: From the member

    func responseBegan(status: Int, fields: [HTTPField]) {
        firstByteAt = now
        self.status = status
        self.fields = fields.filter {
            !HTTPExchange.hopByHop.contains($0.name) || ($0.name == "content-length" && exchange.request.method == "HEAD")
        }
        if kind.isMemberSpecific, let address { self.fields.append(HTTPField("quorate-endpoint", address.description)) }
        if kind.streams { passOn() }
    }

    private func passOn() {
        attempts.passedOn = true
        exchange.begin(status: status, fields: fields)
        // A long poll's head comes long before its body, and clients may wait for it with a limit.
        if body.isEmpty { exchange.flush() } else { exchange.write(body) }
        body = []
    }

    func responseBody(_ bytes: UnsafeRawBufferPointer) {
        recorder?.responseBytes(bytes.count)
        if let endpoint { forwarder.balancer.countBytes(endpoint, sent: 0, received: bytes.count) }
        guard attempts.passedOn else {
            body.append(contentsOf: bytes)
            if body.count > forwarder.settings.replayBytes { passOn() }
            return
        }
        if kind.isGatewayCall, kind.streams { passLines(bytes) } else { exchange.write(bytes) }
        if !exchange.isWritable { connection?.setReading(false) }
    }

    /// Each message of a stream in a piece of its own, as its member sends it: clients such as etcd3gw take each HTTP chunk for a message.
    private func passLines(_ bytes: UnsafeRawBufferPointer) {
        var rest = bytes[...]
        while let end = rest.firstIndex(of: UInt8(ascii: "\n")) {
            body.append(contentsOf: rest[...end])
            exchange.write(body)
            body.removeAll(keepingCapacity: true)
            rest = rest[(end + 1)...]
        }
        body.append(contentsOf: rest)
        guard body.count > forwarder.settings.watchResponseBytes else { return }
        exchange.write(body)
        body = []
    }

    func responseEnded() {
        let isUnavailable = status == 502 || status == 503
        let repeats = isUnavailable && kind.repeats == .always && !attempts.passedOn
        attempts.markTried(endpoint)
        endAttempt(isUnavailable ? .unavailable : .succeeded)
        if repeats {
            carryOut(attempts.failed(.answeredUnavailable, terms))
        } else if attempts.passedOn {
            exchange.write(body)
            exchange.end()
            recorder?.answered(status)
            release()
        } else {
            respondHeld()
        }
    }

    private func respondHeld() {
        exchange.respond(status: status, fields: fields, body: body)
        recorder?.answered(status)
        release()
    }

    func responseFailed(_ end: ClientStreamEnd, _ connection: ClientConnectionEnd) {
        attempts.markTried(endpoint)
        switch (end, connection.kind) {
        case (.neverProcessed, .connectTimedOut): endAttempt(.connectTimedOut)
        case (.neverProcessed, _): endAttempt(.connectFailed)
        case (_, .notNeeded): endAttempt(.abandoned)
        default: endAttempt(.connectionLost)
        }
        carryOut(attempts.failed(end == .neverProcessed ? .neverProcessed : .lost, terms))
    }

    // MARK: The end

    private func cancelled() {
        abandonAttempt()
        release()
    }

    private func abandonAttempt() {
        pause?.cancel()
        let carrying = connection
        endAttempt(.abandoned)
        carrying?.abandon()
    }

    /// Its failure says whether anything was sent.
    func endpointLeft() { connection?.close() }

    func end() {
        abandonAttempt()
        if attempts.passedOn { breakOff() } else { respondUnavailable("shutting down") }
    }

    /// The exchange holds this call by its closures, and the other way round.
    private func release() {
        recorder?.finish()
        forwarder.ended(self)
        exchange.onCancel = nil
        exchange.onWritable = nil
    }
}
