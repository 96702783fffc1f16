import Balancing
import Budget
import EtcdAPI
import Forwarding
import GRPC
import HTTP
import Host
import NIOCore

/// One gRPC call on its way through the proxy: the client's stream, and the attempts to have it answered by a member.
///
/// This is the retry layer. It picks an endpoint, opens a stream to it, and when that fails goes by ``AttemptLoop``: another attempt, or a
/// status for the client. What travels on the two streams is the affair of the exchange that owns the call. Confined to the event loop of both
/// connections.
final class ForwardedCall {
    /// One member that is asked.
    struct Attempt {
        let route: Upstreams.Route
        let began: UInt64
        var firstByteAt: UInt64 = 0

        var endpoint: EndpointID { route.endpoint }

        /// nil before the response has begun.
        var latency: Duration? { firstByteAt > began ? .nanoseconds(Int64(clamping: firstByteAt - began)) : nil }
    }

    /// How an attempt ended that brought no whole response.
    enum AttemptEnd {
        case failed(AttemptFailure)
        /// The member has not failed, and another attempt would be no use.
        case ended(GRPCStatus)
    }

    /// A client whose connection holds more, such as 60 open calls or one large request, gets upstream connections of its own.
    private static let sharingBytes = 256 << 10
    /// A response counts as long from here on.
    private static let longResponseBytes = 32 << 10
    /// A client that holds more keeps the small window of new streams, which bounds what arrives for calls that it does not read.
    private static let wideWindowBytes = 4 << 20

    /// A strong reference, because it is the cheapest to use. Streams that are kept for reuse make it a reference cycle, which ends when their
    /// loop is drained.
    let forwarder: CallForwarder
    /// nil once the client's stream is closed.
    private(set) var client: HTTP2Stream?
    var kind = CallKind.unknown
    private(set) var procedure: Procedure?
    /// nil unless the call's keys are rewritten.
    private(set) var filter: NamespaceFilter?
    /// The call has a connection of its client's own, however little that client holds.
    var needsOwnConnection = false
    /// nil unless requests are recorded.
    private(set) var recorder: RequestRecorder?

    /// The stream to the member that is asked now.
    private(set) var upstream: HTTP2ClientStream?
    private(set) var attempt: Attempt?
    var attempts = AttemptLoop()
    private var pause: DelayedCall?
    /// What the last member said that could not answer.
    private(set) var refusal: GRPCStatus?
    /// The connection of the last attempt ended before the member had said anything.
    private(set) var saidNothing = false
    /// When the request was complete enough for a first attempt, in nanoseconds of the event loop's clock.
    private var began: UInt64 = 0
    /// The client's deadline. Read when the first attempt has failed: before that it is not needed.
    private var deadline: Instant?
    /// Response bytes that the client has not taken: the member's window is held back by them.
    private var uncreditedBytes = 0
    /// Of the current attempt.
    private var responseBytes = 0

    init(_ forwarder: CallForwarder) { self.forwarder = forwarder }

    // MARK: From the client

    func begin(_ client: HTTP2Stream, _ kind: CallKind, _ procedure: Procedure?) {
        self.client = client
        client.separateMessages()
        self.kind = kind
        self.procedure = procedure
        attempts.reset()
        refusal = nil
        uncreditedBytes = 0
        if forwarder.hasNamespace, let namespace = forwarder.settings.namespace {
            filter = NamespaceFilter(namespace, procedure, client)
        }
        recorder = forwarder.recorder(for: client)
        client.sinkBytes = Self.overhead(client)
    }

    /// The exchange, the stream to a member and its copy of the header fields.
    static func overhead(_ client: HTTP2Stream) -> Int { (2 << 10) + client.head.listSize }

    /// The client's stream is closed, by its end or before.
    func clientClosed() {
        pause?.cancel()
        pause = nil
        client = nil
        if forwarder.hasNamespace { filter = nil }
        abandonAttempt()
        recorder?.finish()
        recorder = nil
    }

    /// Rejects the calls that a read-only proxy or a namespace does not allow.
    func isAllowed() -> Bool {
        if kind.isWrite, forwarder.balancer.isReadOnly {
            answer(GRPCStatus(.permissionDenied, "quorate proxy: this proxy is read-only"))
        } else if forwarder.hasNamespace, KeyNamespace.treatment(of: procedure) == .refused {
            answer(GRPCStatus(.permissionDenied, KeyNamespace.refusalText))
        } else {
            return true
        }
        return false
    }

