import Addresses
import Balancing
import Budget
import Forwarding
import HTTP
import Host
import NIOCore

/// A client that asks for a WebSocket, and a member. Once the member has agreed they are joined byte by byte: what they say to each other
/// from there on is theirs alone, except on a watch or keep-alive stream, which a ``WebSocketRelay`` follows and resumes on another member. Until then HTTP is spoken, and the client's connection stays one for requests. Confined to one event
/// loop; its forwarder keeps it alive, and once the sides are joined so do its handlers.
final class Tunnel: ForwardedExchange {
    private let forwarder: HTTP1Forwarder
    private let exchange: HTTPExchange
    private let kind: HTTPRequestKind
    let call: Call
    private var recorder: RequestRecorder?
    /// The connection that is being made. What an earlier one says is not heard any more.
    private var opening: TunnelOpening?
    private var reply = UpgradeReply()
    private var timer: DelayedCall?
    private var clientSide: TunnelSide?
    /// nil while a watch is between two members.
    private var memberSide: TunnelSide?
    private var relay: WebSocketRelay?
    private var buffers = Charge()
    private var hasEnded = false

    private var balancer: LoopBalancer { forwarder.balancer }
    var client: ConnectionInfo { exchange.connection }

    init(_ forwarder: HTTP1Forwarder, _ exchange: HTTPExchange, _ kind: HTTPRequestKind) {
        self.forwarder = forwarder
        self.exchange = exchange
        self.kind = kind
        call = forwarder.makeCall(kind.call, for: exchange)
        if call.kind.shape == .unary { call.kind.shape = .stream }
        recorder = forwarder.recorder(for: exchange)
        let longest =
            forwarder.settings.namespace == nil
            ? forwarder.settings.watches.responseBytes : client.account.longestRewrittenResponse
        relay = forwarder.relay(for: exchange.request).map { WebSocketRelay($0, longestResponse: longest) }
        exchange.onCancel = { [weak self] in self?.close() }
    }

    // MARK: Connecting

    var isClientWaiting: Bool { !hasEnded }
    var deadline: Instant? { nil }
    /// A handshake has no effect.
    var wasSent: Bool { memberSide != nil }
    var canMove: Bool { clientSide == nil || relay?.canMove == true && clientSide?.inputEnded == false }
    private var address: EndpointAddress? { call.endpoint.flatMap(balancer.address) }

    func openStream(at id: EndpointID) -> Bool { balancer.address(of: id) != nil && forwarder.upstreams.mayDial(id) }

    func sendRequest() {
        guard let address, let id = call.endpoint else { return }
        recorder?.sent(to: address)
        connect(id, address, within: forwarder.upstreams.connectTimeout(id, for: call))
    }

    func releaseStream(_ state: Call.StreamState) {
        timer?.cancel()
        opening.take()?.close()
        if !hasEnded { memberSide.take()?.discard(isWhole: false) }
    }

    /// The relay has passed on whole messages only.
    func forgetResponse() {}

    /// The limit covers TCP, TLS and the check of the cluster.
    private func connect(_ id: EndpointID, _ address: EndpointAddress, within limit: Duration) {
        let opening = TunnelOpening(self)
        self.opening = opening
        timer = DelayedCall(balancer.eventLoop, limit) { [weak self] in self?.attemptFailed(opening, .connectTimedOut) }
        let handshake: ClientTransportSecurity? = forwarder.upstreams.handshake(id, address)
        address.connectAddress.connect(on: balancer.eventLoop, within: limit, tcpLimit: forwarder.settings.http2.tcpTimeout) {
            channel in
            try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
            try handshake?(channel)
            try channel.pipeline.syncOperations.addHandler(opening)
        }.assumeIsolated().whenFailure { _ in opening.failed() }
    }

    /// No member has agreed to anything: another one is as good.
    fileprivate func attemptFailed(_ failed: TunnelOpening, _ end: Call.Closure.ConnectionEnd) {
        guard failed === opening, let id = call.endpoint else { return }
        if end != .closedByProxy { forwarder.upstreams.newConnection(to: id, gotResponse: false) }
        call.streamClosed(Call.Closure(.neverProcessed, connectionEnd: end), self)
    }

    func end(_ ending: Call.Ending) {
        let refusal: JSONRelay.Refusal = forwarder.refusal(for: ending, of: call)
        guard clientSide != nil else {
            recorder?.answered(503)
            finish()
            return exchange.respond(status: 503, fields: [HTTPField("content-type", "text/plain")], text: refusal.message + "\n")
        }
        guard canMove, ending != .shuttingDown else { return close(isWhole: false) }
        if case .refused(let error) = ending { close(with: error.streamLine) } else { end(refusal) }
    }

