import Budget
import Bytes
import HTTP
import NIOCore

/// One call. Confined to its connection's event loop.
///
/// Messages and the status may be sent from within a handler's call or later on the same loop; nothing is written to the socket before
/// the burst of reads or the turn of the loop is over. Whatever is done after the end, or after ``finish(_:)``, is without
/// effect, so a late answer needs no check. An object somebody holds is never used for another call.
public final class GRPCStream {
    static let responseHead = HeaderTemplate([(":status", "200"), ("content-type", "application/grpc")])
    /// With the empty message that servers in Go send: some clients, eetcd for one, wait for both fields.
    static let okTrailers = HeaderTemplate([("grpc-status", "0"), ("grpc-message", "")])

    /// The HTTP/2 stream while the call is open.
    var transport: HTTP2Stream?
    /// What carries the call instead.
    private var carrier: (any CallCarrier)?
    /// Unmanaged: only used while the call is open, and then the session that carries it holds its sink, the dispatcher. An object
    /// that outlived its dispatcher is told apart by the address.
    let dispatcher: Unmanaged<GRPCDispatcher>
    var handler: (any GRPCStreamHandler)?
    /// The number of the method, as the router's table has it.
    public internal(set) var method = -1
    /// Nanoseconds of the loop's clock; only where somebody wants to know how long calls take.
    public internal(set) var startedAt: UInt64 = 0
    public var summary = GRPCCallSummary()
    /// The handler's own; forgotten when the call closes.
    public var userData: AnyObject?
    /// The observer's own; forgotten when the call closes.
    public var notes: AnyObject?
    var share: AccountShares.Share?
    var finished = false
    /// Why the call is over; nil while it is open.
    public internal(set) var end: GRPCStreamEnd?
    /// In nanoseconds of the event loop's clock; nil without a timeout.
    public internal(set) var deadline: UInt64?
    /// Where the stream is in the dispatcher's ``DeadlineWheel``; nil if it is not.
    var wheelPosition: DeadlineWheel.Position?
    var input = MessageBuffer()
    /// The client has sent a whole message.
    var hasMessage = false
    /// Messages may come compressed.
    var isCompressed = false
    /// What is still to come of a message begun with ``beginMessage(length:)``.
    private var messageBytesLeft = 0
    private var isApplied = false

    init(_ dispatcher: GRPCDispatcher) { self.dispatcher = Unmanaged.passUnretained(dispatcher) }

    // MARK: The call

    /// The call can still be answered.
    public var isOpen: Bool { !finished && (transport?.acceptsOutput == true || carrier != nil) }
    public var eventLoop: (any EventLoop)? { connection?.eventLoop }
    /// nil once the call is closed.
    public var connection: ConnectionInfo? { transport?.session?.connection ?? carrier?.connection }
    /// The connection, also while the observer hears that the client has cancelled or gone.
    public private(set) var client: ConnectionInfo?
    public var peerDescription: String { client?.peerDescription ?? "unknown" }
    /// It came in another form than gRPC.
    public var isCarried: Bool { carrier != nil }

    /// The first value of a metadata key, which is in lower case. Lent while the call is open.
    public func metadataBytes(_ key: StaticString) -> UnsafeRawBufferPointer? { transport?.header(key) ?? carrier?.metadata(key) }
    public func metadata(_ key: StaticString) -> String? { metadataBytes(key).map { String(decoding: $0, as: UTF8.self) } }

    /// The request may change something from now on, even if the call is broken off.
    public func noteSubmitted() { transport?.noteThatRequestMayHaveEffect() }

    /// The request has had its effect. Any later error says so, with a code after which clients do not try again.
    public func noteApplied() { isApplied = true }

    /// Records the present time in the summary.
    public func mark(_ time: WritableKeyPath<GRPCCallSummary.Times, UInt64>) {
        if let eventLoop { summary.times[keyPath: time] = eventLoop.now.uptimeNanoseconds }
    }

    // MARK: Answering

    /// Bytes of answers that have not been written to the socket.
    public var queuedBytes: Int { transport?.queuedBytes ?? 0 }
    /// False from the high-water mark on, until ``GRPCStreamHandler/drained(_:)``. Messages sent meanwhile are kept.
    public var isWritable: Bool { transport?.isWritable ?? carrier?.isWritable ?? false }

