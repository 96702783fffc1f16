import Budget
import NIOCore

/// Collects HTTP/1 requests with bounded headers and bodies, and writes their responses: one after the other, however many the client sends.
final class HTTP1ConnectionHandler: ChannelDuplexHandler, RemovableChannelHandler, ServedConnection {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum State {
        /// Waiting for a request's head.
        case idle
        /// The body is arriving, in `request`.
        case receiving
        case responding(HTTPExchange)
        /// The request was refused; what is left of it is not looked at.
        case refused
    }

    var indexInLoop = 0
    let loop: ServerLoop
    private let connection: ConnectionInfo
    private let router: any HTTPRouter
    private(set) var context: ChannelHandlerContext?
    var state = State.idle
    private var parser: HTTP1RequestParser
    /// What has come and is not parsed: the beginning of a line, or the requests behind the one that is being answered.
    private var input = ByteBuffer()
    private var isParsing = false
    /// So much may wait behind a request before the socket is left alone. Not to read at all until it is answered would cost two calls of the
    /// kernel for each.
    private static let inputReadAhead = 16 << 10
    /// What has come since the last response. A client that sends on and on is not read for longer than it takes others to read that response.
    private var ignoredBytes = 0
    private static let mostIgnoredBytes = 1 << 20
    /// The channel wants to read on, and the client has sent enough.
    private var readIsHeldBack = false
    private var request: HTTPRequest?
    /// Of the newest request.
    private(set) var requestNumber = 0
    /// The head and body of the request that is being received or answered.
    var requestBytes = 0
    private var charge = Charge()
    lazy var timeLimit = TimeLimit(of: self, on: loop.eventLoop)
    private var headHasBegun = false
    /// The time for the body is running.
    private var bodyIsAwaited = false
    var answer = HTTP1Response()
    /// The body of the request that is being answered is still arriving, in pieces.
    private(set) var bodyIsOpen = false
    private(set) var isClosing = false
    var isTakenOver = false
    /// The client has closed its sending side, and that has been taken note of.
    private(set) var hasAllInput = false
    /// It has, and requests from before wait.
    private var inputHasEnded = false
    /// The last response has left, and the connection is about to be closed.
    private var isSent = false

    init(loop: ServerLoop, connection: ConnectionInfo, router: any HTTPRouter) {
        self.loop = loop
        self.connection = connection
        self.router = router
        parser = HTTP1RequestParser(loop.configuration.http1)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        loop.add(self)
        // A client that has closed its sending side may wait for its answer all the same.
        try? context.channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        connectionEnded()
        if readIsHeldBack { context.read() }
    }

    func channelInactive(context: ChannelHandlerContext) {
        connectionEnded()
        context.fireChannelInactive()
    }

    func connectionEnded() {
        guard context != nil else { return }
        context = nil
        input = ByteBuffer()
        _ = answer.take()
        chargeInput()
        timeLimit.end()
        loop.remove(self)
        let before = state
        state = .refused
        if case .responding(let exchange) = before, !isTakenOver { exchange.cancelled() }
    }

    // MARK: Reading

    func chargeInput() {
        charge.set(context == nil ? 0 : input.readableBytes + parser.bytesOfHead + requestBytes, on: connection.account)
    }

    /// False if the request has been refused.
    private func keep(_ count: Int) -> Bool {
        guard connection.account.admitsLarge(count) || requestBytes + count <= HTTP2Limits.smallBytes else {
            connection.account.report(.refused, cause: "request")
            refuse(status: 429, text: ClientAccount.refusalText + "\n")
            return false
        }
        requestBytes += count
        chargeInput()
        return true
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        loop.counters.add(.bytesReceived, bytes.readableBytes)
        if case .refused = state {
            ignoredBytes += bytes.readableBytes
            return
        }
        input.discardReadBytes()
        if input.readableBytes == 0 { input = bytes } else { input.writeBuffer(&bytes) }
        parse()
    }

    func read(context: ChannelHandlerContext) {
        if hasEnoughInput { readIsHeldBack = true } else { context.read() }
    }

    /// Where the client offers another protocol, what it sends next may belong to whoever takes the connection over.
    private var hasEnoughInput: Bool {
        if case .refused = state { return ignoredBytes >= Self.mostIgnoredBytes }
        if case .idle = state, !isWritable { return input.readableBytes >= Self.inputReadAhead }
        guard case .responding(let exchange) = state, !isClosing else { return false }
        if bodyIsOpen { return !isWritable }
        return input.readableBytes >= Self.inputReadAhead || exchange.request.first("upgrade") != nil
    }

