import Budget
import Bytes
import NIOCore

/// Answers plain HTTP requests that arrive over HTTP/2, by the same router as over HTTP/1.
public final class HTTPOverHTTP2: HTTP2RequestSink {
    private let router: any HTTPRouter
    private let limits: HTTP1Limits
    private let counters: CounterSet<ServerCounter>
    private let loop: ServerLoop

    public init(router: any HTTPRouter, loop: ServerLoop) {
        self.router = router
        self.loop = loop
        limits = loop.configuration.http1
        counters = loop.counters
    }

    public func requestBegan(_ stream: HTTP2Stream) {
        guard let session = stream.session else { return }
        stream.handOver(to: self)
        let body = HTTP2Body(stream: stream, connection: session.connection, loop: loop)
        stream.application = body
        counters.add(.httpRequests)
        // The exchange and its router copy the fields.
        stream.sinkBytes = 2 * stream.head.listSize
        let length = body.request.first("content-length").flatMap { Int($0) }
        body.isInPieces = router.takesBodyInPieces(body.request)
        if !stream.requestEnded {
            guard body.isInPieces || length ?? 0 <= limits.maximumBodyBytes else {
                counters.add(.bodiesTooLarge)
                return body.refuse(status: 413)
            }
            if body.request.first("expect")?.asciiLowercased == "100-continue" { stream.sendContinue() }
            if !body.isInPieces { stream.expectInput(length ?? 0) }
        }
        if body.isInPieces { dispatch(body, stream) }
        if stream.requestEnded { requestEnded(stream) } else { body.armTimeout() }
    }

    public func requestBody(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2Stream) {
        guard let body = stream.application as? HTTP2Body, !body.isRefused else { return stream.credit(bytes.count) }
        guard !body.isInPieces else { return body.hand(bytes) }
        if HTTP1Limits.extendsBodyTimeout(received: body.request.body.count, adding: bytes.count) { body.armTimeout() }
        guard body.request.body.count + bytes.count <= limits.maximumBodyBytes else {
            counters.add(.bodiesTooLarge)
            return body.refuse(status: 413)
        }
        guard body.keep(bytes) else { return body.refuseForMemory() }
        stream.credit(bytes.count)
    }

    public func requestEnded(_ stream: HTTP2Stream) {
        guard let body = stream.application as? HTTP2Body, !body.isRefused else { return }
        body.cancelTimeout()
        if body.isInPieces { body.exchange?.received(nil) } else { dispatch(body, stream) }
    }

    /// Now the request can still be refused; a response that does not fit can only be broken off.
    private func dispatch(_ body: HTTP2Body, _ stream: HTTP2Stream) {
        guard !stream.isOverOutputBudget else {
            stream.session?.account.report(.refused, cause: "responses")
            return body.refuseForMemory()
        }
        loop.route(body.makeExchange(), to: router)
    }

    public func outputDrained(_ stream: HTTP2Stream) {
        guard let body = stream.application as? HTTP2Body else { return }
        body.exchange?.becameWritable()
        body.creditPieces()
    }

    public func inputReleased(_ stream: HTTP2Stream) {}

    public func streamClosed(_ stream: HTTP2Stream, _ end: StreamEnd) {
        (stream.application as? HTTP2Body)?.closed()
        stream.application = nil
    }

    public func readCompleted() {}
}

/// One plain request while its body arrives, and then the way of its response.
private final class HTTP2Body: HTTPResponseWriter {
    var request: HTTPRequest
    private(set) var exchange: HTTPExchange?
    private(set) var isRefused = false
    /// The body is handed on as it comes, while the request is answered.
    var isInPieces = false
    private var isReading = true
    /// Bytes of pieces that are still charged to the client's window.
    private var uncreditedBytes = 0
    private let connection: ConnectionInfo
    private let loop: ServerLoop
    private var stream: HTTP2Stream?
    private var timer: DelayedCall?

