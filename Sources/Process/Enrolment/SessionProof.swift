import HTTP
import NIOCore
import TLS

/// Adds a proof of the TLS session to a connection's first request. Belongs between the TLS handler and the HTTP handlers.
final class SessionProof: ChannelInboundHandler {
    typealias InboundIn = NIOAny

    private let prove: EnrolmentClient.Prover?
    weak var connection: HTTP1ClientConnection?
    private(set) var binding: [UInt8]?

    init(_ prove: EnrolmentClient.Prover?) { self.prove = prove }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let prove, let binding = (event as? TLSEstablished)?.channelBinding {
            self.binding = binding
            connection?.addToUnsentRequest(HTTPField(EnrolmentClient.proofField, prove(binding)))
        }
        context.fireUserInboundEventTriggered(event)
    }
}
