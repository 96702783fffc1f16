import NIOCore
import Polling

/// Where a client connects to.
public enum ConnectAddress: Hashable, Sendable, CustomStringConvertible {
    case tcp(host: String, port: Int)
    case unix(path: String)

    public var description: String {
        switch self {
        case .tcp(let host, let port): host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
        case .unix(let path): "unix:\(path)"
        }
    }
}

/// Puts a transport security handler into a new connection's pipeline. It must pass on plain bytes, hold back `channelActive` until
/// the handshake is done, and fail the pipeline when the server cannot prove its name.
public typealias ClientTransportSecurity = @Sendable (any Channel) throws -> Void

/// How a connection to a server ended.
public struct ClientConnectionEnd: Equatable, Sendable {
    public enum Kind: Sendable {
        /// Ended before the connection was ready, even if TCP was connected.
        case connectFailed
        /// TCP, TLS or the server's first SETTINGS took too long.
        case connectTimedOut
        /// Closed by the server or the network, without a GOAWAY.
        case lost
        case pingTimedOut
        case protocolError
        /// The server said GOAWAY and all streams have ended.
        case goneAway
        /// ``HTTP2ClientConnection/drain()`` or ``HTTP2ClientConnection/close()``.
        case notNeeded
    }

    public var kind: Kind
    /// For the log.
    public var text: String

    init(_ kind: Kind, _ text: String) {
        self.kind = kind
        self.text = text
    }
}

/// Hears of one connection's life. Called on its event loop.
public protocol HTTP2ClientConnectionDelegate: AnyObject {
    /// The server's first SETTINGS are here.
    func connectionIsReady(_ connection: HTTP2ClientConnection)
    /// No further streams can be opened; those there are go on.
    func connectionIsDraining(_ connection: HTTP2ClientConnection)
    /// Exactly once, after the last stream closed.
    func connectionClosed(_ connection: HTTP2ClientConnection, _ end: ClientConnectionEnd)
    /// A ping has timed out. If this returns true, the connection stays open, and the delegate is asked again a second later.
    func connection(_ connection: HTTP2ClientConnection, mayStaySilentFor silence: Duration) -> Bool
}

extension HTTP2ClientConnectionDelegate {
    public func connection(_ connection: HTTP2ClientConnection, mayStaySilentFor silence: Duration) -> Bool { false }
}

/// One HTTP/2 connection to a server: connects, carries an ``HTTP2ClientSession``, pings, and ends. Confined to its event loop.
///
/// Requests may be opened before it is connected; if that fails they end as never processed.
public final class HTTP2ClientConnection: ChannelInboundHandler, HTTP2Connection {
    public typealias InboundIn = ByteBuffer
    public typealias OutboundOut = ByteBuffer

    /// The states of a connection, in order.
    private enum Life {
        /// TCP, or TLS, is not established.
        case connecting
        /// The server's first SETTINGS have not arrived.
        case awaitingSettings
        case ready
        /// The channel is being closed. The streams have not been told.
        case closing(ClientConnectionEnd)
        case closed(ClientConnectionEnd)
    }

    public let session: HTTP2ClientSession
    public let address: ConnectAddress
    /// The owner's own number for the connection.
    public var tag = 0
    /// TCP has been connected, even if the connection has failed since. False again if the network lost it before it was ready.
    public private(set) var wasAccepted: Bool = false
    /// The connection has closed, and the server had sent something, if only part of a TLS handshake.
    public private(set) var wasAnswered: Bool = false
    /// The time that timeouts gain with ``HTTP2ClientConfiguration/allowsForDistance``, once TCP is connected.
    public private(set) var allowance: Duration = .zero
    /// In nanoseconds of the event loop's clock.
    public private(set) var lastRead: UInt64 = 0
    /// A second user of an established connection. It gets the same calls as the delegate.
    public weak var borrower: (any HTTP2ClientConnectionDelegate)?
    let output: LoopOutput
    private let configuration: HTTP2ClientConfiguration
    private weak var delegate: (any HTTP2ClientConnectionDelegate)?
    private(set) var context: ChannelHandlerContext?
    private var life = Life.connecting
    var activity = ConnectionActivity()
    private var keepalive: KeepaliveSchedule
    /// The time limit for connecting, and from then on the next look at the keepalive.
    private var timer: DelayedCall?
    /// Runs while the session holds the answer to a ping back.
    private var pingAnswer: DelayedCall?
    static let measuringPingDelay = Duration.milliseconds(50)

