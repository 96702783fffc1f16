import Addresses
import Balancing
import Budget
import Bytes
import Forwarding
import HTTP
import Host
import NIOCore

/// One request on its way to a member, held by the connection that carries it and by the exchange.
final class ForwardedRequest: HTTP1ResponseReceiver, LongLivedExchange {
    let forwarder: HTTP1Forwarder
    let exchange: HTTPExchange
    let kind: HTTPRequestKind
    private let token: SimpleToken?
    var attempts = AttemptLoop()
    var connection: HTTP1ClientConnection?
    private(set) var endpoint: EndpointID?
    var address: EndpointAddress?
    private var began: UInt64 = 0
    var firstByteAt: UInt64 = 0
    private var pause: DelayedCall?
    let recorder: RequestRecorder?
    // The reply, as far as it is held back.
    var status = 0
    var fields: [HTTPField] = []
    var body: [UInt8] = []
    /// The request's body as a member is to have it, kept for another attempt until the reply has begun.
    var sent: [UInt8] = []
    /// The body goes to the member in chunks, and whether more of them may follow.
    private var isChunked = false
    private var isOpen = false
    /// nil if the messages pass unread.
    var relay: JSONRelay?
    /// The client has the head of a response. A relayed watch may still go on at another member.
    var hasResponded = false
    private var holdsShare = false
    private var buffers = Charge()

    /// The members' default limit on a JSON message.
    private static let mostKeptPieceBytes = 4 << 20