    /// The client's request, as the member is to have it.
    private func head(for address: EndpointAddress) -> ByteBuffer {
        let request = exchange.request
        let target = request.query.isEmpty ? request.path : "\(request.path)?\(request.query)"
        var head = "\(request.method) \(target) HTTP/1.1\r\n"
        // Of several protocols the one that is understood here.
        let offer = [HTTPField("connection", "Upgrade"), HTTPField("upgrade", "websocket")]
        for field in exchange.fields(for: address, bodyLength: request.body.count, isRelayed: relay != nil) + offer {
            head += "\(field.name): \(field.value)\r\n"
        }
        return ByteBuffer(bytes: Array((head + "\r\n").utf8) + request.body)
    }

    /// The connection to the member is established: the request is sent.
    fileprivate func memberIsActive(_ stands: TunnelOpening, _ context: ChannelHandlerContext) {
        guard stands === opening, let address else {
            return context.close(promise: nil)
        }
        timer?.cancel()
        reply = UpgradeReply()
        context.writeAndFlush(NIOAny(head(for: address)), promise: nil)
    }

    /// The member answers.
    fileprivate func memberSaid(_ bytes: ByteBuffer, _ stands: TunnelOpening, _ context: ChannelHandlerContext) {
        guard stands === opening, let id = call.endpoint else { return }
        forwarder.upstreams.newConnection(to: id, gotResponse: true)
        switch bytes.withUnsafeReadableBytes({ reply.take($0) }) {
        case .incomplete: break
        case .switched: join(context)
        case .refused where clientSide != nil, .ordinary where clientSide != nil: attemptFailed(stands, .closedByProxy)
        case .refused(let status, let fields, let body):
            let error: Call.MemberError? = Call.MemberError(status: status, body: body)
            if let error, call.recovers(from: error, self) { return }
            let kept = fields.filter { !HTTPExchange.hopByHop.contains($0.name) }.map { HTTPField($0.name, $0.value) }
            recorder?.answered(status)
            finish(isAnswered: true, error)
            exchange.respond(status: status, fields: kept, body: body)
        case .ordinary:
            // One record is made of a request: the forwarder makes it.
            recorder = nil
            finish(isAnswered: true)
            forwarder.forward(exchange, kind)
        }
    }

    private func join(_ context: ChannelHandlerContext) {
        let channel = context.channel
        opening = nil
        call.responseBegan(at: balancer.now)
        let isResumed = clientSide != nil
        let memberSide = TunnelSide(self, channel, isClientSide: false)
        self.memberSide = memberSide
        guard let clientSide = clientSide ?? takeOver(), (try? channel.pipeline.syncOperations.addHandler(memberSide)) != nil
        else {
            return close()
        }
        channel.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        clientSide.join(memberSide)
        if isResumed {
            relayed { (relay) throws(JSONRelay.Refusal) in try relay.moveOn() }
        } else {
            clientSide.write(ByteBuffer(bytes: reply.bytes[..<reply.headLength]))
        }
        let rest = ByteBuffer(bytes: reply.bytes[reply.headLength...])
        reply = UpgradeReply()
        if rest.readableBytes > 0, !isTakenByRelay(rest, fromClient: false) { clientSide.write(rest) }
        // Reading may have been held back by what was in front.
        clientSide.channel.read()
    }

    private func takeOver() -> TunnelSide? {
        guard let taken = exchange.takeOver() else { return nil }
        let side = TunnelSide(self, taken, isClientSide: true)
        clientSide = side
        recorder?.answered(101)
        taken.setOption(.allowRemoteHalfClosure, value: true).whenFailure { _ in }
        return (try? taken.pipeline.syncOperations.addHandler(side)) == nil ? nil : side
    }

    // MARK: A relayed stream

    /// False if the bytes are to pass unread.
    func isTakenByRelay(_ bytes: ByteBuffer, fromClient: Bool) -> Bool {
        guard relay != nil else { return false }
        bytes.withUnsafeReadableBytes { bytes in
            relayed { (relay) throws(JSONRelay.Refusal) in
                try fromClient
                    ? relay.fromClient(bytes, floor: call.seenHeader)
                    : relay.fromMember(bytes, mayRetryToken: call.anotherMemberMayAcceptToken)
            }
        }
        return true
    }

