/// The client side of one HTTP/2 connection: requests in, bytes out, bytes in, responses to receivers. It knows no
/// sockets and no clock.
///
/// Confined to one event loop. The connection that owns it calls ``abandon()`` at the end, which closes every stream left.
public final class HTTP2ClientSession {
    /// Why no more requests are taken.
    enum DrainReason {
        /// The server said GOAWAY.
        case goAway
        /// The client has no use for the connection any more, or all its stream numbers are used up.
        case notNeeded
    }

    let configuration: HTTP2ClientConfiguration
    let pool: HTTP2ClientStreamPool
    /// Unowned: a connection clears this before it goes away, and weak references make every retain of it slow.
    unowned(unsafe) var owner: HTTP2ClientConnection?

    let wire: HTTP2Wire
    /// Every open stream, those that wait included.
    var streams = OpenStreams<HTTP2ClientStream>()
    private var waiting = WaitingStreams()
    /// When the last bytes came, in nanoseconds of the event loop's clock.
    public internal(set) var now: UInt64 = 0
    /// The server has said GOAWAY.
    public internal(set) var serverIsLeaving = false
    /// Until ``answerMeasuringPing()``.
    var holdsMeasuringPing = false
    /// Requests wait unsent, unless they are opened with ``openAhead(_:_:)``.
    public var holdsRequests: Bool = false { didSet { admitWaiting() } }
    /// nil as long as requests are taken.
    private(set) var drainReason: DrainReason?
    /// Bytes in both directions, for metrics.
    public internal(set) var bytesReceived = 0
    public internal(set) var bytesSent = 0

    init(configuration: HTTP2ClientConfiguration, pool: HTTP2ClientStreamPool) {
        self.configuration = configuration
        self.pool = pool
        wire = HTTP2Wire(
            isServer: false, streamWindow: configuration.streamWindow, widensLater: configuration.widensWindowOnRequest,
            connectionWindow: configuration.connectionWindow,
            headerListBytes: configuration.maximumHeaderListBytes, more: (.enablePush, 0))
        wire.peerStreamLimit = configuration.streamsBeforeSettings
    }

    deinit { abandon() }

    public var openStreams: Int { streams.count }

    /// The receivers of all open streams.
    public var receivers: [any HTTP2ResponseReceiver] { streams.all.compactMap(\.receiver) }

    /// Nothing more will be sent or read: the connection can be closed.
    var isFinished: Bool {
        wire.isClosed || wire.termination != nil || (drainReason != nil && streams.isEmpty && !wire.holdsFrames)
    }

    // MARK: Requests

    /// Whether ``open(_:_:)`` would take a request.
    public var canOpen: Bool {
        drainReason == nil && wire.termination == nil && waiting.count < configuration.maximumWaitingStreams
    }

    /// The server has room for one more stream at once.
    public var hasRoom: Bool { canOpen && (holdsRequests || waiting.count == 0) && streams.count < wire.peerStreamLimit }
    public var streamLimit: Int { Int(clamping: wire.peerStreamLimit) }

    /// Begins a request. `fill` appends its header fields, pseudo-fields first; names in lower case.
    ///
    /// - Returns: nil if the session takes no more requests.
    public func open(_ receiver: any HTTP2ResponseReceiver, _ fill: (HeaderBlock) -> Void) -> HTTP2ClientStream? {
        guard canOpen else { return nil }
        let stream: HTTP2ClientStream = addStream(receiver, fill)
        if holdsRequests || waiting.count > 0 || streams.count > wire.peerStreamLimit {
            waiting.append(stream)
        } else {
            submit(stream)
        }
        return stream
    }

    /// Begins a request that passes those which are held. nil if the connection is ending.
    public func openAhead(_ receiver: any HTTP2ResponseReceiver, _ fill: (HeaderBlock) -> Void) -> HTTP2ClientStream? {
        guard drainReason == nil, wire.termination == nil else { return nil }
        let stream: HTTP2ClientStream = addStream(receiver, fill)
        submit(stream)
        return stream
    }

    private func addStream(_ receiver: any HTTP2ResponseReceiver, _ fill: (HeaderBlock) -> Void) -> HTTP2ClientStream {
        let stream = pool.take()
        stream.owner = Unmanaged.passUnretained(self)
        stream.receiver = receiver
        stream.state.closedWindow = wire.closedWindow
        fill(stream.requestHead)
        streams.add(stream)
        return stream
    }

    private func submit(_ stream: HTTP2ClientStream) {
        stream.request.progress = .submitted
        noteChange(of: stream)
    }

    /// Lets waiting requests through as far as the server's limit allows.
    func admitWaiting() {
        guard !holdsRequests else { return }
        while waiting.count > 0, streams.count - waiting.count < wire.peerStreamLimit, let stream = waiting.takeFirst() {
            submit(stream)
        }
    }

    func reset(_ stream: HTTP2ClientStream, _ code: UInt32) {
        guard !wire.isClosed else { return }
        stream.state.resetCode = code
        // A request that has not been sent needs no word to the server.
        if stream.hasBeenSent { noteChange(of: stream) } else { closeStream(at: stream.state.index, .neverProcessed) }
    }

