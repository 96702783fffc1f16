import NIOCore

/// What the first bytes of a connection say it speaks.
enum DetectedProtocol: Equatable {
    case undecided
    case http2
    case http1
    case garbage

    /// HTTP/2's client connection preface (RFC 9113, section 3.4).
    static let preface: StaticString = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

    /// Decides as early as the bytes allow: what differs from the preface and begins like a method is HTTP/1.
    init(firstBytes bytes: UnsafeRawBufferPointer) {
        guard let first = bytes.first else {
            self = .undecided
            return
        }
        let preface = UnsafeRawBufferPointer(start: Self.preface.utf8Start, count: Self.preface.utf8CodeUnitCount)
        let compared = min(bytes.count, preface.count)
        if zip(bytes.prefix(compared), preface).allSatisfy({ $0 == $1 }) {
            self = compared == preface.count ? .http2 : .undecided
        } else {
            self = UInt8(ascii: "A")...UInt8(ascii: "Z") ~= first ? .http1 : .garbage
        }
    }
}

/// Waits for the first bytes, puts the right handlers in its place and hands them what has arrived.
final class ProtocolDetector: ChannelInboundHandler, RemovableChannelHandler, ServedConnection {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let loop: ServerLoop
    private let connection: ConnectionInfo
    private let application: ServerApplication
    var indexInLoop = 0
    private var context: ChannelHandlerContext?
    private var received: ByteBuffer?
    private var timer: DelayedCall?
    private var decided = false
    private var isDraining = false
    /// Monotonic nanoseconds.
    private let opened: UInt64

    init(loop: ServerLoop, connection: ConnectionInfo, application: ServerApplication) {
        self.loop = loop
        self.connection = connection
        self.application = application
        opened = loop.now
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        loop.add(self)
        if !connection.isEncrypted || context.channel.isActive { startTimer() }
    }

    /// A TLS handshake has its own time limit, which leaves out its wait for a turn.
    func channelActive(context: ChannelHandlerContext) {
        if timer == nil, !decided { startTimer() }
        context.fireChannelActive()
    }

    private func startTimer() {
        timer = DelayedCall(loop.eventLoop, loop.configuration.prefaceTimeout) { [weak self] in
            guard let self, !self.decided else { return }
            self.loop.counters.add(.prefaceTimeouts)
            self.closeNow()
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) { ended() }

    func channelInactive(context: ChannelHandlerContext) {
        ended()
        context.fireChannelInactive()
    }

    private func ended() {
        guard context != nil else { return }
        context = nil
        decided = true
        timer?.cancel()
        timer = nil
        loop.remove(self)
    }

    func flushOutput() {}

    /// A connection that has just come is about to ask something, and is served yet. One that has long been silent has nothing to finish.
    func drain() {
        guard !isDraining else { return }
        isDraining = true
        let patience = loop.configuration.lingerTimeout - .nanoseconds(loop.now - opened)
        guard patience > .zero else { return closeNow() }
        timer?.cancel()
        timer = DelayedCall(loop.eventLoop, patience) { [weak self] in self?.closeNow() }
    }

    func closeNow() {
        decided = true
        context?.close(promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !decided else { return }
        var arrived = unwrapInboundIn(data)
        if received == nil { received = arrived } else { received?.writeBuffer(&arrived) }
        switch received?.withUnsafeReadableBytes({ DetectedProtocol(firstBytes: $0) }) {
        case nil, .undecided: return
        case .http2: if connection.isRestricted { refuse(context) } else { becomeHTTP2(context) }
        case .http1:
            guard let router = connection.isRestricted ? application.restricted : application.http1 else {
                return refuse(context)
            }
            becomeHTTP1(context, router)
        case .garbage: refuse(context)
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let identified = event as? PeerIdentityEvent {
            connection.identity = identified.identity
            loop.identified(connection, context.channel)
        }
        if let restricted = event as? RestrictedConnectionEvent {
            (connection.isRestricted, connection.identity) = (true, restricted.identity)
            connection.maximumBodyBytes = restricted.maximumBodyBytes
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        loop.report(.debug, connection, "connection error: \(error)")
        context.close(promise: nil)
    }

    private func refuse(_ context: ChannelHandlerContext) {
        decided = true
        loop.counters.add(.garbageConnections)
        loop.report(.info, connection, "connection closed: the request is not HTTP")
        context.close(promise: nil)
    }

    private func becomeHTTP2(_ context: ChannelHandlerContext) {
        let handler = HTTP2ServerConnection(loop: loop, connection: connection, sink: application.http2)
        become(context, handler) { try context.pipeline.syncOperations.addHandler(handler, position: .after(self)) }
    }

    private func becomeHTTP1(_ context: ChannelHandlerContext, _ router: any HTTPRouter) {
        let handler = HTTP1ConnectionHandler(loop: loop, connection: connection, router: router)
        become(context, handler) { try context.pipeline.syncOperations.addHandler(handler, position: .after(self)) }
    }

    private func become(_ context: ChannelHandlerContext, _ successor: any ServedConnection, install: () throws -> Void) {
        decided = true
        do { try install() } catch {
            context.close(promise: nil)
            return
        }
        handOver(context)
        if isDraining { successor.drain() }
    }

    private func handOver(_ context: ChannelHandlerContext) {
        // The new handler is counted in this one's place.
        ended()
        if let received { context.fireChannelRead(wrapInboundOut(received)) }
        received = nil
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }
}
