import HTTP
import NIOCore

/// A server that calls are made to.
public struct GRPCTarget: Hashable, Sendable {
    public var address: ConnectAddress
    public var isSecure: Bool
    /// The `:authority` of requests.
    public var authority: String

    public init(address: ConnectAddress, isSecure: Bool, authority: String) {
        self.address = address
        self.isSecure = isSecure
        self.authority = authority
    }
}

/// What became of a unary call.
public enum GRPCUnaryReply: Equatable, Sendable {
    public typealias Failure = GRPCCallEnd.Failure

    /// The server's message, with status OK.
    case message([UInt8])
    /// The server's refusal.
    case status(GRPCStatus)
    /// No answer. The text is for the log.
    case failed(Failure, String)
}

/// Makes unary calls, as probes and refreshes need them: one kept connection per server. Confined to one event loop.
public final class GRPCUnaryClient {
    private let eventLoop: any EventLoop
    public let connections: GRPCConnections
    /// An answer longer than this is malformed.
    private let longestReply: Int

    /// - Parameter security: Asked for targets that are secure, once per connection.
    public init(
        output: LoopOutput, configuration: HTTP2ClientConfiguration = HTTP2ClientConfiguration(), longestReply: Int = 4 << 20,
        security: @escaping (GRPCTarget) -> ClientTransportSecurity? = { _ in nil }
    ) {
        eventLoop = output.eventLoop
        connections = GRPCConnections(output: output, configuration: configuration, security: security)
        self.longestReply = longestReply
    }

    /// Calls `path` ("/package.Service/Method") with one encoded message. `timeout` covers connecting too, and is told to the server.
    /// - Parameter isStream: The first response is the reply, and the call is cancelled then.
    /// - Parameter onTrailers: Is lent the trailing metadata before the reply is returned.
    public func call(
        _ target: GRPCTarget, _ path: String, _ message: [UInt8], metadata: [HTTPField] = [], timeout: Duration,
        isStream: Bool = false, onTrailers: ((HeaderBlock) -> Void)? = nil
    ) -> EventLoopFuture<GRPCUnaryReply> {
        eventLoop.assertInEventLoop()
        let promise = eventLoop.makePromise(of: GRPCUnaryReply.self)
        let answer = UnaryAnswer(promise, isStream: isStream, onTrailers: onTrailers)
        let call = connections.call(target, path, metadata: metadata, timeout: timeout, longestMessage: longestReply, answer)
        guard let call else {
            promise.succeed(.failed(.connectionLost, "the connection accepts no more requests"))
            return promise.futureResult
        }
        call.send(message)
        if !isStream { call.finishSending() }
        return promise.futureResult
    }

    /// `body` is called when a server has closed its connection, or announced that.
    public func whenConnectionIsLost(_ body: @escaping (GRPCTarget) -> Void) { connections.onLoss = body }

    /// Forgets the connection to a server, which closes when its calls are done.
    public func close(_ target: GRPCTarget) { connections.close(target) }
}

private final class UnaryAnswer: GRPCClientCallReceiver {
    private let promise: EventLoopPromise<GRPCUnaryReply>
    private var message: [UInt8]?
    private var isOneMessage = true
    private let isStream: Bool
    private let onTrailers: ((HeaderBlock) -> Void)?

    init(_ promise: EventLoopPromise<GRPCUnaryReply>, isStream: Bool, onTrailers: ((HeaderBlock) -> Void)?) {
        self.promise = promise
        self.isStream = isStream
        self.onTrailers = onTrailers
    }

    func callReceived(trailers: HeaderBlock) { onTrailers?(trailers) }

    func callReceived(_ message: UnsafeRawBufferPointer, on call: GRPCClientCall) {
        guard !isStream else {
            call.cancel()
            return promise.succeed(.message(Array(message)))
        }
        isOneMessage = self.message == nil
        if isOneMessage { self.message = Array(message) }
    }

    func callEnded(_ call: GRPCClientCall, _ end: GRPCCallEnd) {
        switch end {
        case .status(let status) where status.code != .ok: promise.succeed(.status(status))
        case .status:
            promise.succeed(isOneMessage ? message.map { .message($0) } ?? Self.noMessage : Self.noMessage)
        case .failed(let failure, let text, _): promise.succeed(.failed(failure, text))
        }
    }

    private static let noMessage = GRPCUnaryReply.failed(.malformed, "expected one response message")
}
