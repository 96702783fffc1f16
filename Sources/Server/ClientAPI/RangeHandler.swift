import Bytes
import EtcdAPI
import GRPC
import MVCC
import Member
import NIOCore

/// `KV.Range`. A short response is encoded at once, or on a pool if it needs the disk. A long one is streamed, so that neither the loop
/// nor the memory belongs to one client.
final class RangeHandler: GRPCStreamHandler {
    private let member: LoopMember
    private let responses: LargeResponses
    private let counts: LoopCounts
    private var scratch = ByteWriter(capacity: 4096)

    private let behavesAsMinor: Int

    init(_ member: LoopMember, _ responses: LargeResponses, _ counts: LoopCounts, behavesAsMinor: Int) {
        self.member = member
        self.responses = responses
        self.counts = counts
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
            if request.rangeEnd.isEmpty { return answerIfPermitted(request, query, stream) }
            member.inlineReads.run(for: stream, member) { [unowned self] in answerIfPermitted(request, query, stream) }
        }
    }

    private func answerIfPermitted(_ request: RangeRequest, _ query: RangeQuery, _ stream: GRPCStream) {
        if member.permits(stream, { $0.refusal(.read, request.key, request.rangeEnd) }) { answer(query, stream) }
    }

    private func answer(_ query: RangeQuery, _ stream: GRPCStream) {
        let began = NIODeadline.now()
        // nil for a response that is not complete when this returns.
        var succeeded: Bool? = false
        defer { if let succeeded { counts.ranged(since: began, succeeded: succeeded) } }
        member.reading(stream) { reader, published in
            counts.countRange()
            let current = reader.currentRevision
            scratch.removeAll(keepingAtMost: 1 << 20)
            let isShort: Bool? = try reader.ifCached { reader throws(StoreError) in
                if try query.isLong(in: reader, current: current) { return false }
                return try query.encode(
                    header: published.status.header, from: &reader, current: current, into: &scratch,
                    byteLimit: LargeResponses.inlineBytes(for: stream))
            }
            if isShort == true {
                succeeded = true
                return scratch.withBytes { stream.answer(encoded: $0) }
            }
            if isShort == nil {
                answerFromDisk(query, published, stream, since: began)
            } else {
                try streamAnswer(query, published, stream, since: began)
            }
            succeeded = nil
        }
    }

    private func answerFromDisk(_ query: RangeQuery, _ published: Published, _ stream: GRPCStream, since began: NIODeadline) {
        let limit: Int = LargeResponses.inlineBytes(for: stream)
        member.read(for: stream, on: .cacheMisses, holding: stream.summary.receivedBytes) { () throws -> [UInt8]? in
            var reader: Reader = try published.view.reader()
            var writer: ByteWriter = ByteWriter(capacity: 4096)
            let fits: Bool = try query.encode(
                header: published.status.header, from: &reader, current: published.view.currentRevision, into: &writer,
                byteLimit: limit)
            return fits ? writer.array() : nil
        } done: { [self] result in
            do {
                // The connection may have fallen behind meanwhile.
                guard let bytes = try result.get(), stream.isOpen, bytes.count <= LargeResponses.inlineBytes(for: stream) else {
                    return try streamAnswer(query, published, stream, since: began)
                }
                counts.ranged(since: began, succeeded: true)
                bytes.withBytes { stream.answer(encoded: $0) }
            } catch {
                counts.ranged(since: began, succeeded: false)
                member.refuse(stream, afterReading: error)
            }
        }
    }

    private func streamAnswer(_ query: RangeQuery, _ published: Published, _ stream: GRPCStream, since began: NIODeadline) throws
    {
        let deferred: DeferredResponse = try query.deferred(header: published.status.header, view: published.view)
        responses.send(deferred, on: stream) { [counts] in counts.ranged(since: began, succeeded: $0) }
    }

    func drained(_ stream: GRPCStream) { responses.drained(stream) }
    func closed(_ stream: GRPCStream) { responses.closed(stream) }
}