    // MARK: Attempts

    /// Opens the first stream to a member, once there is enough of the request for that.
    /// - Parameter path: What the member is asked, where that is not what the client asked for.
    /// - Returns: nil if no member takes the request now. `exchange` is asked to try again then, or the client has been answered.
    func openFirst(_ exchange: some RetriedExchange, path: String? = nil) -> HTTP2ClientStream? {
        // When the request's last bytes were read: the clock need not be looked at for each of the requests that came with them.
        began = client?.receivedAt ?? forwarder.loop.now
        deadline = nil
        return open(exchange, path, now: began)
    }

    /// The same for a further attempt.
    func openNext(_ exchange: some RetriedExchange, path: String? = nil) -> HTTP2ClientStream? {
        open(exchange, path, now: forwarder.loop.now)
    }

    private func open(_ exchange: some RetriedExchange, _ path: String?, now: UInt64) -> HTTP2ClientStream? {
        pause = nil
        saidNothing = false
        guard client?.acceptsOutput == true else { return nil }
        guard !forwarder.balancer.isIdle else {
            forwarder.balancer.whenAwake { exchange.retry() }
            return nil
        }
        guard let id = pickEndpoint(now) else {
            carryOut(attempts.foundNobody(isTemporary: forwarder.balancer.refusal?.isTemporary ?? false, terms()), exchange)
            return nil
        }
        guard let (stream, opened) = openStream(at: id, exchange, path, now: now) else {
            attempts.markTried(id)
            failed(.neverProcessed, exchange)
            return nil
        }
        adopt(stream, opened)
        return stream
    }

    /// The caller has to ``adopt(_:_:)`` the stream, or report its end to the balancer.
    func openStream(
        at id: EndpointID, _ receiver: any HTTP2ResponseReceiver, _ path: String? = nil, now: UInt64
    ) -> (HTTP2ClientStream, Attempt)? {
        guard let client, let account = client.session?.connection.account else { return nil }
        let lane = CallKind.Lane(procedure)
        let isOwn = needsOwnConnection || lane == .bulk || account.held > Self.sharingBytes
        guard let route = forwarder.upstreams.route(to: id, lane, owner: isOwn ? account : nil),
            let stream = route.link.connection.open(receiver, { fill($0, client, route.pool, path) })
        else { return nil }
        forwarder.balancer.began(id)
        return (stream, Attempt(route: route, began: now))
    }

    /// Makes an open stream the current attempt.
    func adopt(_ stream: HTTP2ClientStream, _ opened: Attempt) {
        recorder?.sent(to: opened.route.pool.address)
        if kind.shape == .unary { opened.route.pool.waitingCalls += 1 }
        upstream = stream
        attempt = opened
    }

    private func pickEndpoint(_ now: UInt64) -> EndpointID? {
        if attempts.tried.isEmpty, !attempts.isRetry {
            return forwarder.balancer.pickInBurst(kind.balancing, at: Instant(nanoseconds: now))
        }
        return forwarder.balancer.pick(kind.balancing, excluding: attempts.tried)
    }

    /// The request's header fields, as the member is to have them.
    private func fill(_ head: HeaderBlock, _ client: HTTP2Stream, _ pool: EndpointPool, _ path: String?) {
        head.beginCall(to: pool)
        if let path {
            head.append(":path", path)
        } else if let path = client.header(":path") {
            head.append(":path", path)
        }
        let (replacesTimeout, isFiltered) = (deadline != nil, filter != nil)
        client.head.forEach { name, value in
            // Some calls are sent in other bytes than they came in, and gRPC has no use for their number.
            if name.first == UInt8(ascii: ":") || name.matches("host") || name.matches("content-length") { return }
            if replacesTimeout, name.matches("grpc-timeout") { return }
            // The filter decompresses requests, and has to read responses.
            if isFiltered, name.matches("grpc-encoding") || name.matches("grpc-accept-encoding") { return }
            // etcd takes blanks there. Stricter servers reset the stream, which would count against them.
            head.append(name, value.withoutOuterBlanks)
        }
        if let deadline {
            let left = deadline.nanoseconds - min(deadline.nanoseconds, forwarder.loop.now)
            head.append("grpc-timeout", GRPCTimeout.text(.nanoseconds(Int64(clamping: left))))
        }
    }