    /// Goes through what has come, as far as requests may follow each other.
    private func parse() {
        // An answer from within lets the loop below go on.
        guard !isParsing else { return }
        isParsing = true
        defer {
            isParsing = false
            chargeInput()
        }
        do throws(HTTP1Malformed) {
            while mayParse, let part = try parser.next(&input) { take(part) }
        } catch {
            return refuse(error)
        }
        // The buffer goes back to where it came from.
        if input.readableBytes == 0 { input = ByteBuffer() }
        if inputHasEnded, mayParse || input.readableBytes == 0 || needsItsClient { clientSendsNoMore() }
        if inputHasEnded, mayProbeClient { timeLimit.set(.milliseconds(500)) { $0.probeClient() } }
        armForInput()
    }

    /// Not at once: whoever has answered is still on the stack, and is not ready for the next request.
    func parseLater() {
        guard !isParsing, input.readableBytes > 0 || inputHasEnded else { return readOn() }
        loop.eventLoop.assumeIsolated().execute { [self] in
            if context != nil { parse() }
            readOn()
        }
    }

    private func readOn() {
        guard readIsHeldBack, !hasEnoughInput else { return }
        readIsHeldBack = false
        context?.read()
    }

    private var mayParse: Bool {
        switch state {
        // A client that takes no answers gets no more of them.
        case .idle: isWritable
        case .receiving: true
        case .responding: bodyIsOpen
        case .refused: false
        }
    }

    /// What has begun has to end in time. Most requests come whole, and need no timer.
    private func armForInput() {
        if case .receiving = state, !bodyIsAwaited {
            bodyIsAwaited = true
            armBodyTimeout()
        } else if case .idle = state, isWritable, !headHasBegun, input.readableBytes > 0 || parser.isWithinHead {
            headHasBegun = true
            timeLimit.set(loop.configuration.headerTimeout) { handler in
                handler.loop.counters.add(.headerTimeouts)
                // Without an answer: there is no request yet that it could belong to.
                handler.closeNow()
            }
        }
    }

    private func take(_ part: HTTP1RequestParser.Part) {
        switch (part, state) {
        case (.head(let head), .idle): begin(head)
        case (.body(let bytes), .receiving): receive(bytes)
        case (.end, .receiving): dispatch()
        case (.body(let bytes), .responding(let exchange)) where bodyIsOpen: hand(bytes, to: exchange)
        case (.end, .responding(let exchange)) where bodyIsOpen: hand(nil, to: exchange)
        default: break
        }
    }

    private func begin(_ head: HTTP1RequestHead) {
        loop.counters.add(.httpRequests)
        connection.traffic.requests += 1
        requestNumber += 1
        headHasBegun = false
        bodyIsAwaited = false
        let isOld = head.isOld
        answer = HTTP1Response(
            hasBody: head.method != "HEAD", isOld: isOld,
            keepsAlive: head.keepsAlive && !loop.isDraining && !connection.isRestricted)
        if !isOld, let complaint = head.complaint { return refuse(status: complaint.status, text: complaint.text) }
        guard keep(head.fields.reduce(head.target.utf8.count) { $0 + $1.name.utf8.count + $1.value.utf8.count + 32 }) else {
            return
        }
        let request = HTTPRequest(
            method: head.method, target: head.target, fields: head.fields, version: isOld ? .http10 : .http11)
        self.request = request
        state = .receiving
        bodyIsOpen = router.takesBodyInPieces(request)
        // Clients of HTTP/1.0 would take an interim response for the answer.
        let isExpected = !isOld && request.first("expect") != nil
        if bodyIsOpen {
            armBodyTimeout()
            if isExpected { proceed() }
            dispatch()
        } else if let length = request.first("content-length").flatMap({ Int($0) }),
            length > maximumBodyBytes
        {
            refuseBody()
        } else if isExpected {
            proceed()
        }
    }

    private var maximumBodyBytes: Int { connection.maximumBodyBytes ?? loop.configuration.http1.maximumBodyBytes }

    private func proceed() {
        context?.writeAndFlush(wrapOutboundOut(ByteBuffer(string: "HTTP/1.1 100 Continue\r\n\r\n")), promise: nil)
    }

    /// For the next 16 KiB of the body or, where it comes in pieces, for the next piece.
    func armBodyTimeout() {
        timeLimit.set(loop.configuration.http1.bodyTimeout) { handler in
            handler.loop.counters.add(.bodyTimeouts)
            if handler.bodyIsOpen { handler.closeNow() } else { handler.refuse(status: 408) }
        }
    }

    private func hand(_ piece: ByteBuffer?, to exchange: HTTPExchange) {
        if piece == nil {
            // Whoever has paused the body cannot undo that after its end.
            setReading(true)
            bodyIsOpen = false
        }
        if piece == nil || exchange.bodyMayPause { timeLimit.clear() } else { armBodyTimeout() }
        exchange.received(piece)
    }

