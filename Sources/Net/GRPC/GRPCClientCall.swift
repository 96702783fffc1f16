import Bytes
import HTTP
import NIOCore

/// How a call ended, as its client sees it.
public enum GRPCCallEnd: Equatable, Sendable {
    public enum Failure: Sendable { case connectFailed, connectTimedOut, connectionLost, timedOut, malformed }

    /// What the server said in the end, OK included.
    case status(GRPCStatus)
    /// The server has not said how it ended. The text is for people.
    /// - `neverProcessed`: the server certainly never worked on it.
    case failed(Failure, String, neverProcessed: Bool)
}

/// Hears of one call. Called on its event loop; what is lent is valid during the call.
public protocol GRPCClientCallReceiver: AnyObject {
    /// One message, without its prefix.
    func callReceived(_ message: UnsafeRawBufferPointer, on call: GRPCClientCall)
    /// The trailing metadata, just before the call ends with the server's status.
    func callReceived(trailers: HeaderBlock)
    /// Exactly once, and nothing after it; never after ``GRPCClientCall/cancel()``.
    func callEnded(_ call: GRPCClientCall, _ end: GRPCCallEnd)
}

extension GRPCClientCallReceiver {
    public func callReceived(trailers: HeaderBlock) {}
}

/// One call, of any shape: messages go out as they are written and come in as they arrive. Confined to the connection's event loop.
public final class GRPCClientCall: HTTP2ResponseReceiver {
    private let connection: HTTP2ClientConnection
    /// Held until the end, so that a call nobody else holds is still answered.
    private var receiver: (any GRPCClientCallReceiver)?
    private var stream: HTTP2ClientStream?
    private var timer: DelayedCall?
    private var splitter: MessageSplitter
    private var isPaused = false
    /// Received while the call was paused, and not returned to the server's window yet.
    private var withheld = 0

    fileprivate init(_ connection: HTTP2ClientConnection, _ receiver: any GRPCClientCallReceiver, longestMessage: Int) {
        self.connection = connection
        self.receiver = receiver
        splitter = MessageSplitter(limit: longestMessage)
    }

    fileprivate func began(_ stream: HTTP2ClientStream, _ eventLoop: any EventLoop, timeout: Duration?) {
        self.stream = stream
        guard let timeout else { return }
        let extra: () -> Duration = { [unowned self] in connection.allowance }
        timer = DelayedCall(eventLoop, timeout, extendedBy: extra) { [unowned self] in timedOut() }
    }

    // MARK: Request

    public func send(_ message: [UInt8]) {
        var framed = ByteWriter(capacity: message.count + MessageSplitter.prefixSize)
        appendMessagePrefix(message.count, to: &framed)
        framed.append(message)
        framed.withBytes { stream?.write($0) }
    }

    public var isWritable: Bool { stream?.isWritable ?? false }

    /// No more messages will be sent.
    public func finishSending() { stream?.end() }

    /// The caller hears nothing further.
    public func cancel() {
        receiver = nil
        let open = stream
        finish()
        open?.abandon()
    }

    /// From now on the server may send one window more and then has to wait; what arrives is still handed on.
    public func pause() { isPaused = true }

    public func resume() {
        isPaused = false
        if withheld > 0 { stream?.credit(withheld) }
        withheld = 0
    }

    // MARK: Response

    private func finish() {
        timer?.cancel()
        timer = nil
        stream = nil
    }

    private func end(_ end: GRPCCallEnd) {
        finish()
        // The receiver may let go of the call.
        receiver.take()?.callEnded(self, end)
    }

    private func timedOut() {
        let open = stream
        let neverSent = open?.hasBeenSent != true
        open?.abandon()
        end(
            connection.isReady
                ? .failed(.timedOut, "request timed out", neverProcessed: neverSent)
                : .failed(.connectTimedOut, "connection timed out", neverProcessed: neverSent))
    }

    fileprivate func connectionWasReplaced() {
        stream?.abandon()
        end(.failed(.connectionLost, "the connection has stopped responding", neverProcessed: false))
    }

    public func responseBegan(_ stream: HTTP2ClientStream) {}

    public func responseBody(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2ClientStream) {
        if isPaused { withheld += bytes.count } else { stream.credit(bytes.count) }
        do throws(MessageSplitter.Problem) {
            try splitter.take(bytes) { message in
                receiver?.callReceived(UnsafeRawBufferPointer(rebasing: message[MessageSplitter.prefixSize...]), on: self)
            }
        } catch {
            stream.abandon()
            let text = error == .tooLong ? "the response is too large" : "unexpected compressed response"
            end(.failed(.malformed, text, neverProcessed: false))
        }
    }

    public func responseEnded(_ stream: HTTP2ClientStream) {
        guard let status = GRPCStatus(trailers: stream.trailers, head: stream.responseHead) else {
            let http = stream.responseHead.firstString(":status") ?? "none"
            return end(.failed(.malformed, "response without a gRPC status (HTTP status \(http))", neverProcessed: false))
        }
        guard status.code != .ok || splitter.keptBytes == 0 else {
            return end(.failed(.malformed, "truncated response message", neverProcessed: false))
        }
        receiver?.callReceived(trailers: stream.trailers)
        end(.status(status))
    }