    public init(
        to address: ConnectAddress, output: LoopOutput, pool: HTTP2ClientStreamPool,
        configuration: HTTP2ClientConfiguration = HTTP2ClientConfiguration(), delegate: (any HTTP2ClientConnectionDelegate)? = nil
    ) {
        self.address = address
        self.output = output
        self.configuration = configuration
        self.delegate = delegate
        session = HTTP2ClientSession(configuration: configuration, pool: pool)
        var policy = KeepalivePolicy()
        policy.pingAfterIdle = configuration.pingAfterIdle
        policy.pingTimeout = configuration.pingTimeout
        keepalive = KeepaliveSchedule(policy, now: output.now)
        session.owner = self
    }

    deinit {
        session.owner = nil
        pingAnswer?.cancel()
        timer?.cancel()
    }

    public var isReady: Bool { if case .ready = life { true } else { false } }

    /// Why the connection is closed. Known as soon as that is decided, and before its streams are told.
    public var end: ClientConnectionEnd? {
        switch life {
        case .connecting, .awaitingSettings, .ready: nil
        case .closing(let end), .closed(let end): end
        }
    }

    /// The connection is not closed, or about to be.
    private var isAlive: Bool {
        switch life {
        case .connecting, .awaitingSettings, .ready: true
        case .closing, .closed: false
        }
    }

    var isWriting: Bool {
        switch life {
        case .awaitingSettings, .ready: true
        case .connecting, .closing, .closed: false
        }
    }

    public var openStreams: Int { session.openStreams }
    /// Whether ``open(_:_:)`` would take a request.
    public var canOpen: Bool { isAlive && session.canOpen }

    /// Begins a request; nil if the connection takes no more. See ``HTTP2ClientSession/open(_:_:)``.
    public func open(_ receiver: any HTTP2ResponseReceiver, _ fill: (HeaderBlock) -> Void) -> HTTP2ClientStream? {
        canOpen ? session.open(receiver, fill) : nil
    }

    // MARK: Connecting

    /// Connects. To be called once.
    public func connect(_ security: ClientTransportSecurity? = nil) {
        // Unowned: the timer is cancelled before the connection goes away, and weak references make every retain of it slow.
        let extra: () -> Duration = { [unowned self] in allowance }
        timer = DelayedCall(output.eventLoop, configuration.connectTimeout, extendedBy: extra) { [unowned self] in
            close(.connectTimedOut, "no connection within \(configuration.connectTimeout)")
        }
        let began: NIODeadline = output.eventLoop.now
        address.connect(on: output.eventLoop, within: configuration.connectTimeout, tcpLimit: configuration.tcpTimeout) {
            [self] channel in
            // It was given up while it was being made.
            guard isAlive else { throw ChannelError.ioOnClosedChannel }
            wasAccepted = true
            if configuration.allowsForDistance { allowance = DistanceAllowance.after(handshake: output.eventLoop.now - began) }
            if let limit = configuration.tcpTimeout { (channel as? PolledChannel)?.limitSilence(to: limit) }
            try security?(channel)
            try channel.pipeline.syncOperations.addHandler(self)
        }.assumeIsolated().whenFailure { [self] error in
            let timedOut = if case .timedOut = error as? DialError { true } else { false }
            closed(timedOut ? .connectTimedOut : .connectFailed, "\(error)")
        }
    }

    public func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    public func handlerRemoved(context: ChannelHandlerContext) {
        closed(isReady ? .lost : .connectFailed, "the connection was closed")
    }

    public func channelActive(context: ChannelHandlerContext) {
        if case .connecting = life { life = .awaitingSettings }
        flushOutput()
        context.fireChannelActive()
    }

    public func channelInactive(context: ChannelHandlerContext) {
        closed(isReady ? .lost : .connectFailed, "the server closed the connection")
        context.fireChannelInactive()
    }

    // MARK: Reading

