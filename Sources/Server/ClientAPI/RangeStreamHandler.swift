import Bytes
import EtcdAPI
import GRPC
import MVCC
import Member
import StateMachine

/// `KV.RangeStream`: a range in parts, as fast as the client reads. All of them show the same revision, and two are in memory at
/// most: one on its way, and the next.
final class RangeStreamHandler: GRPCStreamHandler {
    private struct Part {
        let bytes: [UInt8]
        let isLast: Bool
    }

    private let member: LoopMember
    /// Of a part, about.
    private let byteLimit: Int
    private let knowsLeases: Bool
    private let responses: LargeResponses
    private var reservation: Reservation?
    /// Who answers, and at which revision.
    private var header = ResponseHeader()
    /// Of the view at the start. Each part is read from the newest view, so that a slow client keeps no old pages alive.
    private var history: UInt64 = 0
    private var portions: RangePortions?
    private var isReading = false
    private var ready: Part?

    init(_ member: LoopMember, _ responses: LargeResponses, requestBytes: Int, knowsLeases: Bool) {
        self.knowsLeases = knowsLeases
        self.member = member
        self.responses = responses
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
            member.inlineReads.run(for: stream, member) { [self] in
                guard member.permits(stream, { $0.refusal(.read, request.key, request.rangeEnd) }) else { return }
                member.reading(stream) { reader, published in try begin(request, &reader, published, stream) }
            }
        }
    }

    private func begin(
        _ request: RangeRequest, _ reader: inout Reader, _ published: Published, _ stream: GRPCStream
    ) throws {
        let current = reader.currentRevision
        let query = RangeQuery(request, knowsLeases: knowsLeases)
        // The proxy resumes a stream behind its last key, so a range that is not in key order has to be one part.
        guard !request.countOnly, request.sortTarget == .key else {
            var response = try query.deferred(header: published.status.header, view: published.view)
            response.enclosingField = 1
            return responses.send(response, on: stream)
        }
        reservation = Reservation(2 * byteLimit, for: "a large response", stream)
        guard reservation != nil else { return }
        header = published.status.header
        header.revision = current
        history = published.view.history
        portions = try query.portions(in: reader, current: current)
        goOn(stream)
    }

    /// Sends the part that is there once the client has taken the last one, and has the next read meanwhile, where waiting for the disk delays
    /// nobody.
    private func goOn(_ stream: GRPCStream) {
        guard stream.isOpen else { return }
        if let part = ready, stream.isWritable {
            ready = nil
            send(part, stream)
        }
        guard let portions, ready == nil, !isReading, stream.isOpen else { return }
        let view = member.port.published.view
        guard portions.revision >= view.compactRevision else { return stream.refuse(.compacted) }
        // A repair has replaced the data.
        guard view.history == history, portions.revision <= view.currentRevision else { return stream.refuse(.leaderChanged) }
        isReading = true
        member.read(for: stream) { [byteLimit] in
            var portions = portions
            var part = ByteWriter(capacity: byteLimit + 4096)
            let isLast = try portions.send(view, into: &part, byteLimit: byteLimit)
            return (portions, Part(bytes: part.array(), isLast: isLast))
        } done: { [self] in
            take($0, stream)
        }
    }

    private func take(_ result: Result<(RangePortions, Part), any Error>, _ stream: GRPCStream) {
        isReading = false
        guard stream.isOpen else { return }
        switch result {
        case .failure(let error):
            member.port.fail("\(error)")
            stream.refuse(.stopped)
        case .success((let portions, let part)):
            self.portions = portions
            ready = part
            goOn(stream)
        }
    }

    private func send(_ part: Part, _ stream: GRPCStream) {
        let head = part.isLast ? portions?.head(header) ?? [] : []
        stream.send { output in
            // With its length first, which is known: a long message would have to be moved for it otherwise.
            output.tag(1, .lengthDelimited)
            output.varint(UInt64(head.count + part.bytes.count))
            output.append(head)
            output.append(part.bytes)
        }
        if part.isLast { stream.finish() }
    }

    func drained(_ stream: GRPCStream) {
        responses.drained(stream)
        goOn(stream)
    }

    func closed(_ stream: GRPCStream) {
        responses.closed(stream)
        portions = nil
        reservation = nil
        ready = nil
    }
}
