import Balancing
import Bytes
import EtcdAPI
import EtcdJSON
import Forwarding
import GRPC
import HTTP
import NIOCore

/// Answers the proxy's own pages.
public protocol ProxyPages: AnyObject {
    /// True if the path is the proxy's own; then the exchange is answered, now or later.
    func page(_ exchange: HTTPExchange) -> Bool
}

/// A forwarded request or a tunnel.
protocol ForwardedExchange: CallOwner {
    var call: Call { get }
    var client: ConnectionInfo { get }
    /// The member may have received the request.
    var wasSent: Bool { get }
    /// Called at the progress interval of watches.
    func intervalPassed()
}

/// Forwards the requests of one event loop that are not gRPC: over HTTP/1.1, whatever they came over.
final class HTTP1Forwarder: HTTPRouter, EndpointObserver {
    let balancer: LoopBalancer
    let upstreams: HTTP1Upstreams
    private let tokens: TokenKeeper
    let settings: ForwardingSettings
    let eventLoop: any EventLoop
    private let pages: any ProxyPages
    private let v2: V2Forwarder?
    private var longLived: [ObjectIdentifier: any ForwardedExchange] = [:]
    /// The others, which end by themselves unless their member hangs.
    private var brief: [ObjectIdentifier: ForwardedRequest] = [:]
    /// Those of them that wait for a lock.
    private var queued: Set<ObjectIdentifier> = []
    /// How many of `longLived` and `queued` each client connection has.
    private var lastingByClient: [ObjectIdentifier: Int] = [:]
    private lazy var routes = GatewayRoute.all()
    private var progressTimer: DelayedCall?

    init(
        balancer: LoopBalancer, upstreams: HTTP1Upstreams, tokens: TokenKeeper, settings: ForwardingSettings,
        pages: any ProxyPages, v2: V2Forwarder?
    ) {
        self.v2 = v2
        self.tokens = tokens
        self.balancer = balancer
        self.upstreams = upstreams
        self.settings = settings
        self.pages = pages
        eventLoop = balancer.eventLoop
    }

    /// A JSON stream of unknown length may stay open while it is answered.
    func takesBodyInPieces(_ request: HTTPRequest) -> Bool {
        guard request.method == "POST", request.first("content-length") == nil,
            request.version == .http2 || request.first("transfer-encoding") != nil
        else { return false }
        let kind = HTTPRequestKind(method: request.method, path: request.path, query: request.query, routes: routes)
        return kind.isGatewayCall && kind.streams
    }

    func respond(to exchange: HTTPExchange) {
        if pages.page(exchange) { return }
        let request = exchange.request
        var kind = HTTPRequestKind(method: request.method, path: request.path, query: request.query, routes: routes)
        if let refusal = exchange.connection.access.refusal { return refuse(exchange, kind, refusal) }
        if kind.isV2, let v2 { return v2.respond(to: exchange, recorder(for: exchange)) }
        if request.method == "POST" { request.body.withUnsafeBytes { kind.inspect($0) } }
        if balancer.isReadOnly, kind.call.isWrite || request.overridesMethod {
            guard kind.isV2 else {
                return refuse(exchange, 403, .init(.permissionDenied, "quorate proxy: this proxy is read-only"))
            }
            return answer(exchange, 501, fields: [], [])
        }
        if request.method == "CONNECT" {
            return exchange.respond(status: 405, text: "quorate proxy: tunnels to other hosts are not supported\n")
        }
        guard HTTP1ClientRequest(request.method, request.path, fields: request.fields).isValid else {
            return refuse(exchange, 400, .init(.invalidArgument, "quorate proxy: invalid method, target or header field"))
        }
        guard settings.namespace == nil || namespaceAllows(request) else {
            return refuse(exchange, 403, .init(.permissionDenied, KeyNamespace.refusalText))
        }
        // Of a joined connection no more is looked at: one through a read-only proxy leads to a call that reads.
        if request.offersWebSocket, kind.isGatewayCall || !balancer.isReadOnly { return openTunnel(exchange, kind) }
        if request.method == "POST", let route = route(of: request), route.procedure == .clusterMemberList,
            let list = settings.ownMemberList(wantsRealMembers: request.first("grpc-metadata-quorate-real-members") == "true")
        {
            return answer(exchange, with: list, route)
        }
        forward(exchange, kind)
    }

