import Bytes

/// How a stream came to its end.
public enum StreamEnd: Equatable, Sendable {
    /// The whole response went out.
    case finished
    /// RST_STREAM with this error code, by either side, before the response was out.
    case reset(code: UInt32)
    case connectionLost
}

/// One request to a server and its response. Confined to the connection's event loop. Once nothing
/// holds the object any more, it serves another request.
public final class HTTP2Stream: SessionStream {
    /// The header fields of a response, or its trailers.
    enum ResponseFields {
        case none
        case template(HeaderTemplate)
        /// In ``HTTP2Stream/copiedHead`` or ``HTTP2Stream/copiedTrailers``.
        case copied

        var isNone: Bool { if case .none = self { true } else { false } }
    }

    /// What is known of the request, apart from its header fields.
    struct RequestState {
        /// The header fields are complete.
        var hasHead = false
        /// The sink has been told of the request, and so has to be told of its end.
        var isAnnounced = false
        /// The sink has been told that a body is to come.
        var awaitsBody = false
        /// The sink waits for `inputReleased`.
        var isHeld = false
        var mayHaveEffect = false
        /// Nanoseconds of the loop's clock.
        var beganAt: UInt64 = 0
    }

    struct ResponseState {
        var head = ResponseFields.none
        var trailers = ResponseFields.none
        /// More may be written.
        var isOpen = true
        var headIsSent = false
        /// The body is gRPC messages, and each begins in a DATA frame of its own.
        var separatesMessages = false
    }

    var request = RequestState()
    var response = ResponseState()
    var memory = StreamMemory()
    var upload = Upload()
    /// nil once the stream is closed. Unmanaged: a session clears this in all its streams before it goes away, and a retain per use would show.
    var owner: Unmanaged<HTTP2ServerSession>?
    var otherSink: (any HTTP2RequestSink)?
    var attachment: AnyObject?
    let requestHead = HeaderBlock()
    private(set) lazy var copiedHead = HeaderBlock()
    private(set) lazy var copiedTrailers = HeaderBlock()

    public var id: Int32 { state.id }
    /// The session while the stream is open, nil afterwards.
    public var session: HTTP2ServerSession? { owner?.takeUnretainedValue() }
    /// When the last bytes came on its connection, in nanoseconds of the event loop's clock; 0 once the stream is closed.
    public var receivedAt: UInt64 { owner?._withUnsafeGuaranteedRef { $0.now } ?? 0 }
    public var head: HeaderBlock { requestHead }
    /// The first value of the request's field `name`, lent while the stream is open.
    public func header(_ name: StaticString) -> UnsafeRawBufferPointer? { requestHead.first(name) }
    /// The client has sent everything.
    public var requestEnded: Bool { state.inputHasEnded }
    /// The sink's own object for the stream. It stays when the stream is used again, so that it can be used again too.
    public var application: AnyObject? {
        get { attachment }
        set { attachment = newValue }
    }

    /// Drops ``application`` if anyone else holds it, for then it must not be used again.
    public func releaseApplicationIfShared() {
        if !isKnownUniquelyReferenced(&attachment) { attachment = nil }
    }

    /// From now on the session tells `sink` about this stream, instead of its own.
    public func handOver(to sink: any HTTP2RequestSink) { otherSink = sink }

    public var isOpen: Bool { owner != nil }

    /// False once the high-water mark was reached, until the output has fallen to the low-water mark, and during a pause.
    public var isWritable: Bool { isOpen && !output.isAboveHighWater && !isOutputPaused }

    /// The output of the connection takes half of its allowance. The sink gets `outputDrained` when that is over.
    public var isOutputPaused: Bool { owner?._withUnsafeGuaranteedRef { $0.pausedUntil != nil } ?? false }

    /// The output of the connection's other streams takes all of its allowance. The stream's own does not count, so that a client that reads
    /// one long response is never refused.
    public var isOverOutputBudget: Bool {
        owner?._withUnsafeGuaranteedRef { !$0.account.allows($0.outputMemory - memory.outputBytes) } ?? false
    }

