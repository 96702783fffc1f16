import NIOCore

/// Carries one ``HTTP2ServerSession`` on a channel: one flush per burst of reads, timers, and the connection's end.
final class HTTP2ServerConnection: ChannelInboundHandler, HTTP2Connection, ServedConnection {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The states of a connection, in order. Each owns the timer that leads out of it.
    private enum Life {
        case open
        /// The client was told to open no more streams here. The timer sends the final GOAWAY if the client does not answer the ping that
        /// followed.
        case draining(DelayedCall)
        /// The session has its last frames to send. The timer closes the connection of a client that does not take them.
        case ending(DelayedCall)
        /// All was sent, and the sending side is closed, so that the client gets to read it. The timer closes the rest.
        case halfClosed(DelayedCall)
        case closing
        case closed

        var timer: DelayedCall? {
            switch self {
            case .draining(let timer), .ending(let timer), .halfClosed(let timer): timer
            case .open, .closing, .closed: nil
            }
        }
    }

    /// What pings of this server carry, so that answers are told apart.
    private enum PingPayload {
        static let keepalive: UInt64 = 0x6b65_6570_616c_6976
        static let draining: UInt64 = 0x6472_6169_6e69_6e67
    }

    let session: HTTP2ServerSession
    var indexInLoop = 0
    private let loop: ServerLoop
    /// nil before the handler is in a pipeline, and once the connection is closed.
    private(set) var context: ChannelHandlerContext?
    private var life = Life.open
    var activity = ConnectionActivity()
    private var keepalive: KeepaliveSchedule
    private var keepaliveTimer: DelayedCall?
    /// Runs until the first SETTINGS.
    private var settingsTimer: DelayedCall?
    /// Runs while a header block is open at the end of a burst of reads, for the stream it belongs to.
    private var openHead: (stream: Int32, timer: DelayedCall)?

    /// Runs while requests or responses wait for memory.
    private var memoryTimer: DelayedCall?
    /// Runs while the connection is not read because of its resets.
    private var readTimer: DelayedCall?

    var output: LoopOutput { loop.output }

    var isWriting: Bool {
        switch life {
        case .open, .draining, .ending: true
        case .halfClosed, .closing, .closed: false
        }
    }

    init(loop: ServerLoop, connection: ConnectionInfo, sink: any HTTP2RequestSink) {
        self.loop = loop
        let now = loop.now
        session = HTTP2ServerSession(
            connection: connection, limits: loop.configuration.http2, sink: sink, pool: loop.streamPool, counters: loop.counters,
            now: now)
        keepalive = KeepaliveSchedule(loop.configuration.http2.keepalive, now: now)
        session.owner = self
    }

    deinit {
        session.owner = nil
        cancelTimers()
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        loop.add(self)
        settingsTimer = schedule(loop.configuration.prefaceTimeout) { connection in
            connection.loop.counters.add(.prefaceTimeouts)
            connection.closeNow()
        }
        keepaliveStep()
        flushOutput()
    }

    func handlerRemoved(context: ChannelHandlerContext) { connectionEnded() }

    func channelInactive(context: ChannelHandlerContext) {
        connectionEnded()
        context.fireChannelInactive()
    }

    private func connectionEnded() {
        guard context != nil else { return }
        context = nil
        cancelTimers()
        life = .closed
        loop.remove(self)
        session.abandon()
        // The channel tells of no end of the burst any more. Not at once: the sink may be on the stack.
        if exchange(&activity.isReading, with: false) {
            loop.eventLoop.assumeIsolated().execute { [sink = session.sink] in sink.readCompleted() }
        }
    }

    private func cancelTimers() {
        for timer in [life.timer, keepaliveTimer, settingsTimer, openHead?.timer, memoryTimer, readTimer] { timer?.cancel() }
        (keepaliveTimer, settingsTimer, openHead, memoryTimer, readTimer) = (nil, nil, nil, nil, nil)
    }

    // MARK: Reading

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard isWriting else { return }
        activity.isReading = true
        let now = loop.now
        keepalive.readSomething(now: now)
        unwrapInboundIn(data).withUnsafeReadableBytes { session.receive($0, now: now) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        if activity.isReading {
            session.sink.readCompleted()
            activity.isReading = false
            watchHeads()
            if let pause = session.readPause(now: loop.now) { pauseReading(for: pause) }
        }
        flushOutput()
        context.fireChannelReadComplete()
    }

    private func pauseReading(for pause: Duration) {
        guard let context, readTimer == nil else { return }
        try? context.channel.syncOptions?.setOption(.autoRead, value: false)
        readTimer = schedule(pause) { connection in
            connection.readTimer = nil
            try? connection.context?.channel.syncOptions?.setOption(.autoRead, value: !connection.session.isTerminating)
        }
    }

