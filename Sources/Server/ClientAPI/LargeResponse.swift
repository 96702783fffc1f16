import Budget
import Bytes
import GRPC
import MVCC
import NIOCore

/// One streamed response. It is measured and encoded on the pool for reads, a chunk at a time, because its pages may have to come from the
/// disk. The loop passes the chunks on as fast as the client reads.
final class LargeResponse {
    private enum Step: Sendable {
        case measured(length: Int?)
        case encoded([UInt8], isLast: Bool)
    }

    let account: ClientAccount
    let tenant: Int
    private let member: LoopMember
    private let stream: GRPCStream
    private var ended: ((Bool) -> Void)?
    /// nil once it is encoded or stopped.
    private var body: StreamedResponse?
    /// Set while encoding does not wait for the client.
    private var backlog: OutputBacklog?
    private var unencodedBytes: Int = 0
    private var charged = 0
    private var hasBegun = false
    private var isReading = false
    private var isSent = false
    /// When the last chunk was passed on.
    private var movedAt: NIODeadline

    init(
        _ body: StreamedResponse, _ stream: GRPCStream, _ member: LoopMember, _ account: ClientAccount,
        ended: ((Bool) -> Void)?
    ) {
        self.body = body
        self.stream = stream
        self.member = member
        self.account = account
        self.ended = ended
        tenant = stream.tenantKey
        movedAt = member.eventLoop.now
    }

    var isOpen: Bool { body != nil && stream.isOpen }
    var sortBytes: Int { body?.sortBytes ?? 0 }

    /// How long the client has left it unread.
    func stall(at now: NIODeadline) -> TimeAmount { hasBegun && (isSent || !stream.isWritable) ? now - movedAt : .zero }

    /// False if it still needs an older view.
    func adopt(_ view: ReadView) -> Bool { isReading || body?.adopt(view) ?? true }

    /// Whether it holds old pages even after ``adopt(_:)`` has succeeded.
    var pinsItsView: Bool { !isReading && body?.pinsItsView == true }

    /// Encodes the rest into memory, so that its view is released. Returns false if that does not fit.
    func readAhead() -> Bool {
        guard backlog == nil else { return true }
        // Reserved at once, or several responses could share the memory so that none of them completes.
        guard hasBegun, OutputBacklog.fits(unencodedBytes, into: account), reserve(unencodedBytes) else { return false }
        backlog = OutputBacklog(account)
        resume()
        return true
    }

    /// Charges the account, or ends the call and returns false.
    func reserve(_ bytes: Int) -> Bool {
        guard bytes == 0 || account.charge(bytes, for: "a large response") else {
            fail(GRPCStatus(.resourceExhausted, "etcdserver: the response does not fit into the client's memory budget"))
            return false
        }
        charged += bytes
        return true
    }

    func stop() {
        (body, backlog) = (nil, nil)
        account.add(-exchange(&charged, with: 0))
        ended.take()?(isSent)
    }

    func cancel() {
        account.report(.cancelled, cause: "an unread response")
        stop()
        stream.cancel()
    }

    private func fail(_ status: GRPCStatus) {
        stop()
        stream.finish(status)
    }

    func resume() {
        if let backlog, stream.isWritable {
            movedAt = member.eventLoop.now
            backlog.flush(to: stream)
            if body == nil, self.backlog?.isEmpty == true { return finish() }
        }
        guard let body, !isReading, stream.isOpen, !hasBegun || stream.isWritable || backlog != nil else { return }
        isReading = true
        let isMeasured = hasBegun
        member.read(for: stream, on: body.readsOneKey ? .cacheMisses : .bulk) { () throws -> (StreamedResponse, Step) in
            var body = body
            guard isMeasured else {
                let length = try body.measure(limit: Int(Int32.max))
                return (body, .measured(length: length))
            }
            var writer = ByteWriter(capacity: RangePortions.byteLimit + 4096)
            let isLast = try body.send(into: &writer)
            return (body, .encoded(writer.array(), isLast: isLast))
        } done: { [self] in
            take($0)
        }
    }

    private func take(_ result: Result<(StreamedResponse, Step), any Error>) {
        isReading = false
        guard isOpen else { return }
        switch result {
        case .success((let next, let step)):
            body = next
            movedAt = member.eventLoop.now
            take(step)
            resume()
        case .failure(let error):
            member.port.fail("\(error)")
            fail(GRPCStatus(.stopped))
        }
    }

    private func take(_ step: Step) {
        switch step {
        case .measured(nil): break
        case .measured(let length?):
            if let refusal = GRPCStatus(ofMessageLength: length) { return fail(refusal) }
            (hasBegun, unencodedBytes) = (true, length)
            stream.beginMessage(length: length)
        case .encoded(let bytes, let isLast):
            unencodedBytes -= bytes.count
            if let backlog {
                charged -= bytes.count
                account.add(-bytes.count)
                if !bytes.isEmpty { backlog.append(.piece(bytes)) }
                if isLast { body = nil }
            } else {
                if !bytes.isEmpty { stream.continueMessage { $0.append(bytes) } }
                if isLast { finish() }
            }
        }
    }

    private func finish() {
        isSent = true
        stop()
        stream.finish()
    }
}
