import Addresses
import Bytes
import EtcdAPI
import GRPC
import HTTP
import NIOCore

/// A stream between a program and one member, whose messages the program takes when it is ready for them. What it does not take keeps the
/// member waiting. May be used from any thread but the client's own.
public final class MessageStream: Sendable {
    /// Messages that have come, and how the stream ended if it has: nil while it goes on, OK included.
    public struct Batch: Sendable {
        public var messages: [[UInt8]]
        public var end: GRPCCallEnd?
    }

    public let endpoint: EndpointAddress
    private let eventLoop: any EventLoop
    private let queue: NIOLoopBoundBox<StreamQueue>

    fileprivate init(_ endpoint: EndpointAddress, _ eventLoop: any EventLoop, _ queue: NIOLoopBoundBox<StreamQueue>) {
        self.endpoint = endpoint
        self.eventLoop = eventLoop
        self.queue = queue
    }

    public func send(_ message: some Message) {
        let bytes = message.encoded()
        eventLoop.execute { [queue] in queue.value.call?.send(bytes) }
    }

    public func finishSending() { eventLoop.execute { [queue] in queue.value.call?.finishSending() } }

    /// Waits until there is something to take; an empty batch without an end means that the time is up.
    public func next(within limit: Duration? = nil) -> Batch {
        let promise = eventLoop.makePromise(of: Batch.self)
        eventLoop.execute { [queue] in queue.value.take(within: limit) { promise.succeed($0) } }
        return (try? promise.futureResult.wait()) ?? Batch(messages: [], end: StreamQueue.cancelled)
    }

    /// Ends it. ``next(within:)`` returns then, on whatever thread it waits.
    public func cancel() { eventLoop.execute { [queue] in queue.value.cancel() } }

    /// Why a stream ended that should have gone on; nil if it ended well.
    public func failure(_ end: GRPCCallEnd) -> ClientFailure? {
        switch end {
        case .status(let status): status.code == .ok ? nil : .refused(status)
        case .failed(.malformed, let text, _): .malformed(.init(endpoint: endpoint, text: text))
        case .failed(_, let text, let neverProcessed):
            neverProcessed
                ? .unreachable([.init(endpoint: endpoint, text: text)]) : .inDoubt([.init(endpoint: endpoint, text: text)])
        }
    }
}

/// Messages that nobody has taken yet. Confined to the client's loop.
final class StreamQueue: GRPCClientCallReceiver {
    static let cancelled = GRPCCallEnd.failed(.connectionLost, "the stream was cancelled", neverProcessed: false)
    /// With so many bytes waiting, the member has to wait too. More would only leave the processor's caches before it is taken.
    private static let mostBytes = 512 << 10

    let eventLoop: any EventLoop
    var call: GRPCClientCall?
    private var messages: [[UInt8]] = []
    private var bytes = 0
    private var end: GRPCCallEnd?
    private var waiting: ((MessageStream.Batch) -> Void)?
    private var timer: DelayedCall?

    init(_ eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    func callReceived(_ message: UnsafeRawBufferPointer, on call: GRPCClientCall) {
        messages.append(Array(message))
        bytes += message.count
        if bytes >= Self.mostBytes { call.pause() }
        deliver()
    }

    func callEnded(_ call: GRPCClientCall, _ end: GRPCCallEnd) {
        self.end = end
        self.call = nil
        deliver()
    }

    func cancel() {
        call?.cancel()
        call = nil
        end = end ?? Self.cancelled
        deliver()
    }

    func take(within limit: Duration?, _ body: @escaping (MessageStream.Batch) -> Void) {
        eventLoop.assertInEventLoop()
        waiting = body
        deliver()
        guard waiting != nil, let limit else { return }
        timer = DelayedCall(eventLoop, limit) { self.give(MessageStream.Batch(messages: [], end: nil)) }
    }

    private func deliver() {
        guard waiting != nil, !messages.isEmpty || end != nil else { return }
        let batch = MessageStream.Batch(messages: messages, end: end)
        messages = []
        if bytes >= Self.mostBytes { call?.resume() }
        bytes = 0
        give(batch)
    }

    private func give(_ batch: MessageStream.Batch) {
        timer.take()?.cancel()
        waiting.take()?(batch)
    }
}

extension ClusterClient {
    /// Opens a stream at one endpoint: the one that is named, or the one that answered last.
    /// - Parameters:
    ///   - timeout: for the whole stream; nil for none.
    ///   - longestMessage: a longer one ends the stream as malformed, without being buffered.
    public func stream(
        _ procedure: Procedure, at endpoint: EndpointAddress? = nil, timeout: Duration? = nil, longestMessage: Int = .max
    ) throws(ClientFailure) -> MessageStream {
        let (eventLoop, first, limit) = (eventLoop, settings.endpoints[0], settings.timeout)
        let opened: Result<MessageStream, ClientFailure> = waitFor { core, done in
            // Any member's token will do, and the one that is named may be gone.
            let issuers = (endpoint.map { [$0] } ?? []) + core.settings.endpoints.filter { $0 != endpoint }
            core.whenLoggedIn(at: issuers, timeout: limit) { failure in
                if let failure { return done(.failure(failure)) }
                let chosen = endpoint ?? core.preferred ?? first
                let queue = StreamQueue(eventLoop)
                queue.call = core.call(procedure, at: chosen, timeout: timeout, longestMessage: longestMessage, queue)
                guard queue.call != nil else {
                    return done(
                        .failure(.unreachable([.init(endpoint: chosen, text: "the connection accepts no more requests")])))
                }
                done(.success(MessageStream(chosen, eventLoop, NIOLoopBoundBox(queue, eventLoop: eventLoop))))
            }
        }
        return try opened.get()
    }
}