    /// Frames what `write` appends as one message, straight into the output.
    ///
    /// - Parameter write: Must not touch this stream.
    public func send(_ write: (inout ByteWriter) -> Void) {
        if let carrier, !finished {
            var message = ByteWriter(capacity: 1024)
            write(&message)
            tellSent(message.count)
            carrier.beginMessage()
            message.withBytes { carrier.continueMessage($0) }
            return carrier.endMessage()
        }
        guard let transport = transportForMessage() else { return }
        var length = 0
        let longest = transport.isOverOutputBudget ? HTTP2Limits.smallBytes : Self.longestMessage
        transport.write { output in
            output.append(0)
            let lengthAt = output.count
            output.appendBigEndian(UInt32(0))
            write(&output)
            length = output.count - lengthAt - 4
            if length <= longest {
                output.patchBigEndian(UInt32(length), at: lengthAt)
            } else {
                output.truncate(to: lengthAt - 1)
            }
        }
        guard length <= Self.longestMessage else { return refuseLongMessage(length) }
        guard length <= longest else { return refuseForMemory() }
        tellSent(length)
    }

    /// The request may have had its effect, so the text is not that of a refused request.
    private func refuseForMemory() {
        connection?.account.report(.refused, cause: "responses")
        finish(
            GRPCStatus(.resourceExhausted, "grpc: the response was dropped: too much response data is queued on the connection"))
    }

    /// The longest message that grpc-go sends.
    private static let longestMessage = Int(Int32.max)

    private func refuseLongMessage(_ length: Int) {
        finish(GRPCStatus(.resourceExhausted, "trying to send message larger than max (\(length) vs. \(Self.longestMessage))"))
    }

    private func tellSent(_ bytes: Int) {
        summary.sent(bytes)
        dispatcher._withUnsafeGuaranteedRef { $0.observer?.sent(method, bytes: bytes) }
    }

    /// Once a call, when its status is decided or will never be.
    func tellEnd(_ code: GRPCCode) {
        guard method >= 0 else { return }
        dispatcher._withUnsafeGuaranteedRef { dispatcher in
            let took = dispatcher.measuresTime ? dispatcher.loop.now &- startedAt : 0
            dispatcher.observer?.ended(self, code, nanoseconds: took)
        }
    }

    /// Sends a message that is encoded already.
    public func sendEncoded(_ message: UnsafeRawBufferPointer) { send { $0.append(message) } }

    /// Begins a message of `length` bytes that ``continueMessage(_:)`` appends piece by piece, so that a long one need not wait in
    /// memory whole. The stream cannot be finished well before all of it is there.
    public func beginMessage(length: Int) {
        if summary.times.sending == 0 { mark(\.sending) }
        if let carrier, !finished {
            messageBytesLeft = length
            tellSent(length)
            return carrier.beginMessage()
        }
        guard let transport = transportForMessage() else { return }
        guard length <= Self.longestMessage else { return refuseLongMessage(length) }
        messageBytesLeft = length
        tellSent(length)
        transport.write { output in
            output.append(0)
            output.appendBigEndian(UInt32(length))
        }
    }

    public func continueMessage(_ write: (inout ByteWriter) -> Void) {
        if let carrier, !finished {
            var piece = ByteWriter(capacity: 1024)
            write(&piece)
            messageBytesLeft = max(0, messageBytesLeft - piece.count)
            piece.withBytes { carrier.continueMessage($0) }
            if messageBytesLeft == 0 { carrier.endMessage() }
            return
        }
        guard let transport, isOpen else { return }
        var written = 0
        transport.write { output in
            let before = output.count
            write(&output)
            written = output.count - before
        }
        messageBytesLeft -= written
        // More than was announced: the client would take the rest for another message.
        if messageBytesLeft < 0 { breakOff() }
    }

    /// Ends a call whose messages would reach the client broken.
    private func breakOff() {
        guard beginFinish(.internal) else { return }
        transport?.reset(HTTP2ErrorCode.internalError)
    }

    /// The stream to write a message to, its response begun; nil if the call is over, or the connection takes no more.
    func transportForMessage() -> HTTP2Stream? {
        guard !finished, let transport else { return nil }
        guard messageBytesLeft == 0 else {
            breakOff()
            return nil
        }
        if transport.isConnectionFull {
            dispatcher._withUnsafeGuaranteedRef { $0.outputRefused() }
            finish(GRPCStatus(.resourceExhausted, "grpc: too much response data is queued on the connection"))
            return nil
        }
        if !transport.hasResponse { transport.begin(Self.responseHead) }
        dispatcher._withUnsafeGuaranteedRef { $0.counters.add(.messagesSent) }
        return transport
    }

