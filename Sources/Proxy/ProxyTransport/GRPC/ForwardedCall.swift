import Balancing
import Budget
import EtcdAPI
import Forwarding
import GRPC
import HTTP
import Host
import NIOCore

/// The two HTTP/2 streams of a gRPC call: the client's, and that of the current attempt.
///
/// Its ``Call`` decides about attempts. What travels on the streams is the affair of the exchange that owns it. Confined to the event loop of both
/// connections.
final class ForwardedCall {
    /// A client whose connection holds more, such as 60 open calls or one large request, gets upstream connections of its own.
    static let sharingBytes = 256 << 10
    /// A response counts as long from here on.
    private static let longResponseBytes = 32 << 10
    /// A client that holds more keeps the small window of new streams, which bounds what arrives for calls that it does not read.
    private static let wideWindowBytes = 4 << 20

    /// A strong reference, because it is the cheapest to use. Streams that are kept for reuse make it a reference cycle, which ends when their
    /// loop is drained.
    let forwarder: CallForwarder
    let decisions: Call
    /// nil once the client's stream is closed.
    private(set) var client: HTTP2Stream?
    private(set) var procedure: Procedure?
    /// nil unless the call's keys are rewritten, or its requests decompressed.
    private(set) var filter: NamespaceFilter?
    /// nil unless requests are recorded.
    private(set) var recorder: RequestRecorder?

    /// The stream to the member that is asked now.
    private(set) var upstream: HTTP2ClientStream?
    private(set) var route: Upstreams.Route?
    private var hasResponseBegun = false
    /// When the request was complete enough for a first attempt, in nanoseconds of the event loop's clock.
    private var began: UInt64 = 0
    /// The client's deadline. Read when the first attempt has failed: before that it is not needed.
    private var deadline: Instant?
    /// Response bytes that the client has not taken: the member's window is held back by them.
    private var uncreditedBytes = 0
    /// Of the current attempt.
    private(set) var responseBytes = 0
    private var pace: ResponsePace = ResponsePace()
    private var speed: ResponsePace.Verdict = .undecided
    private var hasLeftRenewals: Bool = false

    init(_ forwarder: CallForwarder) {
        self.forwarder = forwarder
        decisions = Call(forwarder.balancer, forwarder.tokens)
    }

    var kind: CallKind { decisions.kind }
    /// The member may have received the request.
    var wasSent: Bool { upstream?.hasBeenSent ?? true }

    // MARK: From the client

    func begin(_ client: HTTP2Stream, _ kind: CallKind, _ procedure: Procedure?) {
        self.client = client
        client.separateMessages()
        self.procedure = procedure
        let token = (client.header("token") ?? client.header("authorization")).flatMap(forwarder.tokens.token)
        decisions.begin(
            kind, token: token, floor: client.session?.connection.revisionFloor,
            requiresLeader: client.header("hasleader")?.matches("true") == true)
        (uncreditedBytes, hasLeftRenewals) = (0, false)
        if forwarder.hasNamespace || (kind.shape == .watch && client.header("grpc-encoding")?.matches("gzip") == true) {
            filter = NamespaceFilter(forwarder.settings.namespace, procedure, client)
        }
        recorder = forwarder.recorder(for: client)
        client.sinkBytes = Self.overhead(client)
    }

    /// Responds to a call without beginning it.
    func refuse(_ client: HTTP2Stream, with status: GRPCStatus) {
        self.client = client
        recorder = forwarder.recorder(for: client)
        respond(status)
        recorder?.finish()
    }

    /// The exchange, the stream to a member and its copy of the header fields.
    static func overhead(_ client: HTTP2Stream) -> Int { (2 << 10) + client.head.listSize }

    /// The client's stream is closed, by its end or before.
    func clientClosed(_ exchange: some RetriedExchange) {
        client = nil
        if forwarder.hasNamespace { filter = nil }
        decisions.finish(exchange)
        recorder?.finish()
        recorder = nil
    }

    /// Rejects the calls that a read-only proxy or a namespace does not allow.
    func isAllowed() -> Bool {
        if procedure == .heartbeats {
            // They would describe one member, and not the way through this proxy.
            respond(GRPCStatus(.unimplemented, "quorate proxy: only members send heartbeats"))
        } else if kind.isWrite, forwarder.balancer.isReadOnly {
            respond(GRPCStatus(.permissionDenied, "quorate proxy: this proxy is read-only"))
        } else if forwarder.hasNamespace, KeyNamespace.treatment(of: procedure) == .refused {
            respond(GRPCStatus(.permissionDenied, KeyNamespace.refusalText))
        } else {
            return true
        }
        return false
    }