    /// The member has begun its response.
    func responseBegan(_ stream: HTTP2ClientStream) {
        let time = stream.receivedAt
        attempt?.firstByteAt = time
    }

    /// `count` more bytes of the member's response have arrived.
    func received(_ count: Int, on stream: HTTP2ClientStream) {
        recorder?.responseBytes(count)
        let before = responseBytes
        responseBytes = before + count
        guard before + count > Self.longResponseBytes else { return }
        if before <= Self.longResponseBytes, kind.shape == .unary { attempt?.route.link.longResponses += 1 }
        if client?.session?.connection.account.held ?? 0 < Self.wideWindowBytes { stream.widenWindow() }
    }

    /// The stream to a member closed. nil if that is not the one that is asked now.
    func streamClosed(_ stream: HTTP2ClientStream, _ end: ClientStreamEnd) -> AttemptEnd? {
        guard stream === upstream else { return nil }
        if let status = statusWithoutFailure(end) {
            endAttempt(.abandoned)
            return .ended(status)
        }
        noteLifetime()
        let link = attempt?.route.link
        let connectionEnd = link?.connection.end?.kind
        var (outcome, failure) = classify(end, connectionEnd)
        // The member may have closed a client's own connection because of that client. A probe shows whether it has failed.
        if let endpoint = attempt?.endpoint, link?.owner != nil, link?.connection.session.serverIsLeaving == true {
            outcome = .abandoned
            forwarder.balancer.suspect(endpoint)
        }
        saidNothing = end == .connectionLost && connectionEnd == .connectFailed
        attempts.markTried(attempt?.endpoint)
        endAttempt(outcome)
        return .failed(failure)
    }

    /// The status for a reset that the client has caused.
    private func statusWithoutFailure(_ end: ClientStreamEnd) -> GRPCStatus? {
        guard case .reset(let code) = end else { return nil }
        switch code {
        // At the deadline a server of grpc-go sometimes sends the reset without the status. Like its own clients, take it for DeadlineExceeded.
        case HTTP2ErrorCode.cancel where isPastDeadline: return .deadlineExceeded
        case HTTP2ErrorCode.enhanceYourCalm: return .cancelledByMember
        case HTTP2ErrorCode.protocolError, HTTP2ErrorCode.frameSizeError:
            return attempt?.firstByteAt == 0
                ? GRPCStatus(.internal, "quorate proxy: the member rejected the request's metadata") : nil
        default: return nil
        }
    }

    /// Classifies the end of a stream, for the member's health and for the request.
    private func classify(
        _ end: ClientStreamEnd, _ connectionEnd: ClientConnectionEnd.Kind?
    ) -> (Outcome, AttemptFailure) {
        switch (end, connectionEnd) {
        case (.neverProcessed, .connectFailed): (.connectFailed, .neverProcessed)
        case (.neverProcessed, .connectTimedOut): (.connectTimedOut, .neverProcessed)
        // A GOAWAY without an error is no failure: the member goes in good order.
        case (.neverProcessed, _): (.abandoned, .neverProcessed)
        case (.connectionLost, .pingTimedOut): (.timedOut, .lost)
        case (.connectionLost, .notNeeded): (.abandoned, .lost)
        case (.connectionLost, _): (.connectionLost, .lost)
        case (.reset, _), (.finished, _): (.unavailable, .lost)
        }
    }

    /// Ends the attempt if the member answered that it is unavailable and another one may be asked.
    func refusal(by stream: HTTP2ClientStream) -> AttemptFailure? {
        guard stream.saysUnavailable, !attempts.passedOn else { return nil }
        let status = GRPCStatus(trailers: stream.trailers, head: stream.responseHead)
        // A Quorate member that is starting refuses calls before they can have an effect.
        let wasHeld = status?.message.hasPrefix("quorate: ") == true && attempts.canReplay && !kind.isMemberSpecific
        guard kind.repeats == .always || (wasHeld && hasAnotherMember) else { return nil }
        refusal = status
        attempts.markTried(attempt?.endpoint)
        stream.detach()
        endAttempt(.unavailable)
        return kind.repeats == .always ? .answeredUnavailable : .neverProcessed
    }

