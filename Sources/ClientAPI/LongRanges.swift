import GRPC
import HTTP2
import NIOCore

/// The long ranges of one event loop. Each holds a portion while it is sent, so only so many are sent at a time. The others wait in order.
final class LongRanges {
    private static let mostSent = 256
    private static let mostWaiting = 16_384
    /// While others wait, a range whose client takes longer than this for a portion is cancelled.
    private static let patience = TimeAmount.seconds(5)

    private let eventLoop: any EventLoop
    private var sent: [LongRange] = []
    private var waiting = CircularBuffer<LongRange>()
    /// Runs while some wait.
    private var timer: DelayedCall?

    init(_ eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    var isFull: Bool { waiting.count >= Self.mostWaiting }

    func add(_ range: LongRange) {
        waiting.append(range)
        beginNext()
    }

    func ended(_ range: LongRange) {
        sent.removeAll { $0 === range }
        beginNext()
    }

    private func beginNext() {
        while sent.count < Self.mostSent, let range = waiting.popFirst() {
            guard !range.isStopped else { continue }
            sent.append(range)
            range.goOn()
        }
        if timer == nil, !waiting.isEmpty { timer = DelayedCall(eventLoop, .seconds(1)) { self.makeRoom() } }
    }

    private func makeRoom() {
        timer = nil
        waiting.removeAll(where: \.isStopped)
        let stalled = sent.filter { ($0.isSent || !$0.stream.isWritable) && .now() - $0.movedAt > Self.patience }
        for range in stalled.prefix(waiting.count) {
            range.stop()
            range.stream.cancel()
            // Its stream is closed only once the client reads again.
            ended(range)
        }
        beginNext()
    }
}
