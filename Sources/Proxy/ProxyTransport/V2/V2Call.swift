import Balancing
import Budget
import Bytes
import DequeModule
import EtcdAPI
import Forwarding
import GRPC
import HTTP
import Host
import V2API

/// The I/O of one gRPC call that the proxy makes for a v2 request. Its ``Call`` chooses the member and decides about retries.
final class V2Call: CallOwner, HTTP2ResponseReceiver, EndpointUser {
    typealias Completion = (Result<[UInt8], V3Error>) -> Void

    /// Other requests may share the call's result, and try again.
    static let cancelled: V3Error = V3Error(.unavailable, "quorate proxy: the client has left")
    /// etcd's timeout for a request.
    private static let timeout: Instant.Span = .seconds(7)

    private let forwarder: V2Forwarder
    private let client: ConnectionInfo
    private let recorder: RequestRecorder?
    private let procedure: Procedure
    private let requests: [[UInt8]]
    private let token: String?
    private let call: Call
    let deadline: Instant?
    private var timer: (any LoopTimer)?
    private var upstream: (stream: HTTP2ClientStream, route: Upstreams.Route)?
    private var hasResponse: Bool = false
    private var splitter: MessageSplitter
    private var messages: Deque<[UInt8]> = []
    /// Of the message that is arriving.
    private var admittedBytes: Int = 0
    private var memoryTimer: (any LoopTimer)?
    /// The member is slowed while a watch's responses wait, or memory is short.
    private var uncreditedBytes: Int = 0
    private var charge: Charge = Charge()
    private var ending: V3Error?
    private var completion: Completion?

    init(
        _ forwarder: V2Forwarder, _ client: ConnectionInfo, _ recorder: RequestRecorder?, _ procedure: Procedure,
        _ requests: [[UInt8]], token: String?
    ) {
        (self.forwarder, self.client, self.recorder) = (forwarder, client, recorder)
        (self.procedure, self.requests, self.token) = (procedure, requests, token)
        call = Call(forwarder.balancer, forwarder.tokens)
        deadline = procedure == .watch ? nil : forwarder.balancer.now + Self.timeout
        splitter = MessageSplitter(limit: client.account.longestRewrittenResponse)
        var kind: CallKind = (requests.first ?? []).withBytes { CallKind(procedure).inspecting($0, procedure: procedure) }
        // A lease that nobody learns of expires unused.
        if procedure == .leaseGrant { kind.repeats = .always }
        call.begin(
            kind, token: token.flatMap { forwarder.tokens.token($0.utf8) }, floor: isWatch ? nil : forwarder.settings.sharedFloor,
            requiresLeader: requiresLeader(kind))
    }

    var isWrite: Bool { call.kind.isWrite }
    private var account: ClientAccount { client.account }
    private var isWatch: Bool { procedure == .watch }

    func start() {
        if !isWatch {
            timer = forwarder.balancer.after(Self.timeout) { [self] in finish(V3Error(.unavailable, EtcdError.timeout.message)) }
        }
        call.start(self, at: forwarder.balancer.now)
        forwarder.balancer.endBurst()
    }

    /// A member without a leader then refuses a read at once, and the next one is asked.
    private func requiresLeader(_ kind: CallKind) -> Bool { !isWatch && !kind.isWrite && kind.balancing != .serializableRead }

    /// Completes with the response, or with the next one of a watch.
    func receive(_ completion: @escaping Completion) {
        self.completion = completion
        deliver()
    }

    private func deliver() {
        guard completion != nil, isWatch || ending != nil else { return }
        if let message = messages.popFirst() {
            admitMore()
            completion.take()?(.success(message))
        } else if let ending {
            completion.take()?(.failure(ending))
        }
    }

    func cancel() { finish(Self.cancelled) }

    /// Cancels the call without completing it.
    func close() {
        completion = nil
        cancel()
    }

    /// - Parameter keepsResponse: the call has succeeded.
    private func finish(_ error: V3Error, keepsResponse: Bool = false) {
        guard ending == nil else { return }
        ending = error
        timer.take()?.cancel()
        call.finish(self)
        let response: Deque<[UInt8]> = keepsResponse ? messages : []
        forgetResponse()
        messages = response
        chargeBuffers()
        deliver()
    }

    private func chargeBuffers() {
        charge.set(messages.reduce(max(admittedBytes, splitter.keptBytes)) { $0 + $1.count }, on: account)
    }

    // MARK: Attempts

    var isClientWaiting: Bool { ending == nil }
    /// A wait opens its watch again itself.
    var canMove: Bool { !isWatch }