    /// Returns when the request's last bytes were read: the clock need not be looked at for each of the requests that came with them.
    func requestArrived() -> Instant {
        began = client?.receivedAt ?? forwarder.loop.now
        deadline = nil
        return Instant(nanoseconds: began)
    }

    /// Later attempts are then given the time that is left.
    @discardableResult
    func findDeadline() -> Instant? {
        if deadline == nil, let text = client?.header("grpc-timeout"), let timeout = try? GRPCTimeout.nanoseconds(text) {
            let (at, overflow) = began.addingReportingOverflow(timeout)
            if !overflow { deadline = Instant(nanoseconds: at) }
        }
        return deadline
    }

    // MARK: The stream to a member

    func openStream(
        at id: EndpointID, _ receiver: any HTTP2ResponseReceiver, _ path: String? = nil, isOwn: Bool
    ) -> (HTTP2ClientStream, Upstreams.Route)? {
        guard let client, let account = client.session?.connection.account else { return nil }
        let lane = CallKind.Lane(procedure)
        let isOwn = isOwn || hasLeftRenewals || lane == .bulk || account.held > Self.sharingBytes
        guard let route = forwarder.upstreams.route(to: id, lane, owner: isOwn ? account : nil),
            let stream = route.link.connection.open(receiver, { fill($0, client, route.pool, path) })
        else { return nil }
        return (stream, route)
    }

    /// Makes an open stream the current attempt's.
    func adopt(_ stream: HTTP2ClientStream, _ opened: Upstreams.Route, hasResponseBegun: Bool = false) {
        recorder?.sent(to: opened.pool.address)
        if kind.shape == .unary { opened.pool.waitingCalls += 1 }
        upstream = stream
        route = opened
        self.hasResponseBegun = hasResponseBegun
    }

    /// The request's header fields, as the member is to have them.
    private func fill(_ head: HeaderBlock, _ client: HTTP2Stream, _ pool: EndpointPool, _ path: String?) {
        head.beginCall(to: pool)
        if let path {
            head.append(":path", path)
        } else if let path = client.header(":path") {
            head.append(":path", path)
        }
        // Members queue logins by their origin. They read the first such field, so the client's own does not count.
        if procedure == .authenticate, let peer = client.session?.connection.peerDescription {
            head.append("x-forwarded-for", peer)
        }
        // Members give each client its own allowances. Here too, only the first field counts.
        if let label = client.session?.connection.label { head.append(GRPCStream.clientKey, label) }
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
        hasResponseBegun = true
        decisions.responseBegan(at: Instant(nanoseconds: stream.receivedAt))
    }

    /// `count` more bytes of the member's response have arrived.
    func received(_ count: Int, on stream: HTTP2ClientStream) {
        recorder?.responseBytes(count)
        decisions.transferred(count)
        if kind.shape != .unary, CallKind.Lane(procedure) == .watches { route?.link.watchTraffic.received(count) }
        let before = responseBytes
        responseBytes = before + count
        speed = route?.link.carriesRenewals == true ? pace.received(count, at: stream.receivedAt) : .fast
        guard responseBytes > Self.longResponseBytes else { return }
        if before <= Self.longResponseBytes, kind.shape == .unary { route?.link.longResponses += 1 }
        guard speed == .fast else { return }
        if client?.session?.connection.account.held ?? 0 < Self.wideWindowBytes { stream.widenWindow() }
    }

    /// Repeats a read on a connection of its own if its response holds up lease renewals. True if the attempt has ended.
    func leavesRenewals(_ exchange: some RetriedExchange) -> Bool {
        guard speed == .slow, kind.repeats == .always, decisions.attempts.canReplay, !decisions.attempts.passedOn,
            !hasLeftRenewals
        else { return false }
        hasLeftRenewals = true
        route?.pool.separateFromRenewals()
        decisions.leave(wasSent: true, exchange)
        return true
    }

    /// Closes the attempt's accounts.
    func releaseStream(_ state: Call.StreamState) {
        guard let stream = upstream.take(), let route = route.take() else { return }
        if kind.shape == .unary {
            route.pool.waitingCalls -= 1
            if responseBytes > Self.longResponseBytes { route.link.longResponses -= 1 }
        }
        (uncreditedBytes, responseBytes, pace) = (0, 0, ResponsePace())
        route.release(stream, state, hasResponse: hasResponseBegun)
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

extension ConnectionInfo {
    var revisionFloor: RevisionFloor {
        if let floor = attachment as? RevisionFloor { return floor }
        let floor = RevisionFloor()
        attachment = floor
        return floor
    }
}