    /// Ends the call with OK.
    public func finish() {
        guard beginFinish(.ok), let transport else { return endCarried(.ok) }
        if messageBytesLeft > 0 {
            transport.reset(HTTP2ErrorCode.internalError)
        } else if transport.hasResponse {
            transport.end(trailers: Self.okTrailers)
        } else {
            finishWithoutMessage(.ok)
        }
    }

    /// Ends the call with OK and trailing metadata. The metadata is sent only after a whole message, and only over gRPC.
    public func finish(metadata: [HTTPField]) {
        guard let transport, transport.hasResponse, messageBytesLeft == 0 else { return finish() }
        guard beginFinish(.ok) else { return }
        transport.end(trailers: [HTTPField("grpc-status", "0"), HTTPField("grpc-message", "")] + metadata)
    }

    /// Ends the call with a status, after what was sent.
    public func finish(_ status: GRPCStatus) {
        if status.code == .ok { return finish() }
        var status = status
        if isApplied, status.code != .ok, status.code != .deadlineExceeded {
            let text = "the request was applied and must not be repeated, but its response cannot be sent: "
            status = GRPCStatus(.failedPrecondition, text + status.message)
        }
        if isOpen { summary.error = status.message }
        guard beginFinish(status.code) else { return }
        guard let transport else { return endCarried(status) }
        if messageBytesLeft > 0 {
            // Trailers after half a message would be a broken message, not an error that the client can read.
            transport.reset(HTTP2ErrorCode.internalError)
        } else if transport.hasResponse {
            transport.end(trailers: statusFields(status))
        } else {
            finishWithoutMessage(status)
        }
    }

    private func endCarried(_ status: GRPCStatus) { carrier?.finish(status) }

    /// "Trailers-Only": one header block is the whole answer.
    private func finishWithoutMessage(_ status: GRPCStatus, httpStatus: Int = 200) {
        let head = [HTTPField(":status", "\(httpStatus)"), HTTPField("content-type", "application/grpc")]
        transport?.begin(head + statusFields(status))
        transport?.end()
    }

    /// Answers a request that is not a proper call, with an HTTP status beside gRPC's.
    func refuse(_ status: GRPCStatus, httpStatus: Int) {
        guard beginFinish(status.code) else { return }
        finishWithoutMessage(status, httpStatus: httpStatus)
    }

    /// Breaks the call off: the client sees it cancelled, and what was not sent yet is dropped.
    public func cancel() {
        guard beginFinish(end == .deadlineExceeded ? .deadlineExceeded : .cancelled) else { return }
        endCarried(GRPCStatus(.cancelled, "context canceled"))
        transport?.reset(HTTP2ErrorCode.cancel)
    }

    /// Ends a call that has had no effect, such that gRPC clients and proxies retry it even if it is a write.
    public func refuseForRetry(_ reason: String) {
        let status = GRPCStatus(.unavailable, reason)
        guard let transport else { return finish(status) }
        if isOpen { summary.error = reason }
        if beginFinish(.unavailable) { transport.reset(HTTP2ErrorCode.refusedStream) }
    }

    /// The call's time is up. If the answer waits because the client does not read, a status would wait behind it, and after half a message
    /// there can be none. Clients take a call that is cancelled after its deadline for one that has exceeded it.
    func deadlinePassed() {
        end = .deadlineExceeded
        if queuedBytes > 0 || messageBytesLeft > 0 {
            cancel()
        } else {
            finish(GRPCStatus(.deadlineExceeded, "context deadline exceeded"))
        }
    }

    private func beginFinish(_ code: GRPCCode) -> Bool {
        guard isOpen else { return false }
        finished = true
        tellEnd(code)
        if wheelPosition != nil { dispatcher._withUnsafeGuaranteedRef { $0.forgetDeadline(of: self) } }
        return true
    }

    private func statusFields(_ status: GRPCStatus) -> [HTTPField] {
        [HTTPField("grpc-status", "\(status.code.rawValue)"), HTTPField("grpc-message", status.encodedMessage)]
    }

    // MARK: Life

    func open(_ transport: HTTP2Stream) {
        self.transport = transport
        transport.separateMessages()
        method = -1
        summary.reset()
        client = transport.session?.connection
        finished = false
        end = nil
        deadline = nil
        messageBytesLeft = 0
        isApplied = false
        hasMessage = false
        isCompressed = false
    }

    func open(_ carrier: any CallCarrier, method: Int) {
        self.carrier = carrier
        client = carrier.connection
        self.method = method
    }

    func close() {
        transport = nil
        carrier = nil
        handler = nil
        (userData, notes, client) = (nil, nil, nil)
        share = nil
        finished = true
        input.removeAll()
    }
}