    /// False, and reported as a refusal, if the stream's output would be more than small while ``isOverOutputBudget`` holds.
    public func admitsOutput(_ count: Int) -> Bool {
        guard queuedBytes + count > HTTP2Limits.smallBytes, isOverOutputBudget else { return true }
        session?.account.report(.refused, cause: "responses")
        return false
    }

    /// So much output waits on the whole connection that no further message should be added.
    public var isConnectionFull: Bool {
        owner?._withUnsafeGuaranteedRef { $0.queuedOutput >= $0.limits.connectionOutputLimit } ?? false
    }

    public var hasResponse: Bool { !response.head.isNone }

    /// Whether ``write(_:)`` still has an effect: the stream is open and its response has not been ended or reset.
    public var acceptsOutput: Bool { owner != nil && !isReset && response.isOpen }

    // MARK: Responding

    /// The response's header fields; without effect when there are some already or the stream is no longer open.
    public func begin(_ template: HeaderTemplate) {
        guard acceptsOutput, !hasResponse else { return }
        response.head = .template(template)
        owner?._withUnsafeGuaranteedRef { $0.noteChange(of: self) }
    }

    public func begin(_ fields: [HTTPField]) {
        guard acceptsOutput, !hasResponse else { return }
        for field in fields { copiedHead.append(field) }
        response.head = .copied
        owner?._withUnsafeGuaranteedRef { $0.noteChange(of: self) }
    }

    /// The response's header fields as another connection brought them, and `more` after them.
    public func begin(copying fields: HeaderBlock, adding more: [HTTPField] = []) {
        guard acceptsOutput, !hasResponse else { return }
        copiedHead.copy(from: fields)
        for field in more { copiedHead.append(field) }
        response.head = .copied
        owner?._withUnsafeGuaranteedRef { $0.noteChange(of: self) }
    }

    /// The interim response 100, for a client that waits for it before it sends the body.
    func sendContinue() {
        owner?._withUnsafeGuaranteedRef { session in
            _ = session.wire.send(Self.continueHead, on: state.id, endsStream: false)
            session.noteOutput()
        }
    }

    private static let continueHead = HeaderTemplate([(":status", "100")])

    /// Forgets the body written so far. Only before the response has begun.
    public func takeBackOutput() {
        guard !hasResponse, let owner else { return }
        let count = queuedBytes
        output.reset()
        owner._withUnsafeGuaranteedRef { $0.outputLeft(count, from: self) }
    }

    /// Appends to the response's body. Nothing is sent before the connection is flushed; without effect when the stream is closed.
    ///
    /// - Parameter body: Must not touch this stream.
    public func write(_ body: (inout ByteWriter) -> Void) {
        guard acceptsOutput else { return }
        let count = output.write(body)
        if count > 0 { owner?._withUnsafeGuaranteedRef { $0.outputAdded(count, to: self) } }
    }

    /// From now on the response's body is gRPC messages, and each begins in a DATA frame of its own, as from a server in Go. Some clients,
    /// eetcd for one, take a frame for a message.
    public func separateMessages() { response.separatesMessages = true }

    /// Ends the response after what was written. Without effect when it has ended.
    public func end() { end(.none) }
    public func end(trailers: HeaderTemplate) { end(.template(trailers)) }

    public func end(trailers: [HTTPField]) {
        guard acceptsOutput else { return }
        copiedTrailers.removeAll()
        for field in trailers { copiedTrailers.append(field) }
        end(.copied)
    }

    /// Ends the response with trailers as another connection brought them.
    public func end(copyingTrailers fields: HeaderBlock) {
        guard acceptsOutput else { return }
        copiedTrailers.copy(from: fields)
        end(.copied)
    }

    private func end(_ trailers: ResponseFields) {
        guard acceptsOutput else { return }
        // Trailers alone are no response.
        guard hasResponse else { return reset(HTTP2ErrorCode.internalError) }
        (response.trailers, response.isOpen) = (trailers, false)
        owner?._withUnsafeGuaranteedRef { $0.noteChange(of: self) }
    }

    /// Ends the stream without a response, or in the middle of one. What was not sent yet is dropped.
    public func reset(_ code: UInt32) {
        guard !isReset else { return }
        owner?._withUnsafeGuaranteedRef { $0.reset(self, code) }
    }

