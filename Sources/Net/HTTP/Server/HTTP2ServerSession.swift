import Budget

/// The server side of one HTTP/2 connection: bytes in, bytes out, requests to a sink. It knows no sockets and no
/// clock; times are nanoseconds of a monotonic clock, handed in with the bytes.
///
/// Confined to one event loop. The connection that owns it calls ``abandon()`` at the end, which closes every stream left.
public final class HTTP2ServerSession {
    public let connection: ConnectionInfo
    let limits: HTTP2Limits
    let sink: any HTTP2RequestSink
    let pool: HTTP2StreamPool
    let counters: CounterSet<ServerCounter>
    /// Unowned: a connection clears this before it goes away, and weak references make every retain of it slow.
    unowned(unsafe) var owner: HTTP2ServerConnection?

    let wire: HTTP2Wire
    var streams = OpenStreams<HTTP2Stream>()
    /// Streams whose input waits, in the order it arrived.
    var held: [HTTP2Stream] = []
    /// When the last bytes came, in nanoseconds of the event loop's clock.
    public internal(set) var now: UInt64 = 0
    var pings: PingEnforcement
    var resets: ResetThrottle
    var streamErrors: TokenBucket
    var controlFrames: TokenBucket
    /// Request bytes that sinks keep of open streams, as they report them.
    var keptInput = 0
    /// Output waiting on all streams.
    var queuedOutput = 0
    /// Requests wait because too much output does.
    var isHoldingInput = false
    let account: ClientAccount
    /// Sums of the open streams' ``StreamMemory``.
    var (headBytes, largeHeaderBytes, outputMemory) = (0, 0, 0)
    var buffers = Charge()
    var uploads = Uploads()
    /// Writers wait, because the output took half of the allowance, until it has fallen to so many bytes.
    var pausedUntil: Int?
    var progress = OutputProgress()
    /// How many pauses have ended, and the index of the stream that is first after the next one.
    var (resumptions, nextResumed) = (0, 0)
    /// The stream numbers that the client has left out most recently.
    var skippedStreams: Range<Int32> = 0..<0
    /// The last stream that was opened, which a GOAWAY names.
    private(set) var lastStream: Int32 = 0
    /// The client has been told which stream is the last.
    private(set) var takesNoMoreStreams = false
    /// The client has said GOAWAY.
    var clientIsLeaving = false

    init(
        connection: ConnectionInfo, limits: HTTP2Limits, sink: any HTTP2RequestSink, pool: HTTP2StreamPool,
        counters: CounterSet<ServerCounter>, now: UInt64
    ) {
        self.connection = connection
        account = connection.account
        self.limits = limits
        self.sink = sink
        self.pool = pool
        self.counters = counters
        self.now = now
        pings = PingEnforcement(limits.keepalive)
        resets = ResetThrottle(limits)
        streamErrors = TokenBucket(burst: limits.resetBurst, perSecond: limits.resetsPerSecond)
        controlFrames = TokenBucket(burst: limits.controlFrameBurst, perSecond: limits.controlFramesPerSecond)
        // What is in flight when the windows are narrowed has to fit into the allowance too.
        let connectionWindow: Int32 = min(
            limits.connectionWindow, Int32(clamping: max(1 << 20, account.budget.connectionShare / 4)))
        wire = HTTP2Wire(
            isServer: true, streamWindow: limits.streamWindow, widensLater: true, connectionWindow: connectionWindow,
            headerListBytes: limits.maximumHeaderListBytes, more: (.concurrentStreams, limits.maximumConcurrentStreams))
        connection.session = self
    }

    deinit { abandon() }

    public var openStreams: Int { streams.count }

    /// The session has sent its last GOAWAY, or is about to: nothing that arrives counts any more.
    var isTerminating: Bool { wire.termination != nil || wire.isClosed }

    /// Nothing more will be sent or read: the connection can be closed.
    var isFinished: Bool { !wire.holdsFrames && (isTerminating || ((takesNoMoreStreams || clientIsLeaving) && streams.isEmpty)) }

    // MARK: Bytes in

    /// Takes what arrived. Sinks are called from within; what they answer waits for ``produce(into:)``.
    func receive(_ bytes: UnsafeRawBufferPointer, now: UInt64) {
        guard !isTerminating else { return }
        self.now = now
        counters.add(.bytesReceived, bytes.count)
        do throws(ProtocolViolation) { try read(bytes) } catch {
            owner?.clientBrokeTheRules(error)
            terminate(error)
        }
        if wire.closesLater { abandon() }
        narrowWindowsIfCrowded()
        chargeBuffers()
    }

    /// See ``ResetThrottle/pause(streams:now:)``.
    func readPause(now: @autoclosure () -> UInt64) -> Duration? { resets.pause(streams: connection.traffic.requests, now: now()) }

    // MARK: Leaving