    private func relayed(_ body: (inout WebSocketRelay) throws(JSONRelay.Refusal) -> WebSocketRelay.Output) {
        guard !hasEnded, var taken = relay.take() else { return }
        let result = Result { () throws(JSONRelay.Refusal) in try body(&taken) }
        buffers.set(taken.keptBytes, on: client.account)
        call.renewalsChanged(unanswered: taken.unansweredRenewals)
        relay = consume taken
        switch result {
        case .failure(let refusal): end(refusal)
        case .success where !client.account.admitsRewriting(buffers.bytes):
            end(JSONRelay.Refusal(.resourceExhausted, "quorate proxy: " + ClientAccount.refusalText))
        case .success(let output):
            // Without a member nothing is sent: everything that still applies is replayed at the next one.
            if !output.toMember.isEmpty { memberSide?.write(ByteBuffer(bytes: output.toMember)) }
            if !output.toClient.isEmpty { clientSide?.write(ByteBuffer(bytes: output.toClient)) }
            if let header = output.header { call.clientSaw(header) }
            guard let failure = output.failure else { return output.memberAnswered ? call.attempts.succeeded() : () }
            if !call.recovers(from: failure, self), case .error(_, let line) = failure { close(with: line) }
        }
    }

    func intervalPassed() {
        if memberSide != nil, relay?.canMove == true {
            relayed { (relay) throws(JSONRelay.Refusal) in try relay.intervalPassed() }
        }
    }

    /// Leaves the member for another. False if that cannot be done.
    func movesOn() -> Bool {
        guard canMove, memberSide != nil, let left = call.endpoint else { return false }
        balancer.suspect(left)
        call.leave(wasSent: true, self)
        return true
    }

    private func end(_ refusal: JSONRelay.Refusal) { close(with: refusal.body.dropLast(), isMembersError: false) }

    private func close(with reason: [UInt8], isMembersError: Bool = true) {
        clientSide?.write(ByteBuffer(bytes: WebSocketRelay.farewell(reason, isMembersError: isMembersError)))
        close(isWhole: true)
    }

    // MARK: What its sides tell

    /// A ping or pong without a payload does not use the token.
    private static let longestEmptyFrame = 6

    func count(_ bytes: Int, fromClient: Bool) {
        if fromClient, bytes > Self.longestEmptyFrame { call.tokenWasUsed() }
        if fromClient { recorder?.requestBytes(bytes) } else { recorder?.responseBytes(bytes) }
        if let endpoint = call.endpoint {
            balancer.countBytes(endpoint, sent: fromClient ? bytes : 0, received: fromClient ? 0 : bytes)
        }
    }

    private var hasSaidAll: Bool { clientSide?.outputEnded ?? true && memberSide?.outputEnded ?? true }

    /// All that one side said has been handed to the kernel for the other side.
    func directionEnded() { if clientSide != nil, hasSaidAll { close() } }

    /// A side is gone, and it is not known whether it had said all.
    func broke(_ side: TunnelSide) {
        if side === memberSide, movesOn() { return }
        guard side.inputEnded else { return close() }
        side.giveUpOutput()
        directionEnded()
    }

    func close() { close(isWhole: hasSaidAll) }

    private func close(isWhole: Bool) {
        finish(isAnswered: clientSide != nil && memberSide != nil)
        for side in [clientSide.take(), memberSide.take()] { side?.discard(isWhole: isWhole) }
    }

    private func finish(isAnswered: Bool = false, _ error: Call.MemberError? = nil) {
        guard !hasEnded else { return }
        hasEnded = true
        exchange.onCancel = nil
        buffers.set(0, on: client.account)
        if isAnswered { call.completed(error, self) }
        call.finish(self)
        recorder?.finish()
        forwarder.ended(self)
    }
}

/// Waits until the connection to the member is established, and hands on what the member answers until the sides are joined.
private final class TunnelOpening: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private let tunnel: Tunnel
    private var context: ChannelHandlerContext?

    init(_ tunnel: Tunnel) { self.tunnel = tunnel }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func channelActive(context: ChannelHandlerContext) { tunnel.memberIsActive(self, context) }
    func channelRead(context: ChannelHandlerContext, data: NIOAny) { tunnel.memberSaid(unwrapInboundIn(data), self, context) }
    func channelInactive(context: ChannelHandlerContext) { failed() }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { failed() }

    /// A member that has ended its output will not answer.
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let event = event as? ChannelEvent, event == .inputClosed { return failed() }
        context.fireUserInboundEventTriggered(event)
    }

    func failed() { tunnel.attemptFailed(self, .connectFailed) }
    func close() { context?.close(promise: nil) }
}