    private func receive(_ bytes: ByteBuffer) {
        let length = (request?.body.count ?? 0) + bytes.readableBytes
        guard length <= maximumBodyBytes else { return refuseBody() }
        if HTTP1Limits.extendsBodyTimeout(received: request?.body.count ?? 0, adding: bytes.readableBytes) {
            bodyIsAwaited = false
        }
        if keep(bytes.readableBytes) { request?.body.append(contentsOf: bytes.readableBytesView) }
    }

    private func refuseBody() {
        loop.counters.add(.bodiesTooLarge)
        refuse(status: 413)
    }

    private func dispatch() {
        guard let request = request.take() else { return }
        if !bodyIsOpen { timeLimit.clear() }
        let exchange = HTTPExchange(request: request, connection: connection, writer: self)
        state = .responding(exchange)
        loop.route(exchange, to: router)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        loop.report(.debug, connection, "connection error: \(error)")
        context.close(promise: nil)
    }

    private func refuse(_ error: HTTP1Malformed) {
        loop.counters.add(.malformedHTTP1)
        loop.report(.info, connection, "HTTP/1 connection closed: \(error.reason)")
        if case .responding = state { return closeNow() }
        refuse(status: error.status)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let identified = event as? PeerIdentityEvent { connection.identity = identified.identity }
        if event is ChannelShouldQuiesceEvent { drain() }
        if case .inputClosed? = event as? ChannelEvent {
            // What it asked before is answered first.
            inputHasEnded = true
            parse()
        }
        context.fireUserInboundEventTriggered(event)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable, case .responding(let exchange) = state { exchange.becameWritable() }
        if context.channel.isWritable { parseLater() }
        context.fireChannelWritabilityChanged()
    }

    // MARK: The end

    private var needsItsClient: Bool { if case .responding(let exchange) = state { exchange.needsItsClient } else { false } }

    /// The client gets the answer it waits for. One that takes a stream has gone, for all that can be told: Go's servers cancel it too.
    private func clientSendsNoMore() {
        guard !isTakenOver, !hasAllInput else { return }
        hasAllInput = true
        answer.keepsAlive = false
        if isClosing, !isSent { return }
        if case .idle = state, queuedOutput > 0 { return closeOnceSent(ByteBuffer()) }
        guard case .responding(let exchange) = state, !exchange.isStreaming, !needsItsClient, !bodyIsOpen else {
            return closeNow()
        }
    }

    /// Answers what has not been understood, or not waited for, and closes.
    private func refuse(status: Int, text: String = "") {
        guard !isClosing else { return }
        state = .refused
        request = nil
        input = ByteBuffer()
        answer.keepsAlive = false
        let fields = text.isEmpty ? [] : [HTTPField("content-type", "text/plain; charset=utf-8")]
        writeHead(status: status, fields: fields, bodyLength: text.utf8.count)
        if answer.hasBody, !text.isEmpty { Array(text.utf8).withUnsafeBytes { writeBody($0) } }
        writeEnd()
    }

    func flushOutput() { context?.flush() }

    /// A request that has begun to arrive is answered yet, and a client that reads slowly gets the rest of its answer.
    func drain() {
        answer.keepsAlive = false
        guard case .idle = state, !headHasBegun, let context else { return }
        context.flush()
        // Behind all that is queued, and no part of any response.
        if queuedOutput > 0 { closeOnceSent(ByteBuffer()) } else { closeNow() }
    }

    func closeNow() {
        isClosing = true
        context?.close(promise: nil)
    }

    func closeOnceSent(_ last: ByteBuffer) {
        guard !isClosing, let context else { return }
        isClosing = true
        state = .refused
        input = ByteBuffer()
        armIdle()
        let sent = loop.eventLoop.makePromise(of: Void.self)
        sent.futureResult.assumeIsolated().whenComplete { [weak self] _ in self?.lastResponseWasSent() }
        context.writeAndFlush(wrapOutboundOut(last), promise: sent)
        readOn()
    }

    /// Closes the sending side, and the rest a moment later, so that the client gets to read it.
    private func lastResponseWasSent() {
        isSent = true
        guard let context, !hasAllInput else { return closeNow() }
        context.close(mode: .output, promise: nil)
        timeLimit.set(loop.configuration.lingerTimeout) { $0.closeNow() }
    }

    /// Closes a connection on which nothing happens: neither a request, nor that the client takes what waits for it.
    func armIdle(_ queuedBefore: Int = .max) {
        timeLimit.set(loop.configuration.http1.idleTimeout) { handler in
            let queued = handler.queuedOutput
            if queued > 0, queued < queuedBefore { handler.armIdle(queued) } else { handler.closeNow() }
        }
    }
}