    /// Resets the stream and frees its memory now. It must not be called from within a call of the stream's sink.
    public func evict() { if isOpen { session?.evict(self) } }

    // MARK: Taking input

    /// Gives `count` received bytes back to the client's window for this stream.
    public func credit(_ count: Int) { owner?._withUnsafeGuaranteedRef { $0.credit(count, to: self) } }

    /// Reports that the sink keeps `count` more bytes of the request, or fewer if negative. False past the connection's limit or
    /// allowance: the sink should end the stream. To be called before ``credit(_:)``, which makes large requests wait.
    /// When the stream closes, that is taken back by itself.
    public func keepInput(_ count: Int) -> Bool { owner?._withUnsafeGuaranteedRef { $0.keepInput(count, of: self) } ?? false }

    /// The sink will keep `count` bytes in all before it lets go of any, if the client sends what it has announced.
    public func expectInput(_ count: Int) { upload.expectedBytes = count }

    /// The client cannot send the rest of its request, because the connection holds too much.
    public var isWaitingForMemory: Bool { upload.admission == .waiting && acceptsOutput && !state.inputHasEnded }

    /// Whether ``isWaitingForMemory`` has been true at any time since the last call.
    func wasHeldBack() -> Bool { exchange(&upload.hasWaited, with: isWaitingForMemory) }

    /// From now on the stream is never reset with a code that tells clients to try again.
    public func noteThatRequestMayHaveEffect() { request.mayHaveEffect = true }

    /// What the sink holds for this stream apart from input and output. Charged to the connection until the stream closes.
    public var sinkBytes: Int {
        get { memory.sinkBytes }
        set { owner?._withUnsafeGuaranteedRef { $0.account.add(newValue - exchange(&memory.sinkBytes, with: newValue)) } }
    }

    /// False while output is waiting beyond the marks of the stream or the connection: keep what arrives and ``holdInput()``.
    public var mayTakeInput: Bool {
        owner?._withUnsafeGuaranteedRef { $0.deliversRequests && !output.isAboveHighWater } ?? false
    }

    /// Asks for `inputReleased` on the sink once ``mayTakeInput`` holds again.
    public func holdInput() {
        guard !request.isHeld, let owner else { return }
        request.isHeld = true
        owner._withUnsafeGuaranteedRef { $0.hold(self) }
    }

    // MARK: What the session does with it

    /// Answers a request whose header fields cannot be kept, without a word to the sink. The answer to a gRPC call has to have the HTTP
    /// status 200, for else clients do not look at its reason.
    func refuseHead(isCall: Bool, httpStatus: Int, _ text: String) {
        requestHead.removeAll()
        begin(
            isCall
                ? [
                    HTTPField(":status", "200"), HTTPField("content-type", "application/grpc"), HTTPField("grpc-status", "8"),
                    HTTPField("grpc-message", "grpc: " + text),
                ]
                : [HTTPField(":status", "\(httpStatus)"), HTTPField("content-length", "0")])
        end()
    }

    /// Back to the state of a new object, but for `application` and the memory of the buffers.
    func prepareForReuse() {
        owner = nil
        otherSink = nil
        if case .copied = response.head { copiedHead.removeAll() }
        if case .copied = response.trailers { copiedTrailers.removeAll() }
        (state, request, response) = (StreamState(), RequestState(), ResponseState())
        upload = Upload()
        requestHead.removeAll()
        output.reset()
    }
}

/// Stream objects that are free for the next request, for all connections of one event loop.
public final class HTTP2StreamPool {
    private var free: [HTTP2Stream] = []
    private let limit: Int
    private let counters: CounterSet<ServerCounter>

    init(limit: Int = 1_024, counters: CounterSet<ServerCounter>) {
        self.limit = limit
        self.counters = counters
    }

    func take() -> HTTP2Stream {
        if let stream = free.popLast() { return stream }
        counters.add(.streamObjectsMade)
        return HTTP2Stream()
    }

    /// Takes back a closed stream that nothing else holds.
    func give(_ stream: HTTP2Stream) {
        guard free.count < limit else { return }
        stream.prepareForReuse()
        free.append(stream)
    }

    /// Lets go of all of them, and of what their sinks have left with them.
    func removeAll() { free = [] }
}
