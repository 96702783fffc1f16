import Addresses
import Balancing
import Budget
import Bytes
import Forwarding
import GRPC
import HTTP
import Host
import NIOCore

/// The I/O of one request's ``Call``. It is held by the connection that carries it, and by the exchange.
final class ForwardedRequest: HTTP1ResponseReceiver, ForwardedExchange {
    let forwarder: HTTP1Forwarder
    let exchange: HTTPExchange
    let kind: HTTPRequestKind
    let call: Call
    let deadline: Instant?
    var connection: HTTP1ClientConnection?
    /// The connection was opened for this attempt, and has had no response yet.
    var isDialling: Bool = false
    private(set) var address: EndpointAddress?
    let recorder: RequestRecorder?
    // The reply, as far as it is held back.
    var status = 0
    var fields: [HTTPField] = []
    var body: [UInt8] = []
    /// The current attempt's reply passes as it comes.
    var isPassing: Bool = false
    /// The last error of a member, which the client gets in the member's own form if no attempt succeeds.
    var lastError: (error: Call.MemberError, status: Int, fields: [HTTPField], body: [UInt8])?
    /// The request's body as a member is to have it, kept for another attempt until the reply has begun.
    var sent: [UInt8] = []
    /// The body goes to the member in chunks, and whether more of them may follow.
    private var isChunked = false
    private var isOpen = false
    /// nil if the messages pass unread.
    var relay: JSONRelay?
    /// The client has the head of a response. A relayed stream may still go on at another member.
    var hasResponded = false
    private var share: EndpointID?
    private var buffers = Charge()

    /// The members' default limit on a JSON message.
    private static let mostKeptPieceBytes = 4 << 20

    init(_ forwarder: HTTP1Forwarder, _ exchange: HTTPExchange, _ kind: HTTPRequestKind) {
        self.forwarder = forwarder
        self.exchange = exchange
        self.kind = kind
        call = forwarder.makeCall(kind.call, for: exchange)
        let timeout: UInt64? = exchange.request.first("grpc-timeout").flatMap {
            try? Array($0.utf8).withUnsafeBytes(GRPCTimeout.nanoseconds)
        }
        deadline = timeout.map { forwarder.balancer.now + Instant.Span(nanoseconds: Int64(min($0, 1 << 60))) }
        recorder = forwarder.recorder(for: exchange)
        exchange.needsItsClient = mayWaitForLong
        exchange.onCancel = { [self] in release() }
        exchange.onWritable = { [self] in connection?.setReading(true) }
        relay = forwarder.relay(for: exchange.request)
    }

    func begin() {
        if forwarder.takesBodyInPieces(exchange.request) {
            (isChunked, isOpen) = (true, true)
            exchange.bodyMayPause = true
            exchange.onBody = { [self] in pass($0) }
        } else {
            guard let body = translate(exchange.request.body, isLast: true) else { return }
            sent = body
            isChunked = needsRequestStream && exchange.request.method == "POST"
            isOpen = isChunked
        }
        forwarder.start(self)
        if call.endpoint == nil, call.attempts.isRetry { exchange.needsItsClient = true }
    }

    var client: ConnectionInfo { exchange.connection }

    /// Its response may never begin, so its member has to hear of a client that gives up.
    private var mayWaitForLong: Bool { kind.isQueue || kind.streams && call.kind.shape != .keepAlive }
    private var needsRequestStream: Bool { relay?.needsRequestStream ?? false }

    func chargeBuffers() {
        let kept = body.count + (lastError?.body.count ?? 0) + (isChunked ? sent.count : 0) + (relay?.keptBytes ?? 0)
        buffers.set(exchange.isOpen ? kept : 0, on: exchange.connection.account)
    }

    // MARK: The request's body

    /// nil if the request has been answered.
    private func translate(_ bytes: [UInt8], isLast: Bool) -> [UInt8]? {
        guard relay != nil else { return bytes }
        return relayed { (relay) throws(JSONRelay.Refusal) in
            try bytes.withBytes { (bytes) throws(JSONRelay.Refusal) in
                try relay.fromClient(bytes, isLast: isLast, floor: call.seenHeader)
            }
        }.map { Array($0.toMember.joined()) }
    }

    /// nil if the relay has ended the request.
    func relayed(_ body: (inout JSONRelay) throws(JSONRelay.Refusal) -> JSONRelay.Output) -> JSONRelay.Output? {
        guard var taken = relay.take() else { return nil }
        let result = Result { () throws(JSONRelay.Refusal) in try body(&taken) }
        relay = taken
        call.renewalsChanged(unanswered: taken.unansweredRenewals)
        if case .failure(let refusal) = result { refuse(refusal) }
        return try? result.get()
    }

    private func pass(_ piece: ByteBuffer?) {
        let (account, count) = (exchange.connection.account, piece?.readableBytes ?? 0)
        recorder?.requestBytes(count)
        let kept = sent.count + (relay?.keptBytes ?? 0) + count
        guard hasResponded || sent.count + count <= Self.mostKeptPieceBytes else {
            return refuse(status: 413, "the request is too large")
        }
        guard kept <= HTTP2Limits.smallBytes || (hasResponded && relay == nil) || account.admitsLarge(count) else {
            account.report(.refused, cause: "request bodies")
            return refuse(status: 429, ClientAccount.refusalText)
        }
        guard let bytes = translate(piece.map { Array($0.readableBytesView) } ?? [], isLast: piece == nil) else { return }
        if !bytes.isEmpty { call.tokenWasUsed() }
        sendMore(bytes)
        // A watch goes on after the client's last request, and the relay has requests of its own.
        if piece == nil, !needsRequestStream {
            isOpen = false
            connection?.sendMore(nil)
        }
        chargeBuffers()
        if connection?.isWritable == false { exchange.setReading(false) }
    }