    /// As a request like any other: what it offers besides is declined.
    func forward(_ exchange: HTTPExchange, _ kind: HTTPRequestKind) {
        guard !kind.streams && !kind.isQueue || admitsLasting(exchange) else { return }
        let call = ForwardedRequest(self, exchange, kind)
        if call.isLongLived { longLived[ObjectIdentifier(call)] = call } else { brief[ObjectIdentifier(call)] = call }
        if kind.isQueue { queued.insert(ObjectIdentifier(call)) }
        if kind.isQueue || call.isLongLived { beganLasting(call) }
        call.begin()
    }

    // MARK: Calls

    func makeCall(_ kind: CallKind, for exchange: HTTPExchange) -> Call {
        let (call, request): (Call, HTTPRequest) = (Call(balancer, tokens), exchange.request)
        call.begin(
            kind, token: simpleToken(of: request),
            floor: request.version == .http2 ? exchange.connection.revisionFloor : settings.sharedFloor,
            requiresLeader: request.first("grpc-metadata-hasleader") == "true")
        return call
    }

    func start(_ user: some ForwardedExchange) {
        user.call.start(user, at: balancer.now)
        // These requests share no packet, so each gets its own choice of endpoint.
        balancer.endBurst()
    }

    static let noEndpoint: String = "quorate proxy: no member could be reached"

    func refusal(for ending: Call.Ending, of call: Call) -> JSONRelay.Refusal {
        let status: GRPCStatus = call.status(for: ending, balancer, noEndpoint: Self.noEndpoint)
        return JSONRelay.Refusal(status.code, status.message)
    }

    // MARK: The JSON gateway

    /// Only for a path in its plain spelling.
    private func route(of request: HTTPRequest) -> GatewayRoute? {
        HTTPRequestKind.gatewayCall(request.path).flatMap { routes[String($0)] }
    }

    /// From wherever a gateway would take it.
    private func simpleToken(of request: HTTPRequest) -> SimpleToken? {
        guard HTTPRequestKind.gatewayCall(request.path) != nil else { return nil }
        let words = { (name: String) in (request.first(name) ?? "").utf8.split { ",; ".utf8.contains($0) } }
        let cookies = words("cookie").filter { $0.starts(with: "token=".utf8) }.map { $0.dropFirst(6) }
        let fields = ["grpc-metadata-token", "grpc-metadata-authorization", "authorization", "sec-websocket-protocol"]
        return (fields.flatMap(words) + cookies).lazy.compactMap(tokens.token).first
    }

    /// nil for a request whose messages pass unread.
    func relay(for request: HTTPRequest) -> JSONRelay? {
        guard settings.namespace != nil || request.path.hasSuffix("/watch") || request.path.hasSuffix("/keepalive") else {
            return nil
        }
        return route(of: request).flatMap { JSONRelay($0, namespace: settings.namespace) }
    }

    /// Only what is known to be harmless passes, so that no other spelling of a path can reach keys.
    private func namespaceAllows(_ request: HTTPRequest) -> Bool {
        guard let route = route(of: request) else { return ["/version", "/metrics", "/livez", "/readyz"].contains(request.path) }
        switch KeyNamespace.treatment(of: route.procedure) {
        case .refused: return false
        case .passed: return true
        // A member takes a WebSocket that closes without a message for an empty request, and a body for its first frames.
        case .rewritten: return !request.offersWebSocket || (route.procedure == .watch && request.body.isEmpty)
        }
    }

    private func answer(_ exchange: HTTPExchange, with list: EventLoopFuture<MemberListResponse>, _ route: GatewayRoute) {
        list.hop(to: eventLoop).assumeIsolated().whenComplete { [self] result in
            var text = ByteWriter(capacity: 256)
            let write = { (bytes: UnsafeRawBufferPointer) in try JSONFieldWriter.write(bytes, route.response, into: &text) }
            guard (try? result.get().encoded().withUnsafeBytes(write)) != nil else {
                return refuse(exchange, 503, .init(.unavailable, "quorate proxy: shutting down"))
            }
            answer(exchange, 200, text.array())
        }
    }

    // MARK: What is open for long

    /// Tunnels, long polls, streams and waiters for locks. Each has a connection to a member beyond
    /// ``ForwardingSettings/upstreamHTTP1Connections``: they must not keep out the request that ends their wait.
    var lastingCount: Int { longLived.count + queued.count }
    /// Of one event loop, and half of that for one client connection. More are refused with 503.
    private static let mostLasting = 4_096