    /// The member's response is complete.
    func attemptSucceeded(_ stream: HTTP2ClientStream) {
        stream.detach()
        let isMembersFault = stream.saysUnavailable && procedure?.changesMembership != true && !stream.blamesLostLeader
        endAttempt(isMembersFault ? .unavailable : .succeeded)
    }

    /// Turns away from a member that owes an answer, or that nothing has reached yet.
    func leaveMember() -> AttemptFailure {
        let failure: AttemptFailure = upstream?.hasBeenSent ?? true ? .endpointLeft : .neverProcessed
        noteLifetime()
        attempts.markTried(attempt?.endpoint)
        abandonAttempt()
        return failure
    }

    private func noteLifetime() {
        guard kind.shape == .watch || kind.shape == .keepAlive, let attempt,
            attempt.route.link.connection.session.bytesReceived > 0
        else { return }
        attempts.streamLasted(Instant(nanoseconds: forwarder.loop.now) - Instant(nanoseconds: attempt.began))
    }

    /// Whether such a call could go to another member than the one that is asked now.
    var hasAnotherMember: Bool { attempt.map { forwarder.balancer.hasAnother(than: $0.endpoint, kind.balancing) } ?? false }

    /// Closes the attempt's accounts; the stream may still be open.
    private func endAttempt(_ outcome: Outcome) {
        guard let endpoint = attempt?.endpoint else { return }
        if kind.shape == .unary {
            attempt?.route.pool.waitingCalls -= 1
            if responseBytes > Self.longResponseBytes { attempt?.route.link.longResponses -= 1 }
        }
        let latency = attempt?.latency
        attempt = nil
        upstream = nil
        (uncreditedBytes, responseBytes) = (0, 0)
        forwarder.balancer.finished(endpoint, outcome, latency: latency)
    }

    func abandonAttempt() {
        guard let stream = upstream else { return }
        if attempt?.firstByteAt == 0, stream.hasBeenSent { attempt?.route.link.unansweredResets += 1 }
        endAttempt(.abandoned)
        stream.abandon()
    }

    // MARK: What follows a failure

    /// Makes another attempt, or tells the client why there is none.
    func failed(_ failure: AttemptFailure, _ exchange: some RetriedExchange) {
        guard client != nil else { return }
        carryOut(attempts.failed(failure, terms()), exchange)
    }

    private func terms() -> AttemptLoop.Terms {
        findDeadline()
        let now = Instant(nanoseconds: forwarder.loop.now)
        return AttemptLoop.Terms(kind.repeats, now: now, deadline: deadline, budget: forwarder.balancer.mayRetry)
    }

    /// Later attempts are then given the time that is left.
    func findDeadline() {
        guard deadline == nil, let text = client?.header("grpc-timeout"), let timeout = try? GRPCTimeout.nanoseconds(text) else {
            return
        }
        let (at, overflow) = began.addingReportingOverflow(timeout)
        if !overflow { deadline = Instant(nanoseconds: at) }
    }

    private var isPastDeadline: Bool {
        findDeadline()
        return deadline.map { $0.nanoseconds <= forwarder.loop.now } ?? false
    }

    private func carryOut(_ step: AttemptStep, _ exchange: some RetriedExchange) {
        switch step {
        case .again(let after) where after.nanoseconds == 0: exchange.retry()
        case .again(let after):
            pause = DelayedCall(forwarder.loop.eventLoop, .nanoseconds(after.nanoseconds)) { [weak exchange] in exchange?.retry()
            }
        case .passOn: answer(refusal ?? GRPCStatus(.unavailable, "quorate proxy: no member responded"))
        case .unavailable: if kind.isWrite, let refusal { answer(refusal) } else { answerWithoutEndpoint() }
        case .inDoubt: answer(GRPCStatus(.unavailable, doubt))
        case .breakOff: breakOff()
        }
    }

    // MARK: Flow control

    /// Gives `count` bytes back to the member's window: at once, or when the client has room again.
    func credit(_ count: Int, _ upstream: HTTP2ClientStream) {
        if client?.isWritable ?? true {
            upstream.credit(count)
        } else {
            uncreditedBytes += count
        }
    }

    /// The client has room again.
    func clientDrained() {
        upstream?.credit(uncreditedBytes)
        uncreditedBytes = 0
    }
}
