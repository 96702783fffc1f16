import Enrolment
import NIOCore
import TLS
import Telemetry

/// Closes a peer connection whose certificate Quorate issued to a client or proxy, because one CA may serve both ports. It applies
/// without a `pki-dir` too, so that it protects the members that are not adopted yet. Belongs directly behind the TLS handler.
public final class PeerPortGuard: ChannelInboundHandler {
    public typealias InboundIn = NIOAny

    private static let rejections: LinePace = LinePace(every: .seconds(1))

    private let log: Log
    /// Closing may take a while, and no request may pass meanwhile.
    private var isRejected: Bool = false

    public init(_ log: Log) { self.log = log }

    public func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if !isRejected { context.fireChannelRead(data) }
    }

    public func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard let identity = (event as? TLSEstablished)?.identity,
            [Holder.clientOrganization, ProxyCredentials.organization].contains(identity.organization)
        else { return context.fireUserInboundEventTriggered(event) }
        isRejected = true
        if Self.rejections.next() != nil {
            log.warn(
                "rejected a client's or proxy's certificate on the peer port",
                ["common-name": .string(identity.commonName), "unit": .string(identity.unit)])
        }
        context.close(promise: nil)
    }
}
