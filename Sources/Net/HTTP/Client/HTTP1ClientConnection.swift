import NIOCore
import NIOHTTP1

/// Receives the response to one HTTP/1.1 request. All calls come on the connection's event loop.
public protocol HTTP1ResponseReceiver: AnyObject {
    /// Field names are in lower case. Interim responses (1xx) are skipped.
    func responseBegan(status: Int, fields: [HTTPField])
    func responseBody(_ bytes: ByteBuffer)
    /// All bytes of one burst of reads have been delivered.
    func responseReadCompleted()
    func responseEnded()
    /// Instead of ``responseEnded()``; nothing follows.
    func responseFailed(_ error: HTTP1ClientError)
    /// The connection accepts more of the request's body.
    func requestDrained()
}

extension HTTP1ResponseReceiver {
    public func responseReadCompleted() {}
    public func requestDrained() {}
}

/// One HTTP/1.1 connection to a server, for one request at a time. Confined to its event loop.
///
/// It closes after its first response unless it belongs to an ``HTTP1Pool``.
public final class HTTP1ClientConnection: ChannelInboundHandler {
    public typealias InboundIn = HTTPClientResponsePart
    public typealias OutboundOut = HTTPClientRequestPart

    let eventLoop: any EventLoop
    /// Called when a response is complete and the connection can be reused.
    var onIdle: (HTTP1ClientConnection) -> Void = { $0.close() }
    var onClose: ((HTTP1ClientConnection) -> Void)?
    /// TCP and TLS have been established.
    public private(set) var isConnected = false
    /// See ``DistanceAllowance``. It ends with the first response, because later requests need no handshakes.
    private(set) var allowance: Duration = .zero
    private var context: ChannelHandlerContext?
    /// Set once the connection is closing or closed.
    private var closeCause: HTTP1ClientError.Cause?
    private var timer: DelayedCall?

    private var receiver: (any HTTP1ResponseReceiver)?
    /// The request, until the connection is established.
    private var unsent: HTTP1ClientRequest?
    private(set) var progress = HTTP1ClientError.Progress.notSent
    /// More of the request's body may follow.
    private var requestIsOpen = false
    private var keepAlive = true
    private var isReading = true
    private var skipsInterim = false

    /// Begins to connect. A request may be sent at once.
    /// - Parameters:
    ///   - timeout: for TCP and TLS together.
    ///   - tcpLimit: a shorter one for TCP alone.
    ///   - source: the local address, with port 0; nil leaves it to the system.
    ///   - allowsForDistance: `timeout` and the limits of the first ``HTTP1Fetch`` grow with the round trip to the server.
    public init(
        to address: ConnectAddress, on eventLoop: any EventLoop, within timeout: Duration, tcpLimit: Duration? = nil,
        from source: SocketAddress? = nil, allowsForDistance: Bool = false,
        security: ClientTransportSecurity?
    ) {
        self.eventLoop = eventLoop
        close(after: timeout, .error(DialError.timedOut(address)))
        let began: NIODeadline = eventLoop.now
        address.connect(on: eventLoop, within: timeout, tcpLimit: tcpLimit, from: source) { [self] channel in
            guard isOpen else { throw ChannelError.ioOnClosedChannel }
            if allowsForDistance { allowance = DistanceAllowance.after(handshake: eventLoop.now - began) }
            try security?(channel)
            try channel.pipeline.syncOperations.addHTTPClientHandlers()
            try channel.pipeline.syncOperations.addHandler(self)
        }.assumeIsolated().whenFailure { [self] in closed(.error($0)) }
    }

    var isOpen: Bool { closeCause == nil }

    // MARK: Request

    /// Sends a request on a connection that carries none.
    /// - Parameter isOpen: The body continues with ``sendMore(_:)``: in chunks, unless the request has a `content-length`.
    public func send(_ request: HTTP1ClientRequest, isOpen: Bool = false, to receiver: any HTTP1ResponseReceiver) {
        eventLoop.assertInEventLoop()
        precondition(self.receiver == nil, "the connection already has a request")
        if let closeCause { return receiver.responseFailed(HTTP1ClientError(closeCause, .notSent)) }
        self.receiver = receiver
        progress = .notSent
        requestIsOpen = isOpen
        unsent = request
        if isConnected { writeRequest() }
    }

    /// Adds a field to the request that waits for the connection, for a value that depends on the TLS handshake.
    public func addToUnsentRequest(_ field: HTTPField) { unsent?.fields.append(field) }

    private func writeRequest() {
        timer?.cancel()
        guard let context, let request = unsent.take() else { return }
        progress = .sent
        context.send(request, isOpen: requestIsOpen)
    }

