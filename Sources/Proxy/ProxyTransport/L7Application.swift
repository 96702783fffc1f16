import EtcdClient
import Forwarding
import HTTP
import NIOCore

/// The proxy's HTTP half on one event loop: what clients ask, in HTTP/2 or HTTP/1.1, is answered by the members that the loop's
/// balancer chooses. Confined to that loop.
public final class L7Application {
    private let upstreams: Upstreams
    private let http1Upstreams: HTTP1Upstreams
    private let calls: CallForwarder
    private let plain: HTTP1Forwarder
    private let balancer: LoopBalancer

    /// - Parameters:
    ///   - pages: Asked first about every request that is not gRPC.
    ///   - security: For members behind `https` and `unixs`; without it these cannot be reached.
    public init(
        loop: ServerLoop, balancer: LoopBalancer, pages: any ProxyPages, settings: ForwardingSettings, security: MemberTransport?
    ) {
        self.balancer = balancer
        upstreams = Upstreams(balancer: balancer, output: loop.output, settings: settings, security: security)
        http1Upstreams = HTTP1Upstreams(balancer: balancer, settings: settings, security: security)
        let tokens = TokenKeeper(balancer) { [upstreams] token, id, completion in
            TokenRefresh.send(token, to: upstreams.route(to: id, .calls, owner: nil), completion: completion)
        }
        let v2: V2Forwarder? = V2Forwarder(balancer: balancer, upstreams: upstreams, tokens: tokens, settings: settings)
        plain = HTTP1Forwarder(
            balancer: balancer, upstreams: http1Upstreams, tokens: tokens, settings: settings, pages: pages, v2: v2)
        calls = CallForwarder(
            loop: loop, balancer: balancer, upstreams: upstreams, tokens: tokens, settings: settings, plain: plain)
        balancer.observe(upstreams)
        balancer.observe(http1Upstreams)
        balancer.observe(plain)
        balancer.observe(calls)
    }

    /// For `HTTPServer.make`. The application has to be kept as long as the server.
    public var serverApplication: ServerApplication { ServerApplication(http2: calls, http1: plain) }

    /// Ends long streams, so that their clients go elsewhere; short calls finish. Together with `HTTPServer.drain`.
    public func drain() {
        calls.drain()
        plain.drain()
    }

    /// Closes all connections to members, once the server is closed.
    public func close() {
        balancer.stopObserving(upstreams)
        balancer.stopObserving(http1Upstreams)
        balancer.stopObserving(plain)
        balancer.stopObserving(calls)
        upstreams.close()
        http1Upstreams.close()
    }
}
