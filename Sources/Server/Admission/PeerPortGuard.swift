import Enrolment
import HTTP
import NIOCore
import TLS
import Telemetry

/// Keeps clients, proxies and removed hosts off the peer port, even if one CA serves both ports. It applies without a `pki-dir` too,
/// so that it protects the members that are not adopted yet. Belongs directly behind the TLS handler.
public final class PeerPortGuard: ChannelInboundHandler {
    public typealias InboundIn = NIOAny

    /// Serves a host whose key is revoked. From this status its member learns of the removal, and exits.
    public final class RemovedHosts: HTTPRouter {
        public init() {}

        public func respond(to exchange: HTTPExchange) {
            exchange.respond(status: 410, error: "this host was removed from the cluster")
        }
    }

    private static let rejections: LinePace = LinePace(every: .seconds(1))

    private let acceptsOnlyIssued: Bool
    private let revocation: RevocationGuard?
    private let log: Log
    /// Closing may take a while, and no request may pass meanwhile.
    private var isRejected: Bool = false

    /// - Parameter acceptsOnlyIssued: `--peer-cert-issued-only`
    public init(acceptsOnlyIssued: Bool, _ revocation: RevocationGuard?, _ log: Log) {
        (self.acceptsOnlyIssued, self.revocation, self.log) = (acceptsOnlyIssued, revocation, log)
    }

    public func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if !isRejected { context.fireChannelRead(data) }
    }

    public func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard let established = event as? TLSEstablished, let identity = established.identity, let keys = established.keys else {
            return context.fireUserInboundEventTriggered(event)
        }
        guard accepts(identity) else { return reject(identity, context) }
        if revocation?.isRevoked(key: keys.own) == true {
            context.fireUserInboundEventTriggered(RestrictedConnectionEvent(identity: identity, maximumBodyBytes: 64 << 10))
        }
        context.fireUserInboundEventTriggered(event)
    }

    private func accepts(_ identity: TLSPeerIdentity) -> Bool {
        if acceptsOnlyIssued { return identity.organization == Holder.memberOrganization }
        return ![Holder.clientOrganization, ProxyCredentials.organization].contains(identity.organization)
    }

    private func reject(_ identity: TLSPeerIdentity, _ context: ChannelHandlerContext) {
        isRejected = true
        if Self.rejections.next() != nil {
            log.warn(
                "rejected a client's or proxy's certificate on the peer port",
                ["common-name": .string(identity.commonName), "unit": .string(identity.unit)])
        }
        context.close(promise: nil)
    }
}
