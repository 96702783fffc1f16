import NIOCore
import NIOHTTP1

/// Sends requests of its own on a new connection, and holds back `channelActive` meanwhile, as a TLS handshake does. It then leaves the pipeline.
public final class HTTP1Preflight: ChannelInboundHandler, RemovableChannelHandler {
    public typealias InboundIn = HTTPClientResponsePart

    public enum Step {
        case send(HTTP1ClientRequest)
        /// The later handlers get the connection.
        case proceed
        case close
    }

    /// A longer body closes the connection.
    private static let longestBody: Int = 64 << 10

    private let first: HTTP1ClientRequest
    private let next: (HTTPResponse, _ keepsAlive: Bool) -> Step
    private let encoder = HTTPRequestEncoder()
    private let decoder = ByteToMessageHandler(HTTPResponseDecoder())
    /// nil unless a response is arriving.
    private var response: HTTPResponse?
    private var keepsAlive: Bool = true

    /// Adds the handler behind the transport security.
    /// - Parameter next: Has to return ``Step/close`` if the server does not keep the connection alive.
    public static func add(
        to channel: any Channel, first: HTTP1ClientRequest, next: @escaping (HTTPResponse, _ keepsAlive: Bool) -> Step
    ) throws {
        let preflight = HTTP1Preflight(first, next)
        try channel.pipeline.syncOperations.addHandlers(preflight.encoder, preflight.decoder, preflight)
    }

    private init(_ first: HTTP1ClientRequest, _ next: @escaping (HTTPResponse, _ keepsAlive: Bool) -> Step) {
        self.first = first
        self.next = next
    }

    public func channelActive(context: ChannelHandlerContext) { context.send(first, isOpen: false) }

    public func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head):
            response = HTTPResponse(status: Int(head.status.code), fields: head.fields)
            keepsAlive = head.isKeepAlive
        case .body(let bytes):
            guard let count = response?.body.count, count + bytes.readableBytes <= Self.longestBody else {
                response = nil
                return context.close(promise: nil)
            }
            response?.body += bytes.readableBytesView
        case .end:
            guard let response = response.take() else { return }
            perform(next(response, keepsAlive), context)
        }
    }

    private func perform(_ step: Step, _ context: ChannelHandlerContext) {
        switch step {
        case .send(let request): context.send(request, isOpen: false)
        case .close: context.close(promise: nil)
        case .proceed:
            let pipeline: ChannelPipeline.SynchronousOperations = context.pipeline.syncOperations
            pipeline.removeHandler(encoder, promise: nil)
            // The decoder leaves only after the read that is under way.
            pipeline.removeHandler(decoder).assumeIsolated().whenSuccess {
                guard context.channel.isActive else { return }
                context.fireChannelActive()
                pipeline.removeHandler(context: context, promise: nil)
            }
        }
    }
}