    public func outputDrained(_ stream: HTTP2ClientStream) {}

    public func streamClosed(_ stream: HTTP2ClientStream, _ end: ClientStreamEnd) {
        let neverProcessed = end == .neverProcessed
        switch connection.end?.kind {
        case .connectFailed: self.end(.failed(.connectFailed, connection.end?.text ?? "", neverProcessed: neverProcessed))
        case .connectTimedOut: self.end(.failed(.connectTimedOut, connection.end?.text ?? "", neverProcessed: neverProcessed))
        default:
            let text = connection.end?.text ?? "the stream ended: \(end)"
            self.end(.failed(.connectionLost, text, neverProcessed: neverProcessed))
        }
    }
}

/// A connection to each server that is called, kept for the next call. Confined to one event loop.
public final class GRPCConnections: HTTP2ClientConnectionDelegate {
    /// Called when a server has closed its connection, or announced that.
    public var onLoss: ((GRPCTarget) -> Void)?
    private let output: LoopOutput
    private var configuration: HTTP2ClientConfiguration
    private let security: (GRPCTarget) -> ClientTransportSecurity?
    private let pool = HTTP2ClientStreamPool(limit: 16)
    private var connections: [GRPCTarget: HTTP2ClientConnection] = [:]
    private var spares: [GRPCTarget: HTTP2ClientConnection] = [:]

    /// - Parameter security: Asked for targets that are secure, once per connection.
    public init(
        output: LoopOutput, configuration: HTTP2ClientConfiguration = HTTP2ClientConfiguration(),
        security: @escaping (GRPCTarget) -> ClientTransportSecurity? = { _ in nil }
    ) {
        self.output = output
        self.configuration = configuration
        // The kernel takes connections for a member that hangs. A write that has not been sent there can still go to another one.
        self.configuration.streamsBeforeSettings = 0
        self.security = security
    }

    /// Begins a call of `path` ("/package.Service/Method"); nil if the connection takes no more.
    /// - Parameters:
    ///   - timeout: covers connecting too, and is told to the server.
    ///   - longestMessage: An answer longer than this is malformed.
    public func call(
        _ target: GRPCTarget, _ path: String, metadata: [HTTPField] = [], timeout: Duration?, longestMessage: Int,
        _ receiver: any GRPCClientCallReceiver
    ) -> GRPCClientCall? {
        let connection = connection(to: target)
        let call = GRPCClientCall(connection, receiver, longestMessage: longestMessage)
        let stream = connection.open(call) { head in
            head.append(":method", "POST")
            head.append(":scheme", target.isSecure ? "https" : "http")
            head.append(":path", path)
            head.append(":authority", target.authority)
            head.append("te", "trailers")
            head.append("content-type", "application/grpc")
            head.append("user-agent", "quorate")
            if let timeout { head.append("grpc-timeout", GRPCTimeout.text(timeout)) }
            for field in metadata { head.append(field) }
        }
        guard let stream else { return nil }
        call.began(stream, output.eventLoop, timeout: timeout)
        return call
    }

    /// Forgets the connection to a server, which closes when its calls are done.
    public func close(_ target: GRPCTarget) { connections.removeValue(forKey: target)?.drain() }

    /// Dials beside an established connection that does not respond. If the spare is ready first, the old one is closed and replaced.
    /// A spare that has reached the server is not dialled again before ``dropSpare(to:)``.
    public func dialSpare(to target: GRPCTarget) {
        guard connections[target]?.isReady == true, spares[target].map({ $0.end != nil && !$0.wasAccepted }) ?? true else {
            return
        }
        spares[target] = dial(target)
    }

    public func dropSpare(to target: GRPCTarget) { spares.removeValue(forKey: target)?.close() }

    /// The connection of the last call to a server. It may have closed.
    public func lastConnection(to target: GRPCTarget) -> HTTP2ClientConnection? { connections[target] }

    private func connection(to target: GRPCTarget) -> HTTP2ClientConnection {
        if let kept = connections[target], kept.canOpen { return kept }
        let made: HTTP2ClientConnection = dial(target)
        connections[target] = made
        return made
    }

    private func dial(_ target: GRPCTarget) -> HTTP2ClientConnection {
        let made = HTTP2ClientConnection(
            to: target.address, output: output, pool: pool, configuration: configuration, delegate: self)
        made.connect(target.isSecure ? security(target) : nil)
        return made
    }

    public func connectionIsReady(_ connection: HTTP2ClientConnection) {
        guard let target = spares.first(where: { $0.value === connection })?.key else { return }
        guard connections[target]?.session.isResponsive == false else { return dropSpare(to: target) }
        spares[target] = nil
        guard let old = connections.updateValue(connection, forKey: target) else { return }
        guard old.borrower != nil else { return old.close() }
        // The borrower's writes may still complete.
        old.drain()
        for case let call as GRPCClientCall in old.session.receivers { call.connectionWasReplaced() }
    }

    public func connectionIsDraining(_ connection: HTTP2ClientConnection) { report(connection) }
    public func connectionClosed(_ connection: HTTP2ClientConnection, _ end: ClientConnectionEnd) { report(connection) }

    private func report(_ connection: HTTP2ClientConnection) {
        if let target = connections.first(where: { $0.value === connection })?.key { onLoss?(target) }
    }
}
