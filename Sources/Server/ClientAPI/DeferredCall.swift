import EtcdAPI
import GRPC

/// Buffers the messages of a call that cannot be served yet, and passes them to the call's handler on ``resume(_:)``.
final class DeferredCall: GRPCStreamHandler {
    private let route: () -> (any GRPCStreamHandler)?
    /// Called with the size of each message and the call's total including it. Returns the status that ends the call if it does not fit.
    private let reserve: (_ bytes: Int, _ total: Int) -> GRPCStatus?
    private var handler: (any GRPCStreamHandler)?
    private var isResumed = false
    private var messages: [[UInt8]] = []
    private(set) var bufferedBytes = 0
    private var hasPassedOn = false
    private var isHalfClosed = false

    init(reserve: @escaping (_ bytes: Int, _ total: Int) -> GRPCStatus?, route: @escaping () -> (any GRPCStreamHandler)?) {
        self.reserve = reserve
        self.route = route
    }

    func resume(_ stream: GRPCStream) {
        isResumed = true
        stream.mark(\.began)
        guard stream.isOpen, let handler = route() else { return }
        self.handler = handler
        for message in exchange(&messages, with: []) where stream.isOpen { message.withUnsafeBytes { received($0, on: stream) } }
        if isHalfClosed, stream.isOpen { halfClosed(stream) }
    }

    /// The client may half-close before its only message has been handled.
    var takesManyMessages: Bool { true }

    func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) {
        if let handler {
            if !exchange(&hasPassedOn, with: true) || handler.takesManyMessages { handler.received(message, on: stream) }
            return
        }
        guard !isResumed, stream.isOpen else { return }
        // An empty message costs memory too.
        let size = message.count + MemoryLayout<[UInt8]>.stride
        if let refusal = reserve(size, bufferedBytes + size) { return stream.finish(refusal) }
        bufferedBytes += size
        messages.append(Array(message))
    }

    func halfClosed(_ stream: GRPCStream) {
        isHalfClosed = true
        guard let handler else { return }
        if hasPassedOn || handler.takesManyMessages {
            handler.halfClosed(stream)
        } else {
            stream.finish(GRPCStatus(.unknown, "EOF"))
        }
    }

    func drained(_ stream: GRPCStream) { handler?.drained(stream) }
    func closed(_ stream: GRPCStream) { handler?.closed(stream) }
}