    func sendMore(_ bytes: [UInt8]) {
        guard !bytes.isEmpty else { return }
        if !hasResponded { sent += bytes }
        if let endpoint = call.endpoint { forwarder.balancer.countBytes(endpoint, sent: bytes.count, received: 0) }
        connection?.sendMore(ByteBuffer(bytes: bytes))
    }

    func intervalPassed() {
        guard hasResponded, needsRequestStream else { return }
        if let output = relayed({ (relay) throws(JSONRelay.Refusal) in try relay.intervalPassed() }) {
            sendMore(Array(output.toMember.joined()))
        }
    }

    func requestDrained() { exchange.setReading(true) }

    func refuse(status: Int, _ text: String) {
        call.finish(self)
        guard !hasResponded else { return breakOff() }
        exchange.respond(status: status, text: "quorate proxy: \(text)\n")
        recorder?.answered(status)
        release()
    }

    func refuse(_ refusal: JSONRelay.Refusal) {
        call.finish(self)
        if hasResponded {
            exchange.write(refusal.body)
            return breakOff()
        }
        let status =
            refusal.code == .invalidArgument
            ? 400 : refusal.code == .resourceExhausted ? 429 : refusal.code == .unavailable ? 503 : 500
        exchange.respond(status: status, fields: [.jsonContent], body: refusal.body)
        recorder?.answered(status)
        release()
    }

    /// A snapshot is long, too, but ends by itself.
    var isLongLived: Bool { kind.streams && !kind.call.isMemberSpecific }

    // MARK: Attempts

    var isClientWaiting: Bool { exchange.isOpen }
    var wasSent: Bool { connection?.isConnected ?? true }
    var canMove: Bool { !hasResponded || relay?.canMove == true && (isOpen || !needsRequestStream) }

    func openStream(at id: EndpointID) -> Bool {
        if !kind.streams, !kind.isQueue {
            guard forwarder.upstreams.reserve(id, for: client) else { return false }
            share = id
        }
        guard let taken = forwarder.upstreams.take(id, for: call, beside: forwarder.lastingCount) else {
            releaseStream(.closed)
            return false
        }
        (connection, address) = (taken.connection, taken.address)
        isDialling = !taken.connection.isConnected
        return true
    }

    func sendRequest() {
        guard let connection, let address, let id = call.endpoint else { return }
        exchange.needsItsClient = mayWaitForLong
        recorder?.sent(to: address)
        (status, fields, body, isPassing) = (0, [], [], false)
        if kind.streams, !call.attempts.isRetry, !sent.isEmpty { call.tokenWasUsed() }
        guard let sent = hasResponded ? resumption() : sent else { return }
        let request = exchange.request
        // A gateway may read fields of the message from the query.
        let target = request.query.isEmpty || relay?.isStrict == true ? request.path : "\(request.path)?\(request.query)"
        forwarder.balancer.countBytes(id, sent: sent.count, received: 0)
        call.transferred(sent.count)
        let sentFields = exchange.fields(for: address, bodyLength: isChunked ? nil : sent.count, isRelayed: relay != nil)
        connection.send(HTTP1ClientRequest(request.method, target, fields: sentFields, body: sent), isOpen: isOpen, to: self)
    }

    /// The body with which a stream goes on at another member; nil if the request has ended.
    private func resumption() -> [UInt8]? {
        guard let output = relayed({ (relay) throws(JSONRelay.Refusal) in try relay.moveOn() }) else { return nil }
        output.toClient.forEach(writeLine)
        exchange.setReading(true)
        return Array(output.toMember.joined())
    }

    func releaseStream(_ state: Call.StreamState) {
        if let id = share.take() { forwarder.upstreams.release(id, of: client) }
        connection.take()?.abandon()
    }

    func forgetResponse() {
        body = []
        // A write must not be sent after its client has given up waiting for an endpoint.
        exchange.needsItsClient = true
    }

    // MARK: The end

    func end(_ ending: Call.Ending) {
        call.finish(self)
        switch ending {
        case .refused(let error):
            if let last = lastError, last.error == error {
                (status, fields, body) = (last.status, last.fields, last.body)
            } else {
                (status, fields, body) = (503, [.jsonContent], error.streamLine)
            }
            respondHeld()
        case .lostMember where hasResponded, .shuttingDown where hasResponded: breakOff()
        default: refuse(forwarder.refusal(for: ending, of: call))
        }
    }

    private func breakOff() {
        recorder?.brokenOff()
        exchange.abort()
        release()
    }

    /// The exchange holds this call by its closures, and the other way round.
    func release() {
        call.finish(self)
        recorder?.finish()
        forwarder.ended(self)
        exchange.onCancel = nil
        exchange.onWritable = nil
        exchange.onBody = nil
        chargeBuffers()
    }
}