    public func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard isAlive else { return }
        activity.isReading = true
        let now = output.now
        lastRead = now
        keepalive.readSomething(now: now)
        unwrapInboundIn(data).withUnsafeReadableBytes { session.receive($0, now: now) }
    }

    public func channelReadComplete(context: ChannelHandlerContext) {
        if activity.isReading {
            activity.isReading = false
            if case .awaitingSettings = life, session.wire.sawSettings { becameReady() }
            // Not at once: what clients ask in the same turn of the loop goes out in the same write.
            output.markDirty(self)
            if session.holdsMeasuringPing, pingAnswer == nil, isAlive { answerPingLater() }
        }
        context.fireChannelReadComplete()
    }

    /// Answered at once, etcd pings for every request, which is one of a proxy's three wake-ups and writes. A late answer only makes it grant larger
    /// windows.
    private func answerPingLater() {
        pingAnswer = DelayedCall(output.eventLoop, Self.measuringPingDelay) { [unowned self] in
            pingAnswer = nil
            session.answerMeasuringPing()
        }
    }

    private func becameReady() {
        life = .ready
        timer?.cancel()
        if configuration.tcpTimeout != nil { (context?.channel as? PolledChannel)?.limitSilence(to: nil) }
        keepalive.readSomething(now: output.now)
        keepaliveStep()
        delegate?.connectionIsReady(self)
    }

    public func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if isAlive, !isReady, (error as? SocketError)?.isPeerSilent == true {
            wasAccepted = false
            return close(.connectTimedOut, "\(error)")
        }
        close(isReady ? .lost : .connectFailed, "\(error)")
    }

    // MARK: Writing

    public func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ChannelShouldQuiesceEvent { drain() }
        context.fireUserInboundEventTriggered(event)
    }

    public func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { flushOutput() }
        context.fireChannelWritabilityChanged()
    }

    func produce(into target: UnsafeMutableRawBufferPointer) -> Int { session.produce(into: target) }

    // MARK: Keeping it alive

    private func keepaliveStep() {
        let now = output.now
        // A server that asks nothing of a connection without streams need not answer pings on it.
        if session.openStreams == 0 { keepalive.readSomething(now: now) }
        let delay: UInt64
        switch keepalive.step(now: now) {
        case .wait(let nanoseconds): delay = nanoseconds
        case .ping(let askAgainAfter):
            session.ping()
            delay = askAgainAfter
        case .giveUp
        where (borrower ?? delegate)?.connection(self, mayStaySilentFor: .nanoseconds(now &- keepalive.lastRead)) == true:
            delay = 1_000_000_000
        case .giveUp: return close(.pingTimedOut, "no response to a ping within \(configuration.pingTimeout)")
        }
        timer = DelayedCall(output.eventLoop, .nanoseconds(Int64(clamping: delay))) { [unowned self] in
            if isAlive { keepaliveStep() }
        }
    }

    // MARK: The end

    func sessionIsDraining() {
        delegate?.connectionIsDraining(self)
        borrower?.connectionIsDraining(self)
    }

    /// Opens no more streams, and closes once the last one there is has ended.
    public func drain() {
        session.drain(.notNeeded)
        if !activity.isReading, !activity.isFlushing { outputWasFlushed() }
    }

    /// Closes now; streams there are end as lost.
    public func close() { close(.notNeeded, "it is no longer needed") }

    /// Closes once the session has nothing more to send or to read.
    func outputWasFlushed() {
        guard session.isFinished else { return }
        if let violation = session.wire.termination {
            close(.protocolError, "HTTP/2 protocol error by the server: \(violation.text)")
        } else if session.drainReason == .goAway {
            close(.goneAway, "the server sent GOAWAY")
        } else {
            close()
        }
    }

    private func close(_ kind: ClientConnectionEnd.Kind, _ text: String) {
        guard isAlive else { return }
        guard let context else { return closed(kind, text) }
        life = .closing(ClientConnectionEnd(kind, text))
        context.close(promise: nil)
    }

    /// The channel is closed, or there is none.
    private func closed(_ kind: ClientConnectionEnd.Kind, _ text: String) {
        if case .closed = life { return }
        let end = end ?? ClientConnectionEnd(kind, text)
        life = .closed(end)
        wasAnswered = (context?.channel as? PolledChannel)?.hasReceived == true
        context = nil
        timer?.cancel()
        timer = nil
        pingAnswer?.cancel()
        session.abandon()
        delegate?.connectionClosed(self, end)
        borrower?.connectionClosed(self, end)
    }
}