    private func admitsLasting(_ exchange: HTTPExchange) -> Bool {
        let own = lastingByClient[ObjectIdentifier(exchange.connection)] ?? 0
        guard lastingCount >= Self.mostLasting || own >= Self.mostLasting / 2 else { return true }
        exchange.respond(status: 503, text: "quorate proxy: too many connections are open\n")
        return false
    }

    private func openTunnel(_ exchange: HTTPExchange, _ kind: HTTPRequestKind) {
        guard admitsLasting(exchange) else { return }
        let tunnel = Tunnel(self, exchange, kind)
        longLived[ObjectIdentifier(tunnel)] = tunnel
        beganLasting(tunnel)
        start(tunnel)
    }

    private func beganLasting(_ user: any ForwardedExchange) {
        lastingByClient[ObjectIdentifier(user.client), default: 0] += 1
        if progressTimer == nil { scheduleProgress() }
    }

    private func scheduleProgress() {
        progressTimer = DelayedCall(eventLoop, settings.watches.progressInterval.duration) { [weak self] in
            guard let self else { return }
            progressTimer = nil
            for user in Array(longLived.values) { user.intervalPassed() }
            if !longLived.isEmpty { scheduleProgress() }
        }
    }

    func ended(_ user: any ForwardedExchange) {
        let (id, client) = (ObjectIdentifier(user), ObjectIdentifier(user.client))
        brief[id] = nil
        guard longLived.removeValue(forKey: id) != nil || queued.remove(id) != nil else { return }
        lastingByClient[client] = lastingByClient[client].flatMap { $0 > 1 ? $0 - 1 : nil }
    }

    func endpointLeft(_ id: EndpointID, _ reason: LeaveReason) {
        for user in Array(longLived.values) + Array(brief.values) where user.call.endpoint == id {
            // A watch stays for now. With fresh progress, it can resume later in spite of an earlier compaction.
            if reason.isLag { user.intervalPassed() }
            user.call.endpointLeft(reason, wasSent: user.wasSent, user)
        }
    }

    func viewChanged() { for user in Array(longLived.values) + Array(brief.values) { user.call.viewChanged(user) } }

    /// HTTP/1.1 has no ping that could show whether a connection still works.
    func endpointReturned(_ id: EndpointID) { endpointLeft(id, .delayed) }

    func clusterChanged() {
        for user in Array(longLived.values) + Array(brief.values) {
            user.call.endpointLeft(.wrongCluster, wasSent: user.wasSent, user)
        }
    }

    func endpointRemoved(_ id: EndpointID) {}

    /// Ends what has no end of its own, so that its clients go elsewhere.
    func drain() {
        for user in Array(longLived.values) { user.end(.shuttingDown) }
        v2?.drain()
    }

    func recorder(for exchange: HTTPExchange) -> RequestRecorder? {
        guard let tell = settings.requestEnded else { return nil }
        let request = exchange.request
        let name = "\(request.method) \(request.path)"
        let recorder = RequestRecorder(exchange.connection, eventLoop, name: name, isGRPC: false, tell)
        recorder.requestBytes(request.body.count)
        return recorder
    }

    private func refuse(_ exchange: HTTPExchange, _ kind: HTTPRequestKind, _ refusal: ClientAccess.Refusal) {
        let status: GRPCStatus = settings.status(refusing: refusal)
        let code: Int = status.code == .unavailable ? 503 : 403
        if kind.isGatewayCall || kind.isV2 { return refuse(exchange, code, .init(status.code, status.message)) }
        // Patroni begins with /version. It logs a text, but replaces the message of an error in JSON.
        answer(
            exchange, code, fields: [HTTPField("content-type", "text/plain; charset=utf-8")], Array((status.message + "\n").utf8))
    }

    private func refuse(_ exchange: HTTPExchange, _ status: Int, _ refusal: JSONRelay.Refusal) {
        answer(exchange, status, refusal.body)
    }

    private func answer(_ exchange: HTTPExchange, _ status: Int, fields: [HTTPField] = [.jsonContent], _ body: [UInt8]) {
        let recorder = recorder(for: exchange)
        recorder?.answered(status)
        recorder?.finish()
        exchange.respond(status: status, fields: fields, body: body)
    }
}

extension HTTPField {
    static var jsonContent: HTTPField { HTTPField("content-type", "application/json") }
}