    init(_ forwarder: HTTP1Forwarder, _ exchange: HTTPExchange, _ kind: HTTPRequestKind) {
        self.forwarder = forwarder
        self.exchange = exchange
        self.kind = kind
        token = forwarder.simpleToken(of: exchange.request)
        recorder = forwarder.recorder(for: exchange)
        exchange.needsItsClient = kind.isQueue
        exchange.onCancel = { [self] in cancelled() }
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
            isChunked = canMove && exchange.request.method == "POST"
            isOpen = isChunked
        }
        attempt()
    }

    var client: ConnectionInfo { exchange.connection }

    private var canMove: Bool { relay?.canMove ?? false }

    func chargeBuffers() {
        let kept = body.count + (isChunked ? sent.count : 0) + (relay?.keptBytes ?? 0)
        buffers.set(exchange.isOpen ? kept : 0, on: exchange.connection.account)
    }

    // MARK: The request's body

    /// nil if the request has been answered.
    private func translate(_ bytes: [UInt8], isLast: Bool) -> [UInt8]? {
        guard relay != nil else { return bytes }
        return relayed { (relay) throws(JSONRelay.Refusal) in
            try bytes.withBytes { (bytes) throws(JSONRelay.Refusal) in try relay.fromClient(bytes, isLast: isLast) }
        }.map { Array($0.toMember.joined()) }
    }

    /// nil if the relay has ended the request.
    func relayed(_ body: (inout JSONRelay) throws(JSONRelay.Refusal) -> JSONRelay.Output) -> JSONRelay.Output? {
        guard var taken = relay.take() else { return nil }
        let result = Result { () throws(JSONRelay.Refusal) in try body(&taken) }
        relay = taken
        if case .failure(let refusal) = result { refuse(refusal) }
        return try? result.get()
    }

    private func pass(_ piece: ByteBuffer?) {
        let (account, count) = (exchange.connection.account, piece?.readableBytes ?? 0)
        recorder?.requestBytes(count)
        let kept = sent.count + (relay?.keptBytes ?? 0) + count
        guard attempts.passedOn || sent.count + count <= Self.mostKeptPieceBytes else {
            return refuse(status: 413, "the request is too large")
        }
        guard kept <= HTTP2Limits.smallBytes || (attempts.passedOn && relay == nil) || account.admitsLarge(count) else {
            account.report(.refused, cause: "request bodies")
            return refuse(status: 429, ClientAccount.refusalText)
        }
        guard let bytes = translate(piece.map { Array($0.readableBytesView) } ?? [], isLast: piece == nil) else { return }
        if let token, let endpoint, !bytes.isEmpty { forwarder.tokens.use(token, at: endpoint) }
        sendMore(bytes)
        // A watch goes on after the client's last request, and the relay has requests of its own.
        if piece == nil, !canMove {
            isOpen = false
            connection?.sendMore(nil)
        }
        chargeBuffers()
        if connection?.isWritable == false { exchange.setReading(false) }
    }

    func sendMore(_ bytes: [UInt8]) {
        guard !bytes.isEmpty else { return }
        if !hasResponded { sent += bytes }
        if let endpoint { forwarder.balancer.countBytes(endpoint, sent: bytes.count, received: 0) }
        connection?.sendMore(ByteBuffer(bytes: bytes))
    }

    func intervalPassed() {
        guard hasResponded, canMove else { return }
        if let output = relayed({ (relay) throws(JSONRelay.Refusal) in try relay.intervalPassed() }) {
            sendMore(Array(output.toMember.joined()))
        }
    }

    func requestDrained() { exchange.setReading(true) }

    func refuse(status: Int, _ text: String) {
        abandonAttempt()
        guard !hasResponded else { return breakOff() }
        exchange.respond(status: status, text: "quorate proxy: \(text)\n")
        recorder?.answered(status)
        release()
    }

    func refuse(_ refusal: JSONRelay.Refusal) {
        abandonAttempt()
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
    var isLongLived: Bool { kind.streams && !kind.isMemberSpecific }

    var now: UInt64 { forwarder.eventLoop.now.uptimeNanoseconds }

    // MARK: Attempts

    func attempt() {
        pause = nil
        guard exchange.isOpen else { return }
        if forwarder.balancer.isIdle { return forwarder.balancer.whenAwake(attempt) }
        guard let id = forwarder.tokens.pick(kind.balancing, for: token, excluding: attempts.tried) else {
            return carryOut(attempts.foundNobody(isTemporary: forwarder.balancer.view.expectsEndpoint, terms))
        }
        if let token, !attempts.isRetry { forwarder.tokens.use(token, at: id) }
        let isBrief = !kind.streams && !kind.isQueue
        holdsShare = isBrief && forwarder.upstreams.reserve(id, for: client)
        guard holdsShare || !isBrief, let (connection, address) = forwarder.upstreams.take(id, beside: forwarder.lastingCount)
        else {
            releaseShare(id)
            attempts.markTried(id)
            return carryOut(attempts.failed(.neverProcessed, terms))
        }
        self.connection = connection
        self.address = address
        endpoint = id
        recorder?.sent(to: address)
        began = now
        firstByteAt = 0
        (status, fields) = (0, [])
        body.removeAll(keepingCapacity: true)
        forwarder.balancer.began(id)
        guard let sent = hasResponded ? resumption() : sent else { return }
        let request = exchange.request
        // A gateway may read fields of the message from the query.
        let target = request.query.isEmpty || relay?.isStrict == true ? request.path : "\(request.path)?\(request.query)"
        forwarder.balancer.countBytes(id, sent: sent.count, received: 0)
        let sentFields = exchange.fields(for: address, bodyLength: isChunked ? nil : sent.count, isRelayed: relay != nil)
        connection.send(HTTP1ClientRequest(request.method, target, fields: sentFields, body: sent), isOpen: isOpen, to: self)
    }

    /// The body with which a watch goes on at another member; nil if the request has ended.
    private func resumption() -> [UInt8]? {
        guard let output = relayed({ (relay) throws(JSONRelay.Refusal) in try relay.moveOn() }) else { return nil }
        output.toClient.forEach(writeLine)
        exchange.setReading(true)
        return Array(output.toMember.joined())
    }

    private func releaseShare(_ id: EndpointID) {
        if Swift.exchange(&holdsShare, with: false) { forwarder.upstreams.release(id, of: client) }
    }

    /// Notes that the current member does not know the token.
    func anotherMemberMayAcceptToken() -> Bool {
        endpoint.map { forwarder.tokens.refused(token, by: $0, kind.balancing, tried: attempts.tried) } ?? false
    }

    func failed(_ failure: AttemptFailure) {
        if hasResponded { attempts.passedOn = !canMove || !isOpen }
        carryOut(attempts.failed(failure, terms))
    }

    func endAttempt(_ outcome: Outcome) {
        guard let id = endpoint else { return }
        let latency: Duration? = firstByteAt > began ? .nanoseconds(Int64(clamping: firstByteAt - began)) : nil
        releaseShare(id)
        forwarder.balancer.finished(id, outcome, latency: latency)
        endpoint = nil
        connection = nil
    }

    var terms: AttemptLoop.Terms {
        AttemptLoop.Terms(canMove ? .always : kind.repeats, now: Instant(nanoseconds: now), budget: forwarder.balancer.mayRetry)
    }

    func carryOut(_ step: AttemptStep) {
        switch step {
        case .again(let after):
            guard after.nanoseconds > 0 else { return attempt() }
            pause = DelayedCall(forwarder.eventLoop, .nanoseconds(after.nanoseconds)) { [self] in attempt() }
        case .passOn: if kind.streams { respondUnavailable("no member could be reached") } else { respondHeld() }
        case .unavailable: respondUnavailable(forwarder.balancer.refusal?.reason ?? "no member could be reached")
        case .inDoubt:
            respondUnavailable(
                kind.isWrite
                    ? "lost the connection to the member during the request, which may or may not have taken effect"
                    : "lost the connection to the member")
        case .breakOff: breakOff()
        }
    }

    private func breakOff() {
        recorder?.brokenOff()
        exchange.abort()
        release()
    }

    func respondUnavailable(_ text: String) { refuse(JSONRelay.Refusal(.unavailable, "quorate proxy: \(text)")) }

    // MARK: The end

    private func cancelled() {
        abandonAttempt()
        release()
    }

    func abandonAttempt() {
        pause?.cancel()
        let carrying = connection
        endAttempt(.abandoned)
        carrying?.abandon()
    }

    /// Its error indicates whether anything was sent.
    func endpointLeft() { connection?.close() }

    func end() {
        abandonAttempt()
        if hasResponded { breakOff() } else { respondUnavailable("shutting down") }
    }

    /// The exchange holds this call by its closures, and the other way round.
    func release() {
        recorder?.finish()
        forwarder.ended(self)
        exchange.onCancel = nil
        exchange.onWritable = nil
        exchange.onBody = nil
        chargeBuffers()
    }
}