    /// The last GOAWAY. The session is finished once that is sent.
    func terminate(_ violation: ProtocolViolation) {
        wire.terminate(last: lastStream, violation)
        noteOutput()
    }

    /// Tells the client to open no more streams here; those on their way still count until ``finishDraining()``.
    func announceDraining() {
        wire.goAway(last: .max)
        noteOutput()
    }

    /// The final GOAWAY: later streams are ignored, open ones go on, and the session is finished with the last of them.
    func finishDraining() {
        guard !exchange(&takesNoMoreStreams, with: true) else { return }
        wire.goAway(last: lastStream)
        noteOutput()
    }

    func ping(_ payload: UInt64) {
        wire.ping(payload)
        noteOutput()
    }

    /// The connection is gone: closes every stream, each exactly once. A sink that ends the connection from within a call has that done after
    /// the call.
    func abandon() {
        guard wire.close() else { return }
        while !streams.isEmpty { closeStream(at: streams.count - 1, .connectionLost) }
        held = []
        chargeBuffers()
        connection.session = nil
    }

    // MARK: Streams

    func openStream(_ id: Int32) -> HTTP2Stream {
        let stream = pool.take()
        (stream.state.id, lastStream) = (id, id)
        stream.owner = Unmanaged.passUnretained(self)
        stream.state.closedWindow = wire.closedWindow
        chargeHead(Self.streamOverhead, to: stream)
        streams.add(stream)
        wire.numbers.add(stream)
        counters.add(.streamsOpened)
        counters.add(.streamsOpen)
        return stream
    }

    /// Ends the stream here, tells its sink, and gives the object back to the pool.
    func closeStream(at index: Int, _ end: StreamEnd) {
        // The only reference from here on, unless something else holds the stream.
        var stream = streams.remove(at: index)
        queuedOutput -= stream.queuedBytes
        releaseMemory(of: stream)
        wire.forget(stream)
        stream.owner = nil
        counters.add(.streamsOpen, -1)
        if end != .finished { counters.add(.streamsReset) }
        if stream.request.isAnnounced { sink(of: stream).streamClosed(stream, end) }
        updateHold()
        if !uploads.waiting.isEmpty { admitUploads() }
        if isKnownUniquelyReferenced(&stream) {
            pool.give(stream)
        } else {
            // The sink's object and large buffers must not live as long as what still holds the stream.
            stream.attachment = nil
            stream.requestHead.removeAll()
            stream.output.reset()
        }
    }

    func sink(of stream: HTTP2Stream) -> any HTTP2RequestSink { stream.otherSink ?? sink }

    func noteChange(of stream: HTTP2Stream) {
        wire.giveTurn(to: stream)
        noteOutput()
    }

    func noteOutput() { if wire.noteOutput() { owner?.sessionHasOutput() } }

    func outputAdded(_ count: Int, to stream: HTTP2Stream) {
        queuedOutput += count
        chargeOutput(of: stream)
        stream.output.checkHighWater(limits.streamOutputHigh)
        if queuedOutput >= limits.connectionOutputHold, !exchange(&isHoldingInput, with: true) { owner?.startTicking() }
        noteChange(of: stream)
    }

    /// It was sent, or taken back.
    func outputLeft(_ count: Int, from stream: HTTP2Stream) {
        queuedOutput -= count
        chargeOutput(of: stream)
        if pausedUntil != nil { noteOutput() }
        updateHold()
    }

    func reset(_ stream: HTTP2Stream, _ code: UInt32) {
        stream.state.resetCode = code
        noteChange(of: stream)
    }

    // MARK: Input that waits

    var deliversRequests: Bool { (!isHoldingInput && pausedUntil == nil) || progress.isStalled }

    func hold(_ stream: HTTP2Stream) {
        // Closed streams stay in the list until it is worked off. A client that does not read, and opens and resets streams, must not make them
        // pile up.
        if held.count > 2 * streams.count + keptStreamCapacity { held.removeAll { !$0.isOpen } }
        held.append(stream)
    }

    /// Lets requests through again when half of what held them has been sent.
    func updateHold() {
        guard isHoldingInput, queuedOutput <= limits.connectionOutputHold / 2 else { return }
        isHoldingInput = false
        if pausedUntil == nil { progress = OutputProgress() }
        noteOutput()
    }

    /// Tells the sinks of waiting streams, oldest first, as long as their answers leave room. True if any was told.
    func releaseHeld() -> Bool {
        guard !held.isEmpty, deliversRequests else { return false }
        let waiting = held
        held.removeAll(keepingCapacity: true)
        var told = false
        for stream in waiting where stream.isOpen {
            guard stream.mayTakeInput else {
                held.append(stream)
                continue
            }
            stream.request.isHeld = false
            told = true
            sink(of: stream).inputReleased(stream)
        }
        return told
    }
}