    /// The session says GOAWAY next.
    func clientBrokeTheRules(_ violation: ProtocolViolation) {
        loop.counters.add(.protocolErrors)
        loop.report(.info, session.connection, "HTTP/2 connection closed: \(violation.text)")
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        loop.report(.debug, session.connection, "connection error: \(error)")
        closeNow()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let identified = event as? PeerIdentityEvent { session.connection.identity = identified.identity }
        if event is ChannelShouldQuiesceEvent { drain() }
        context.fireUserInboundEventTriggered(event)
    }

    // MARK: Writing

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { flushOutput() }
        context.fireChannelWritabilityChanged()
    }

    func produce(into target: UnsafeMutableRawBufferPointer) -> Int { session.produce(into: target) }

    // MARK: Timers

    private func schedule(_ delay: Duration, _ body: @escaping (HTTP2ServerConnection) -> Void) -> DelayedCall {
        // Unowned: every timer is cancelled before the connection goes away, and weak references make every retain of it slow.
        DelayedCall(loop.eventLoop, delay) { [unowned self] in
            if context != nil { body(self) }
        }
    }

    /// After a burst of reads: a timer is needed no longer for SETTINGS that have come, and from now on for a header block that is open.
    private func watchHeads() {
        if session.wire.sawSettings, let timer = settingsTimer {
            timer.cancel()
            settingsTimer = nil
        }
        let stream = session.wire.openHeadStream
        guard stream != openHead?.stream else { return }
        openHead?.timer.cancel()
        openHead = stream.map { stream in
            let timer = schedule(loop.configuration.headerTimeout) { connection in
                connection.loop.counters.add(.headerTimeouts)
                connection.closeNow()
            }
            return (stream, timer)
        }
    }

    func startTicking() {
        guard memoryTimer == nil, context != nil else { return }
        memoryTimer = schedule(HTTP2ServerSession.tickInterval) { connection in
            connection.memoryTimer = nil
            if connection.session.tick() { connection.startTicking() }
        }
    }

    private func keepaliveStep() {
        let delay: UInt64
        switch keepalive.step(now: loop.now) {
        case .wait(let nanoseconds): delay = nanoseconds
        case .ping(let askAgainAfter):
            session.ping(PingPayload.keepalive)
            delay = askAgainAfter
        case .giveUp:
            loop.counters.add(.keepaliveTimeouts)
            loop.report(.info, session.connection, "connection closed: keepalive ping timed out")
            closeNow()
            return
        }
        keepaliveTimer = schedule(.nanoseconds(Int64(clamping: delay))) { $0.keepaliveStep() }
    }

    // MARK: The end

    /// The client answered a ping of ``HTTP2ServerSession/ping(_:)``.
    func pingAnswered(_ payload: UInt64) {
        if payload == PingPayload.draining, case .draining = life { session.finishDraining() }
    }

    var openRequests: [OpenRequest] {
        session.streams.all.filter(\.requestEnded).map { stream in
            OpenRequest(
                number: Int(stream.id), target: stream.header(":path").map { String(decoding: $0, as: UTF8.self) } ?? "",
                awaitsResponse: stream.request.isAnnounced && !stream.request.isHeld && !stream.hasResponse)
        }
    }

    /// The final GOAWAY tells the client which of its requests were not processed.
    func cutOff() {
        if isWriting, !session.isTerminating {
            session.finishDraining()
            flushOutput()
        }
        closeNow()
    }

    func drain() {
        if case .halfClosed(let timer) = life, session.clientIsLeaving {
            timer.cancel()
            life = .halfClosed(schedule(loop.configuration.lingerTimeout) { $0.closeNow() })
        }
        guard case .open = life, context != nil else { return }
        let timer = schedule(loop.configuration.lingerTimeout) { connection in
            connection.session.finishDraining()
            connection.flushOutput()
        }
        life = .draining(timer)
        session.announceDraining()
        // Streams that the client opened before it read the notice arrive before its answer to this ping.
        session.ping(PingPayload.draining)
        flushOutput()
    }

    /// Closes once the session has said its last word: the sending side first, so that the client gets to read it, and the rest after a
    /// moment. A client that does not even take that is closed as soon.
    ///
    /// A client that has sent GOAWAY itself may take long to read the last response. Closing before it has would reset the connection, and
    /// the kernel would drop the rest.
    func outputWasFlushed() {
        guard isWriting, let context else { return }
        let isFinished = session.isFinished
        guard isFinished || session.isTerminating else { return }
        let timer: DelayedCall
        if case .ending(let running) = life {
            timer = running
        } else {
            life.timer?.cancel()
            let isReadingOn = session.clientIsLeaving && !session.isTerminating && !loop.isDraining
            timer = schedule(isReadingOn ? loop.configuration.http1.idleTimeout : loop.configuration.lingerTimeout) {
                $0.closeNow()
            }
            life = .ending(timer)
            // Nothing that it says counts any more, and it may be flooding.
            if session.isTerminating { try? context.channel.syncOptions?.setOption(.autoRead, value: false) }
        }
        guard isFinished else { return }
        life = .halfClosed(timer)
        context.close(mode: .output, promise: nil)
    }

    func closeNow() {
        guard let context else { return }
        life.timer?.cancel()
        life = .closing
        context.close(promise: nil)
    }
}