    /// The next chunk of an open request's body, or nil for its end. It is buffered until ``isConnected``.
    public func sendMore(_ chunk: ByteBuffer?) {
        guard requestIsOpen else { return }
        requestIsOpen = chunk != nil
        if progress != .notSent {
            context?.writeAndFlush(wrapOutboundOut(chunk.map { .body(.byteBuffer($0)) } ?? .end(nil)), promise: nil)
        } else if let chunk {
            unsent?.body.append(contentsOf: chunk.readableBytesView)
        }
    }

    /// False while much of the request waits for the server, until ``HTTP1ResponseReceiver/requestDrained()``.
    public var isWritable: Bool { context?.channel.isWritable ?? true }

    public func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { receiver?.requestDrained() }
        context.fireChannelWritabilityChanged()
    }

    // MARK: Response

    /// Pauses or resumes reading, for back-pressure.
    public func setReading(_ reads: Bool) {
        guard let context, reads != isReading else { return }
        isReading = reads
        context.channel.setOption(.autoRead, value: reads).whenFailure { _ in }
    }

    public func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard isOpen else { return }
        switch unwrapInboundIn(data) {
        case .head(let head):
            skipsInterim = head.status.code < 200
            guard !skipsInterim else { return }
            progress = .responseBegan
            keepAlive = head.isKeepAlive
            receiver?.responseBegan(status: Int(head.status.code), fields: head.fields)
        case .body(let bytes): receiver?.responseBody(bytes)
        case .end: if !skipsInterim { finishResponse() }
        }
    }

    public func channelReadComplete(context: ChannelHandlerContext) {
        receiver?.responseReadCompleted()
        context.fireChannelReadComplete()
    }

    private func finishResponse() {
        if exchange(&requestIsOpen, with: false) { keepAlive = false }
        allowance = .zero
        let receiver = receiver.take()
        // The last bytes may have arrived while reading was paused. The next response must not inherit that.
        setReading(true)
        receiver?.responseEnded()
        if keepAlive, isOpen { onIdle(self) } else { close() }
    }

    // MARK: Life cycle

    public func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    public func handlerRemoved(context: ChannelHandlerContext) { closed(.closedByServer) }

    public func errorCaught(context: ChannelHandlerContext, error: any Error) {
        close(error is HTTPParserError ? .malformed("\(error)") : .error(error))
    }

    public func channelActive(context: ChannelHandlerContext) {
        if isOpen {
            isConnected = true
            writeRequest()
            if requestIsOpen, isWritable { receiver?.requestDrained() }
        }
        context.fireChannelActive()
    }

    public func channelInactive(context: ChannelHandlerContext) {
        closed(.closedByServer)
        context.fireChannelInactive()
    }

    /// Closes the connection. A request in flight fails.
    public func close() { close(.closedByClient) }

    /// Closes the connection without calling the receiver again.
    public func abandon() {
        receiver = nil
        close()
    }

    /// Closes the connection unless it is established or sends a request first.
    func close(after delay: Duration, _ cause: HTTP1ClientError.Cause) {
        timer?.cancel()
        timer = DelayedCall(eventLoop, delay, extendedBy: { [self] in allowance }, { [self] in close(cause) })
    }

    private func close(_ cause: HTTP1ClientError.Cause) {
        guard isOpen else { return }
        closeCause = cause
        if let context { context.close(promise: nil) } else { closed(cause) }
    }

    /// The channel is closed, or there is none. The first cause counts.
    private func closed(_ cause: HTTP1ClientError.Cause) {
        let cause = closeCause ?? cause
        closeCause = cause
        context = nil
        unsent = nil
        timer.take()?.cancel()
        receiver.take()?.responseFailed(HTTP1ClientError(cause, progress))
        onClose.take()?(self)
    }
}

extension ChannelHandlerContext {
    /// - Parameter isOpen: More of the body follows.
    func send(_ request: HTTP1ClientRequest, isOpen: Bool) {
        var head = HTTPRequestHead(version: .http1_1, method: HTTPMethod(rawValue: request.method), uri: request.target)
        for field in request.fields { head.headers.add(name: field.name, value: field.value) }
        write(NIOAny(HTTPClientRequestPart.head(head)), promise: nil)
        if !request.body.isEmpty {
            write(NIOAny(HTTPClientRequestPart.body(.byteBuffer(ByteBuffer(bytes: request.body)))), promise: nil)
        }
        if !isOpen { write(NIOAny(HTTPClientRequestPart.end(nil)), promise: nil) }
        flush()
    }
}

extension HTTPResponseHead {
    var fields: [HTTPField] { headers.map { HTTPField($0.name.lowercased(), $0.value) } }
}