    // MARK: Bytes in

    func receive(_ bytes: UnsafeRawBufferPointer, now: UInt64) {
        self.now = now
        bytesReceived += bytes.count
        do throws(ProtocolViolation) { try read(bytes) } catch { wire.terminate(last: 0, error) }
        if wire.closesLater { abandon() }
        admitWaiting()
    }

    func answerMeasuringPing() {
        holdsMeasuringPing = false
        wire.ping(Self.measuringPing, isAnswer: true)
        noteOutput()
    }

    func ping() {
        wire.ping(0)
        noteOutput()
    }

    /// Asks the server for an acknowledgement.
    public func checkResponsiveness() {
        wire.checkPeer()
        noteOutput()
    }

    /// The server has acknowledged the connection's first SETTINGS, and the last ``checkResponsiveness()``.
    public var isResponsive: Bool { wire.unacknowledgedSettings == 0 }

    // MARK: The end

    /// Opens no more streams; those there are go on.
    func drain(_ reason: DrainReason) {
        guard drainReason == nil else { return }
        drainReason = reason
        // None of these was ever sent. What their receivers do to the others is without effect.
        for stream in streams.all where stream.request.progress == .waiting { stream.state.resetCode = HTTP2ErrorCode.cancel }
        while let stream = streams.all.first(where: { $0.request.progress == .waiting }) {
            closeStream(at: stream.state.index, .neverProcessed)
        }
        owner?.sessionIsDraining()
    }

    /// The connection is gone: closes every stream, each exactly once. A receiver that ends the connection from within a call has that done
    /// after the call.
    func abandon() {
        guard wire.close() else { return }
        if drainReason == nil { drainReason = .notNeeded }
        while let last = streams.all.last {
            closeStream(at: last.state.index, last.request.progress == .sent ? .connectionLost : .neverProcessed)
        }
        waiting = WaitingStreams()
    }

    /// Ends the stream here, tells its receiver, and gives the object back to the pool.
    func closeStream(at index: Int, _ end: ClientStreamEnd) {
        // The only reference from here on, unless something else holds the stream.
        var stream = streams.remove(at: index)
        wire.forget(stream)
        if stream.request.progress == .waiting { waiting.oneLeft() }
        stream.owner = nil
        let receiver = stream.receiver
        stream.receiver = nil
        receiver?.streamClosed(stream, end)
        pool.give(&stream)
    }

    // MARK: Output

    func noteChange(of stream: HTTP2ClientStream) {
        guard stream.request.progress != .waiting else { return }
        wire.giveTurn(to: stream)
        noteOutput()
    }

    func noteOutput() { if wire.noteOutput() { owner?.sessionHasOutput() } }

    func outputAdded(to stream: HTTP2ClientStream) {
        stream.output.checkHighWater(configuration.streamOutputHigh)
        noteChange(of: stream)
    }

    func credit(_ count: Int, to stream: HTTP2ClientStream) {
        if wire.credit(count, to: stream) { noteOutput() }
    }

    func widenWindow(of stream: HTTP2ClientStream) {
        guard stream.hasBeenSent, stream.state.closedWindow > 0 else { return }
        wire.openWindow(of: stream)
        noteOutput()
    }
}

/// Requests that wait until the server's limit of open streams lets them through, oldest first.
private struct WaitingStreams {
    private var streams: [HTTP2ClientStream] = []
    private var first = 0
    /// Without those that were given up. They stay in the list until their turn.
    private(set) var count = 0

    mutating func append(_ stream: HTTP2ClientStream) {
        if streams.count > 2 * count + keptStreamCapacity {
            // Streams that were given up must not pile up.
            streams.removeSubrange(..<first)
            first = 0
            streams.removeAll { !$0.isOpen }
        }
        streams.append(stream)
        count += 1
    }

    /// One of them waits no longer.
    mutating func oneLeft() {
        count -= 1
        if count == 0 { (streams, first) = ([], 0) }
    }

    mutating func takeFirst() -> HTTP2ClientStream? {
        while first < streams.count {
            let stream = streams[first]
            first += 1
            guard stream.isOpen, stream.request.progress == .waiting else { continue }
            oneLeft()
            return stream
        }
        return nil
    }
}

/// Stream objects that are free for the next request, for all client connections of one event loop.
public final class HTTP2ClientStreamPool {
    private var free: [HTTP2ClientStream] = []
    private let limit: Int

    public init(limit: Int = 1_024) { self.limit = limit }

    func take() -> HTTP2ClientStream { free.popLast() ?? HTTP2ClientStream() }

    /// Takes back a closed stream. A stream that something else still holds must not be used again, and is dropped.
    func give(_ stream: inout HTTP2ClientStream) {
        guard free.count < limit, isKnownUniquelyReferenced(&stream) else { return }
        stream.prepareForReuse()
        free.append(stream)
    }
}
