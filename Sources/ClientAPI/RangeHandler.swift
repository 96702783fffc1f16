import Bytes
import EtcdAPI
import GRPC
import HTTP2
import MVCC
import Member
import NIOCore
import Polling

/// `KV.Range`. A short answer is encoded at once; a long one is measured and sent in portions, as fast as the client reads,
/// so that neither the loop nor the memory belongs to one client.
final class RangeHandler: GRPCStreamHandler {
    /// Answers up to this long are encoded in one go.
    private static let shortBytes = 1 << 20

    private let member: LoopMember
    private let longRanges: LongRanges
    private let counts: LoopCounts
    private var scratch = ByteWriter(capacity: 4096)

    private let behavesAsMinor: Int

    init(_ member: LoopMember, _ counts: LoopCounts, behavesAsMinor: Int) {
        self.member = member
        self.counts = counts
        longRanges = LongRanges(member.eventLoop)
        self.behavesAsMinor = behavesAsMinor
    }

    func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) {
        let request: RangeRequest
        do {
            request = try RangeRequest(decoding: message)
            try RequestCheck.range(request, sortOptions: behavesAsMinor >= 6)
        } catch let error as EtcdError {
            return stream.refuse(error)
        } catch {
            return stream.refuseMalformed(error)
        }
        if !request.serializable, member.published.status.isLearner {
            return stream.finish(GRPCStatus(.notSupportedForLearner, behavesAsMinor: behavesAsMinor))
        }
        let query = RangeQuery(request, knowsLeases: behavesAsMinor < 7)
        member.whenReadable(serializable: request.serializable, stream) { [unowned self] in
            if member.permits(stream, { $0.refusal(.read, request.key, request.rangeEnd) }) { answer(query, stream) }
        }
    }

    private func answer(_ query: RangeQuery, _ stream: GRPCStream) {
        let began = NIODeadline.now()
        // nil for a long one, which is not over when this returns.
        var succeeded: Bool? = false
        defer { if let succeeded { counts.ranged(since: began, succeeded: succeeded) } }
        member.reading(stream) { reader, published in
            counts.countRange()
            let current = reader.currentRevision
            scratch.removeAll(keepingAtMost: 1 << 20)
            let isShort =
                try !query.isLong(in: reader, current: current)
                && query.encode(
                    header: published.status.header, from: &reader, current: current, into: &scratch,
                    byteLimit: RangeHandler.shortBytes)
            if isShort {
                succeeded = true
                return scratch.withBytes { stream.answer(encoded: $0) }
            }
            guard !longRanges.isFull else { return stream.refuse(.tooManyRequests) }
            let long = LongRange(member, published, try query.portions(in: reader, current: current), stream, began)
            succeeded = nil
            stream.userData = long
            longRanges.add(long)
        }
    }

    func drained(_ stream: GRPCStream) { (stream.userData as? LongRange)?.goOn() }

    func closed(_ stream: GRPCStream) {
        guard let long = stream.userData as? LongRange else { return }
        long.stop()
        counts.ranged(since: long.began, succeeded: long.isSent)
        longRanges.ended(long)
    }
}

/// A long range on its way: first its length is found, which gRPC wants before the first byte, then it is sent.
///
/// Pages that have to come from the disk make whoever looks at them wait, so it is read on the pool for that, a portion at a time; the
/// loop only passes it on, as fast as the client reads.
final class LongRange {
    /// Portions measured in one go.
    private static let measuredTogether = 8

    private struct Step: Sendable {
        let portions: RangePortions
        let bytes: [UInt8]
        let isDone: Bool
    }

    private let member: LoopMember
    /// nil once it is stopped.
    private var published: Published?
    private var portions: RangePortions
    let stream: GRPCStream
    private var hasBegun = false
    private var isReading = false
    private(set) var isSent = false
    let began: NIODeadline
    /// When the last portion was passed on.
    private(set) var movedAt = NIODeadline.now()

    init(_ member: LoopMember, _ published: Published, _ portions: RangePortions, _ stream: GRPCStream, _ began: NIODeadline) {
        self.began = began
        self.member = member
        self.published = published
        self.portions = portions
        self.stream = stream
    }

    var isStopped: Bool { published == nil }

    func stop() { published = nil }

    func goOn() {
        guard let published, !isReading, stream.isOpen, !hasBegun || stream.isWritable, let eventLoop = stream.eventLoop else {
            return
        }
        isReading = true
        let portions = portions
        let view = published.view
        let isSending = hasBegun
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        member.port.read(on: eventLoop) {
            isSending ? try LongRange.next(portions, view) : try LongRange.measured(portions, view)
        }.whenComplete { result in eventLoop.afterSockets { bound.value.take(result) } }
    }

    private static func measured(_ portions: RangePortions, _ view: ReadView) throws -> Step {
        var portions = portions
        for _ in 0..<measuredTogether where try portions.measure(view) {
            return Step(portions: portions, bytes: [], isDone: true)
        }
        return Step(portions: portions, bytes: [], isDone: false)
    }

    private static func next(_ portions: RangePortions, _ view: ReadView) throws -> Step {
        var portions = portions
        var writer = ByteWriter(capacity: RangePortions.byteLimit + 4096)
        let isDone = try portions.send(view, into: &writer)
        return Step(portions: portions, bytes: writer.array(), isDone: isDone)
    }

    private func take(_ result: Result<Step, any Error>) {
        isReading = false
        guard let published, stream.isOpen else { return }
        switch result {
        case .success(let step): take(step, published)
        case .failure(let error):
            member.port.fail("\(error)")
            stream.cancel()
        }
    }

    private func take(_ step: Step, _ published: Published) {
        portions = step.portions
        movedAt = .now()
        if hasBegun {
            stream.continueMessage { $0.append(step.bytes) }
            if step.isDone {
                isSent = true
                return stream.finish()
            }
        } else if step.isDone {
            var header = published.status.header
            header.revision = published.view.currentRevision
            let head = portions.head(header)
            let length = portions.messageLength(head: head)
            if let refusal = GRPCStatus(ofMessageLength: length) { return stream.finish(refusal) }
            stream.beginMessage(length: length)
            stream.continueMessage { $0.append(head) }
            hasBegun = true
        }
        goOn()
    }
}