    init(stream: HTTP2Stream, connection: ConnectionInfo, loop: ServerLoop) {
        self.stream = stream
        self.loop = loop
        self.connection = connection
        var fields: [HTTPField] = []
        stream.head.forEach { name, value in
            guard name.first != UInt8(ascii: ":") else { return }
            fields.append(HTTPField(String(decoding: name, as: UTF8.self), String(decoding: value, as: UTF8.self)))
        }
        if let authority = stream.head.firstString(":authority"), !fields.contains(where: { $0.name == "host" }) {
            fields.append(HTTPField("host", authority))
        }
        request = HTTPRequest(
            method: stream.head.firstString(":method") ?? "", target: stream.head.firstString(":path") ?? "", fields: fields,
            version: .http2)
    }

    /// For the next 16 KiB of the body or, where it comes in pieces, for the next piece. It is extended while the server holds the client back.
    func armTimeout() {
        cancelTimeout()
        guard !isRefused, exchange?.bodyMayPause != true else { return }
        timer = DelayedCall(connection.eventLoop, loop.configuration.http1.bodyTimeout) { [weak self] in
            guard let self else { return }
            guard uncreditedBytes == 0, stream?.wasHeldBack() != true else { return armTimeout() }
            loop.counters.add(.bodyTimeouts)
            if exchange == nil { refuse(status: 408) } else { abort() }
        }
    }

    func cancelTimeout() { timer.take()?.cancel() }

    func hand(_ piece: UnsafeRawBufferPointer) {
        uncreditedBytes += piece.count
        exchange?.received(ByteBuffer(bytes: piece))
        armTimeout()
        creditPieces()
    }

    /// A client that does not read its responses cannot send further requests either.
    func creditPieces() {
        if isReading, isWritable, uncreditedBytes > 0 { stream?.credit(Swift.exchange(&uncreditedBytes, with: 0)) }
    }

    /// False when the connection keeps too much already.
    func keep(_ bytes: UnsafeRawBufferPointer) -> Bool {
        request.body.append(contentsOf: bytes)
        return stream?.keepInput(bytes.count) ?? false
    }

    func refuseForMemory() { refuse(status: 429, text: ClientAccount.refusalText + "\n") }

    func refuse(status: Int, text: String = "") {
        isRefused = true
        timer?.cancel()
        forgetBody()
        writeHead(status: status, fields: [], bodyLength: text.utf8.count)
        if request.method != "HEAD" { stream?.write { $0.append(text) } }
        writeEnd()
    }

    func makeExchange() -> HTTPExchange {
        let made = HTTPExchange(request: request, connection: connection, writer: self)
        exchange = made
        return made
    }

    private func forgetBody() {
        _ = stream?.keepInput(-request.body.count)
        request.body = []
    }

    func closed() {
        timer?.cancel()
        request.body = []
        stream = nil
        exchange?.cancelled()
        exchange = nil
    }

    // MARK: Response

    var isWritable: Bool { stream?.isWritable ?? false }
    func isFull(for count: Int) -> Bool { stream.map { $0.isConnectionFull || !$0.admitsOutput(count) } ?? false }

    func writeHead(status: Int, fields: [HTTPField], bodyLength: Int?) {
        var all = [HTTPField(":status", "\(status)")]
        all.append(contentsOf: fields)
        if let bodyLength, !fields.contains(where: { $0.name == "content-length" }) {
            all.append(HTTPField("content-length", "\(bodyLength)"))
        }
        if !fields.contains(where: { $0.name == "date" }) { all.append(HTTPField("date", loop.httpDate)) }
        stream?.begin(all)
    }

    func writeBody(_ bytes: UnsafeRawBufferPointer) { stream?.write { $0.append(bytes) } }
    func writeEnd() { stream?.end() }
    func takeOver() -> (any Channel)? { nil }
    func abort() { stream?.reset(HTTP2ErrorCode.internalError) }
    /// The session sends what it has at the end of each turn.
    func flush() {}

    func setReading(_ isReading: Bool) {
        self.isReading = isReading
        creditPieces()
    }

    /// The client chooses the size of its frames.
    func readInLargePieces() {}
}
