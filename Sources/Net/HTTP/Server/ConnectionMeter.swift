import Budget
import NIOCore

/// Charges a connection's account with the output that its socket has not taken, counts its bytes, and lets the loop's evictor reach it.
///
/// It stays in the pipeline whatever is spoken behind it: HTTP/2, HTTP/1, a WebSocket or a tunnel.
final class ConnectionMeter: ChannelDuplexHandler, MemoryConsumer {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Asking the channel is too slow for every small response, so it is asked once for so much output.
    private static let bytesBetweenMeasurements = 32 << 10

    private let connection: ConnectionInfo
    private let evictor: Evictor
    private var context: ChannelHandlerContext?
    private var queued = Charge()
    private var writtenBytes: Int { connection.traffic.sentBytes }
    private var measuredAt = 0
    private var awaitsDrain = false

    var account: ClientAccount { connection.account }

    init(_ connection: ConnectionInfo, _ evictor: Evictor) {
        self.connection = connection
        self.evictor = evictor
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        evictor.add(self)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        evictor.remove(self)
        queued.set(0, on: account)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        connection.traffic.receivedBytes += unwrapInboundIn(data).readableBytes
        context.fireChannelRead(data)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        connection.traffic.sentBytes += unwrapOutboundIn(data).readableBytes
        context.write(data, promise: promise)
    }

    func flush(context: ChannelHandlerContext) {
        context.flush()
        if writtenBytes - measuredAt >= Self.bytesBetweenMeasurements { _ = measure() }
    }

    func measure() -> Int {
        guard let context else { return writtenBytes }
        measuredAt = writtenBytes
        queued.set((try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0, on: account)
        if queued.bytes > 0, !exchange(&awaitsDrain, with: true) {
            // An empty write completes when everything before it has left. If it fails, the connection is closing.
            context.writeAndFlush(wrapOutboundOut(ByteBuffer())).assumeIsolated().whenSuccess { [self] in
                awaitsDrain = false
                // Not at once: the channel is in the middle of a write.
                connection.eventLoop.assumeIsolated().execute { _ = self.measure() }
            }
        }
        return writtenBytes - queued.bytes
    }

    func cancelStreams(ofAtLeast bytes: Int, downTo target: Int) {
        connection.session?.cancelLargestStreams(ofAtLeast: bytes) { account.held > target }
    }

    func disconnect() { context?.channel.close(promise: nil) }
}

/// Runs the sweeps of one event loop's ``Evictor`` from the moment the budget is nearly used up. Confined to that loop.
final class EvictionTimer {
    let evictor: Evictor
    private let budget: MemoryBudget
    private let eventLoop: any EventLoop
    private var timer: DelayedCall?

    init(_ budget: MemoryBudget, _ eventLoop: any EventLoop) {
        self.budget = budget
        self.eventLoop = eventLoop
        evictor = Evictor(budget)
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        budget.whenNearlyFull(for: self) { eventLoop.execute { if bound.value.timer == nil { bound.value.sweep() } } }
        if budget.isNearlyFull { sweep() }
    }

    func stop() {
        budget.removeObserver(self)
        timer.take()?.cancel()
    }

    private func sweep() {
        let continues = evictor.sweep(now: eventLoop.now.uptimeNanoseconds)
        timer = continues ? DelayedCall(eventLoop, Evictor.sweepInterval) { self.sweep() } : nil
    }
}