    func openStream(at id: EndpointID) -> Bool {
        let lane: CallKind.Lane = CallKind.Lane(procedure)
        let isOwn: Bool = lane == .bulk || account.held > ForwardedCall.sharingBytes
        guard let route = forwarder.upstreams.route(to: id, lane, owner: isOwn ? account : nil) else { return false }
        let stream: HTTP2ClientStream? = route.link.connection.open(self) { head in
            head.beginCall(of: procedure, to: route.pool)
            if let token { head.append("token", token) }
            if procedure == .authenticate, let address = client.forwardedAddress { head.append("x-forwarded-for", address) }
            head.append(GRPCStream.clientKey, client.label)
            if client.access != .full { head.append(ClientAccess.markKey, "true") }
            if requiresLeader(call.kind) { head.append("hasleader", "true") }
            if let deadline {
                head.append("grpc-timeout", GRPCTimeout.text(max(.milliseconds(1), (deadline - forwarder.balancer.now).duration)))
            }
        }
        guard let stream else { return false }
        (upstream, hasResponse) = ((stream, route), false)
        recorder?.sent(to: route.pool.address)
        if !isWatch { route.pool.waitingCalls += 1 }
        return true
    }

    func sendRequest() {
        var framed: ByteWriter = ByteWriter()
        for request in requests { framed.framed { $0.append(request) } }
        framed.withBytes { upstream?.stream.write($0) }
        if !isWatch { upstream?.stream.end() }
    }

    func releaseStream(_ state: Call.StreamState) {
        guard let (stream, route) = upstream.take() else { return }
        if !isWatch { route.pool.waitingCalls -= 1 }
        route.release(stream, state, hasResponse: hasResponse)
    }

    func forgetResponse() {
        memoryTimer.take()?.cancel()
        splitter.takeKept { _ in }
        (messages, admittedBytes, uncreditedBytes) = ([], 0, 0)
    }

    func end(_ ending: Call.Ending) {
        let status: GRPCStatus = call.status(for: ending, forwarder.balancer, noEndpoint: HTTP1Forwarder.noEndpoint)
        finish(V3Error(status.code, status.message))
    }

    // MARK: From the member

    func responseBegan(_ stream: HTTP2ClientStream) {
        hasResponse = true
        call.responseBegan(at: Instant(nanoseconds: stream.receivedAt))
    }

    func responseBody(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2ClientStream) {
        guard isWatch || splitter.keptBytes > 0 || call.accepts(response: bytes, self) else { return }
        recorder?.responseBytes(bytes.count)
        if isWatch { upstream?.route.link.watchTraffic.received(bytes.count) }
        uncreditedBytes += bytes.count
        do throws(MessageSplitter.Problem) {
            try splitter.take(bytes) { message in
                messages.append(Array(message.withoutPrefix))
                admittedBytes = 0
            }
        } catch { return finish(.tooLarge) }
        admitMore()
        deliver()
    }

    /// A message gets its memory at once, or waits for it by flow control. Many incomplete ones would block each other.
    private func admitMore() {
        memoryTimer.take()?.cancel()
        let expected: Int = splitter.expectedBytes
        // The response to a write is read in any case.
        let refusal: V3Error? = isWrite ? nil : account.refusal(ofResponse: expected, adding: expected - admittedBytes)
        if refusal == .tooLarge { return finish(.tooLarge) }
        if refusal == nil {
            admittedBytes = expected
        } else {
            memoryTimer = forwarder.balancer.after(.milliseconds(20), admitMore)
        }
        chargeBuffers()
        guard refusal == nil, !isWatch || messages.isEmpty else { return }
        upstream?.stream.credit(exchange(&uncreditedBytes, with: 0))
        if !isWatch, expected > ClientAccount.grain { upstream?.stream.widenWindow() }
    }

    func responseEnded(_ stream: HTTP2ClientStream) {
        let error: Call.MemberError? = stream.memberError
        if let error, call.recovers(from: error, self) { return }
        call.completed(error, self)
        let ended: V3Error = V3Error(error?.code ?? .unavailable, error?.message ?? "quorate proxy: the member ended the call")
        finish(ended, keepsResponse: error == nil && !isWatch && messages.count == 1)
    }

    func streamClosed(_ stream: HTTP2ClientStream, _ end: ClientStreamEnd) {
        if stream === upstream?.stream { call.streamClosed(Call.Closure(end, on: upstream?.route.link), self) }
    }

    func outputDrained(_ stream: HTTP2ClientStream) {}
    func endpointLeft(_ reason: LeaveReason) { call.endpointLeft(reason, wasSent: upstream?.stream.hasBeenSent ?? true, self) }
    func memberIsLeaving() { if isWatch { end(.lostMember) } }
}

extension ClientAccount {
    /// Why a response of `bytes` may not take `more` memory. While the budget is nearly full, clients that do not read are being evicted.
    func refusal(ofResponse bytes: Int, adding more: Int) -> V3Error? {
        guard bytes > Self.grain, more > 0 else { return nil }
        guard admitsRewriting(bytes) else { return .tooLarge }
        return budget.isNearlyFull ? .shortOfMemory : nil
    }
}
