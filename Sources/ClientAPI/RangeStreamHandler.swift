import Bytes
import EtcdAPI
import GRPC
import HTTP2
import MVCC
import Member
import NIOCore
import Polling
import StateMachine

/// `KV.RangeStream` (from 3.7 on): a range in parts, as fast as the client reads. All of them show the same revision, and two are in memory at
/// most: one on its way, and the next.
final class RangeStreamHandler: GRPCStreamHandler {
    private struct Part {
        let bytes: [UInt8]
        let isLast: Bool
    }

    private let member: LoopMember
    /// Of a part, about.
    private let byteLimit: Int
    private var published: Published?
    private var portions: RangePortions?
    private var isReading = false
    private var ready: Part?

    init(_ member: LoopMember, requestBytes: Int) {
        self.member = member
        byteLimit = min(RangePortions.byteLimit, requestBytes)
    }

    func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) {
        let request: RangeRequest
        do {
            request = try RangeRequest(decoding: message)
            try RequestCheck.rangeStream(request)
        } catch let error as EtcdError {
            return stream.refuse(error)
        } catch {
            return stream.refuseMalformed(error)
        }
        member.whenReadable(serializable: request.serializable, stream) { [self] in
            guard member.permits(stream, { $0.refusal(.read, request.key, request.rangeEnd) }) else { return }
            member.reading(stream) { reader, published in try begin(request, &reader, published, stream) }
        }
    }

    private func begin(
        _ request: RangeRequest, _ reader: inout Reader, _ published: Published, _ stream: GRPCStream
    ) throws {
        let current = reader.currentRevision
        let query = RangeQuery(request, knowsLeases: false)
        // Sorting needs all keys at once, so the response is one part, as from Range.
        guard request.countOnly || request.sortTarget != .key else {
            self.published = published
            portions = try query.portions(in: reader, current: current)
            return goOn(stream)
        }
        var answer = ByteWriter(capacity: 64)
        try query.encode(header: published.status.header, from: &reader, current: current, into: &answer)
        stream.send { output in output.message(1) { $0.append(answer.array()) } }
        stream.finish()
    }

    /// Sends the part that is there once the client has taken the last one, and has the next read meanwhile, where waiting for the disk delays
    /// nobody.
    private func goOn(_ stream: GRPCStream) {
        guard stream.isOpen else { return }
        if let part = ready, stream.isWritable {
            ready = nil
            send(part, stream)
        }
        guard let portions, let published, ready == nil, !isReading, stream.isOpen, let eventLoop = stream.eventLoop else {
            return
        }
        // The view could still be read, but it would keep the pages that the compaction is to free.
        guard portions.revision >= member.port.published.view.compactRevision else { return stream.refuse(.compacted) }
        isReading = true
        let byteLimit = byteLimit
        let bound = NIOLoopBound((self, stream), eventLoop: eventLoop)
        member.port.read(on: eventLoop) {
            var portions = portions
            var part = ByteWriter(capacity: byteLimit + 4096)
            let isLast = try portions.send(published.view, into: &part, byteLimit: byteLimit)
            return (portions, Part(bytes: part.array(), isLast: isLast))
        }.whenComplete { result in
            eventLoop.afterSockets {
                let (handler, stream) = bound.value
                handler.take(result, stream)
            }
        }
    }

    private func take(_ result: Result<(RangePortions, Part), any Error>, _ stream: GRPCStream) {
        isReading = false
        guard stream.isOpen else { return }
        switch result {
        case .failure(let error):
            member.port.fail("\(error)")
            stream.refuse(.corrupt)
        case .success((let portions, let part)):
            self.portions = portions
            ready = part
            goOn(stream)
        }
    }

    private func send(_ part: Part, _ stream: GRPCStream) {
        var head: [UInt8] = []
        if part.isLast, let portions, let published {
            // The last part says who answered, and at which revision.
            var header = published.status.header
            header.revision = published.view.currentRevision
            head = portions.head(header)
        }
        stream.send { output in
            // With its length first, which is known: a long message would have to be moved for it otherwise.
            output.tag(1, .lengthDelimited)
            output.varint(UInt64(head.count + part.bytes.count))
            output.append(head)
            output.append(part.bytes)
        }
        if part.isLast { stream.finish() }
    }

    func drained(_ stream: GRPCStream) { goOn(stream) }

    func closed(_ stream: GRPCStream) {
        portions = nil
        published = nil
        ready = nil
    }
}
