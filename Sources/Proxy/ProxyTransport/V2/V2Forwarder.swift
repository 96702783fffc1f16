import EtcdAPI
import Forwarding
import HTTP
import NIOCore
import V2API

/// Serves the v2 API on one event loop.
final class V2Forwarder {
    let balancer: LoopBalancer
    let upstreams: Upstreams
    let tokens: TokenKeeper
    let settings: ForwardingSettings
    let schedule: (@escaping () -> Void) -> Void
    private let service: V2Service
    private var waits: [ObjectIdentifier: V2Exchange] = [:]
    private var isDraining: Bool = false

    /// nil if requests for the v2 API are forwarded to the members.
    init?(balancer: LoopBalancer, upstreams: Upstreams, tokens: TokenKeeper, settings: ForwardingSettings) {
        guard let prefix = settings.v2Prefix else { return nil }
        (self.balancer, self.upstreams, self.tokens, self.settings) = (balancer, upstreams, tokens, settings)
        schedule = { [eventLoop = balancer.eventLoop] in eventLoop.assumeIsolated().execute($0) }
        service = V2Service(
            layout: V2Layout(prefix: (settings.namespace?.prefix ?? []) + prefix), isReadOnly: balancer.isReadOnly,
            proxyHasIdentity: settings.hasIdentity, schedule: schedule)
    }

    func respond(to exchange: HTTPExchange, _ recorder: RequestRecorder?) {
        let request: HTTPRequest = exchange.request
        if let clean = CleanPath(from: request.path) {
            recorder?.answered(301)
            recorder?.finish()
            return exchange.redirect(to: clean)
        }
        let transport: V2Exchange = V2Exchange(self, exchange, recorder)
        guard V2Service.servesKeys(at: request.path) else {
            return withProxies(exchange) { transport.respond($0.response(method: request.method, path: request.path)) }
        }
        service.respond(
            to: V2Service.Request(
                method: request.method, path: request.path, query: request.query, body: request.body, field: request.first),
            transport)
    }

    /// The advertised proxies, or else this one as the client has addressed it.
    private func withProxies(_ exchange: HTTPExchange, _ body: @escaping (V2Cluster) -> Void) {
        let scheme: String = exchange.connection.isEncrypted ? "https" : "http"
        let own: [(name: String, address: String)] = exchange.request.first("host").map { [("proxy", $0)] } ?? []
        guard let list = settings.memberList?() else { return body(V2Cluster(proxies: own, scheme: scheme)) }
        list.hop(to: balancer.eventLoop).assumeIsolated().whenComplete { result in
            let listed: [(name: String, address: String)]? = try? result.get().members.flatMap { member in
                member.clientURLs.map { (member.name, $0) }
            }
            body(V2Cluster(proxies: listed ?? own, scheme: scheme))
        }
    }

    /// False if the proxy is shutting down.
    func waitBegan(_ exchange: V2Exchange) -> Bool {
        waits[ObjectIdentifier(exchange)] = exchange
        return !isDraining
    }

    func waitEnded(_ exchange: V2Exchange) { waits[ObjectIdentifier(exchange)] = nil }

    /// Ends the waits, so that their clients go elsewhere.
    func drain() {
        isDraining = true
        for exchange in Array(waits.values) { exchange.abort() }
    }
}
