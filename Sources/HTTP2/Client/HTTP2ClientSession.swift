import CNGHTTP2

/// The client side of one HTTP/2 connection, around libnghttp2: requests in, bytes out, bytes in, responses to receivers. It knows no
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

    let library: NGHTTP2Session
    /// Every open stream, those that wait included.
    var streams = StreamTable<HTTP2ClientStream>()
    private var waiting = WaitingStreams()
    /// The stream whose header block has begun and not ended. Unmanaged: `streams` holds it, and closing it clears this.
    var openHead: Unmanaged<HTTP2ClientStream>?
    /// When the last bytes came, in nanoseconds of the event loop's clock.
    public internal(set) var now: UInt64 = 0
    var sawSettings = false
    /// Until ``answerMeasuringPing()``.
    private(set) var holdsMeasuringPing = false
    /// nil as long as requests are taken.
    private(set) var drainReason: DrainReason?
    /// Bytes in both directions, for metrics.
    public internal(set) var bytesReceived = 0
    public internal(set) var bytesSent = 0

    init(configuration: HTTP2ClientConfiguration, pool: HTTP2ClientStreamPool) {
        self.configuration = configuration
        self.pool = pool
        library = NGHTTP2Session(.client, memory: pool.libraryMemory)
        library.open(
            Self.callbacks, owner: Unmanaged.passUnretained(self).toOpaque(),
            settings: [
                (NGHTTP2_SETTINGS_ENABLE_PUSH, 0),
                (NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, UInt32(configuration.streamWindow)),
                (NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, UInt32(clamping: configuration.maximumHeaderListBytes)),
            ], connectionWindow: configuration.connectionWindow)
    }

    deinit { abandon() }

    public var openStreams: Int { streams.open.count }

    /// The receivers of all open streams.
    public var receivers: [any HTTP2ResponseReceiver] { streams.open.compactMap(\.receiver) }

    /// Nothing more will be sent or read: the connection can be closed.
    var isFinished: Bool {
        library.isFinished || (drainReason != nil && streams.open.isEmpty && !library.holdsFrames)
    }

    // MARK: Requests

    /// Whether ``open(_:_:)`` would take a request.
    public var canOpen: Bool {
        drainReason == nil && library.pointer != nil && waiting.count < configuration.maximumWaitingStreams
    }

    /// The server has room for one more stream at once.
    public var hasRoom: Bool { canOpen && waiting.count == 0 && streams.open.count < streamLimit }

    /// How many streams the server allows; 100 until its SETTINGS have arrived.
    private var streamLimit: Int {
        guard let library = library.pointer else { return 0 }
        return Int(nghttp2_session_get_remote_settings(library, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS))
    }

    /// Begins a request. `fill` appends its header fields, pseudo-fields first; names in lower case.
    ///
    /// - Returns: nil if the session takes no more requests.
    public func open(_ receiver: any HTTP2ResponseReceiver, _ fill: (HeaderBlock) -> Void) -> HTTP2ClientStream? {
        guard canOpen else { return nil }
        let stream = pool.take()
        stream.owner = Unmanaged.passUnretained(self)
        stream.receiver = receiver
        fill(stream.requestHead)
        streams.add(stream)
        if waiting.count > 0 || streams.open.count > streamLimit {
            waiting.append(stream)
        } else {
            stream.request.progress = .submitted
            noteChange(of: stream)
        }
        return stream
    }

    /// Lets waiting requests through as far as the server's limit allows.
    private func admitWaiting() {
        while waiting.count > 0, streams.open.count - waiting.count < streamLimit, let stream = waiting.takeFirst() {
            stream.request.progress = .submitted
            noteChange(of: stream)
        }
    }

    func reset(_ stream: HTTP2ClientStream, _ code: UInt32) {
        guard library.pointer != nil else { return }
        stream.state.resetCode = code
        // A request that the library does not know yet needs no word to the server.
        guard stream.state.id != 0 else { return closeStream(at: stream.state.index, .neverProcessed) }
        library.resetStream(stream.state.id, code)
        noteOutput()
    }

    // MARK: Bytes in

    func receive(_ bytes: UnsafeRawBufferPointer, now: UInt64) throws(HTTP2SessionError) {
        self.now = now
        bytesReceived += bytes.count
        defer { if library.closesAfterCall { abandon() } }
        try library.receive(bytes)
        admitWaiting()
        noteOutput()
    }

    /// What the pings carry by which grpc-go measures a line. It sends the next with the first request after the answer.
    private static let measuringPing: UInt64 = 0x0204_1010_090e_0707

    func pinged(_ payload: UInt64) {
        if payload == Self.measuringPing, !exchange(&holdsMeasuringPing, with: true) { return }
        library.ping(payload, isAnswer: true)
    }

    func answerMeasuringPing() {
        holdsMeasuringPing = false
        library.ping(Self.measuringPing, isAnswer: true)
        noteOutput()
    }

    func ping() {
        library.ping(0)
        noteOutput()
    }

    // MARK: The end

    /// Opens no more streams; those there are go on.
    func drain(_ reason: DrainReason) {
        guard drainReason == nil else { return }
        drainReason = reason
        // None of these was ever sent. What their receivers do to the others is without effect.
        for stream in streams.open where stream.request.progress == .waiting { stream.state.resetCode = HTTP2ErrorCode.cancel }
        while let stream = streams.open.first(where: { $0.request.progress == .waiting }) {
            closeStream(at: stream.state.index, .neverProcessed)
        }
        owner?.sessionIsDraining()
    }

    /// The connection is gone: closes every stream, each exactly once, and frees the library's state. A receiver that ends the connection
    /// from within a call has that done after the call.
    func abandon() {
        guard library.close() else { return }
        if drainReason == nil { drainReason = .notNeeded }
        while let last = streams.open.last {
            closeStream(at: last.state.index, last.request.progress == .sent ? .connectionLost : .neverProcessed)
        }
        streams.removeAll()
        waiting = WaitingStreams()
        openHead = nil
    }

    /// Ends the stream here, tells its receiver, and gives the object back to the pool.
    func closeStream(at index: Int, _ end: ClientStreamEnd) {
        // The only reference from here on, unless something else holds the stream.
        var stream = streams.remove(at: index)
        if openHead?.toOpaque() == Unmanaged.passUnretained(stream).toOpaque() { openHead = nil }
        library.forgetStream(stream.state.id)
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
        streams.noteChange(of: stream)
        noteOutput()
    }

    func noteOutput() { if library.noteOutput() { owner?.sessionHasOutput() } }

    func outputAdded(to stream: HTTP2ClientStream) {
        stream.output.checkHighWater(configuration.streamOutputHigh)
        noteChange(of: stream)
    }

    func credit(_ count: Int, to stream: HTTP2ClientStream) {
        // A server that has sent everything needs no window; small responses never come further than this.
        guard !stream.response.isComplete, stream.state.id != 0 else { return }
        if library.credit(count, to: stream, window: configuration.streamWindow) { noteOutput() }
    }
}

/// Requests that wait until the server's limit of open streams lets them through, oldest first.
private struct WaitingStreams {
    private var streams: [HTTP2ClientStream] = []
    private var first = 0
    /// Without those that were given up. They stay in the list until their turn.
    private(set) var count = 0

    mutating func append(_ stream: HTTP2ClientStream) {
        if streams.count > 2 * count + StreamTable<HTTP2ClientStream>.keptCapacity {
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

/// Stream objects and memory that are free for the next request, for all client connections of one event loop.
public final class HTTP2ClientStreamPool {
    private var free: [HTTP2ClientStream] = []
    private let limit: Int
    let libraryMemory = NGHTTP2Memory()

    public init(limit: Int = 1_024) { self.limit = limit }

    func take() -> HTTP2ClientStream { free.popLast() ?? HTTP2ClientStream() }

    /// Takes back a closed stream. A stream that something else still holds must not be used again, and is dropped.
    func give(_ stream: inout HTTP2ClientStream) {
        guard free.count < limit, isKnownUniquelyReferenced(&stream) else { return }
        stream.prepareForReuse()
        free.append(stream)
    }
}
