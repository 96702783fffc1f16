import NIOCore
import Polling

// A listener responds to a ClientHello in the background, so that established connections come first, and nothing is computed for a client
// that has left. The rest of a handshake is not delayed, because the responses limit its rate.
extension TLSHandler {
    /// Charged for each queued handshake, which stays in the queue even if its connection closes.
    private static let queueOverhead: Int = 512
    /// Go's limit on a handshake message. It keeps one client from filling the queue.
    private static let mostQueuedBytes: Int = 64 << 10

    func receiveHello(_ context: ChannelHandlerContext, _ bytes: ByteBuffer) {
        guard case .server(let server, _) = side else { return }
        held.writeImmutableBuffer(bytes)
        guard let loop = context.eventLoop as? PollingEventLoop else { return processHello(context) }
        guard held.readableBytes <= Self.mostQueuedBytes else { return fail(context, .handshake("tls: oversized ClientHello")) }
        let charge: Int = bytes.readableBytes + (phase == .queued ? 0 : Self.queueOverhead)
        guard server.queuedBytes.tryEnter(charge) else { return fail(context, .tooManyHandshakes) }
        queuedBytes += charge
        guard exchange(&phase, with: .queued) != .queued else { return }
        // The whole limit applies from the first turn on, because this process may have been paused since it accepted the connection.
        let timeLeft: TimeAmount = session == nil ? TimeAmount(server.settings.handshakeTimeout) : deadline - loop.now
        stopTimer()
        loop.inBackground { [self] in
            server.queuedBytes.leave(exchange(&queuedBytes, with: 0))
            guard phase == .queued else { return false }
            startTimer(context, timeLeft)
            processHello(context)
            channelReadComplete(context: context)
            return true
        }
    }

    private func processHello(_ context: ChannelHandlerContext) {
        guard case .server(let server, let rules) = side else { return }
        phase = .handshaking
        if session != nil || open(context, server, rules) { advance(context, exchange(&held, with: ByteBuffer())) }
    }
}
