import Balancing
import Bytes
import EtcdAPI
import Forwarding
import GRPC
import HTTP
import NIOCore

/// A call with one message each way. The request is taken up whole, so that it can be read and sent again; the reply is held back in
/// the client's stream, which has not begun, until all of it is there or it has become too long for that.
final class UnaryExchange: RetriedExchange {
    private enum Request {
        case collecting
        case complete
        /// Too long to be held whole: passed on as it comes, from the moment on in which a member takes what is held.
        case streaming
    }

    let call: ForwardedCall
    private var request = Request.collecting
    /// The request, all of it from its beginning until `attempts.canReplay` ends; nothing from then on.
    private var body = ByteWriter(capacity: 256)
    /// How much of `body` the member has been given: no more than its stream queues.
    private var given = 0
    private var heldReply = 0
    /// Request bytes that the member has not taken: the client's window is held back by them.
    private var uncreditedBytes = 0

    /// Memory an idle exchange keeps for the next request.
    private static let keptBytes = 1_024
    /// Bytes given to the member's stream at once.
    private static let pieceBytes = 64 << 10

    init(_ forwarder: CallForwarder) { call = ForwardedCall(forwarder) }

    func begin(_ client: HTTP2Stream, _ kind: CallKind, _ procedure: Procedure?) {
        call.begin(client, kind, procedure)
        request = .collecting
        heldReply = 0
        uncreditedBytes = 0
        given = 0
        body.removeAll(keepingAtMost: Self.keptBytes)
        if client.requestEnded { requestEnded() }
    }

    // MARK: The client's request

    func requestBody(_ bytes: UnsafeRawBufferPointer) {
        call.recorder?.requestBytes(bytes.count)
        // Of a request that has been answered nothing counts any more.
        guard let client = call.client, client.acceptsOutput else { return }
        switch request {
        case .complete: break
        case .collecting:
            guard keep(bytes, client) else { return }
            client.expectInput(announcedBytes)
            client.credit(bytes.count)
            if body.count > call.forwarder.settings.heldRequestBytes, call.filter == nil {
                // Too long to be kept for a second attempt once a member takes it.
                request = .streaming
                if call.isAllowed() { firstAttempt() }
            }
        case .streaming:
            uncreditedBytes += bytes.count
            if call.decisions.attempts.canReplay {
                if keep(bytes, client) { passRequestOn() }
            } else if let upstream = call.upstream {
                upstream.write(bytes)
                if upstream.isWritable { creditClient() }
            }
        }
    }

    /// How much will be kept, by the prefix of the message.
    private var announcedBytes: Int {
        guard body.count >= MessageSplitter.prefixSize else { return 0 }
        let length = body.withBytes { Int(UInt32(bigEndian: $0.loadUnaligned(fromByteOffset: 1, as: UInt32.self))) }
        return min(MessageSplitter.prefixSize + length, call.forwarder.settings.heldRequestBytes)
    }

    /// False when the connection keeps too much already: the call has been answered.
    private func keep(_ bytes: UnsafeRawBufferPointer, _ client: HTTP2Stream) -> Bool {
        body.append(bytes)
        if client.keepInput(bytes.count) { return true }
        answer(GRPCStatus(.resourceExhausted, "quorate proxy: too many request bytes queued on the connection"))
        forgetRequest()
        return false
    }

    func requestEnded() {
        guard let client = call.client, client.acceptsOutput else { return }
        if case .streaming = request {
            guard call.decisions.attempts.canReplay else {
                call.upstream?.end()
                return
            }
            // No member has taken it before its end: it is here, all of it.
            request = .complete
            return passRequestOn()
        }
        request = .complete
        if call.procedure == .clusterMemberList,
            let list = call.forwarder.settings.ownMemberList(
                wantsRealMembers: client.header("quorate-real-members")?.matches("true") == true)
        {
            return answer(with: list)
        }
        if let filter = call.filter, !rewriteRequest(filter, client) { return }
        if call.kind.dependsOnRequest, let procedure = call.procedure { inspect(procedure) }
        if call.isAllowed() { firstAttempt() }
    }

    private func answer(with list: EventLoopFuture<MemberListResponse>) {
        list.hop(to: call.forwarder.loop.eventLoop).assumeIsolated().whenComplete { [self] result in
            if let list = try? result.get() { call.answer(with: list) } else { end(.shuttingDown) }
        }
    }

    /// False if the call has been answered.
    private func rewriteRequest(_ filter: NamespaceFilter, _ client: HTTP2Stream) -> Bool {
        var rewritten = ByteWriter(capacity: body.count + 64)
        do throws(GRPCStatus) {
            try body.withBytes { (bytes) throws(GRPCStatus) in try filter.request(bytes, isLast: true, into: &rewritten) }
        } catch {
            answer(error)
            return false
        }
        _ = client.keepInput(-body.count)
        body.removeAll(keepingAtMost: Self.keptBytes)
        return rewritten.withBytes { keep($0, client) }
    }

    /// What the request says about how it may be forwarded.
    private func inspect(_ procedure: Procedure) {
        let kind = call.kind
        call.decisions.kind = body.withBytes { bytes in
            // A compressed message, or one that is not whole, is taken for the worst it could be.
            guard bytes.count >= MessageSplitter.prefixSize, bytes[0] == 0 else { return kind }
            return kind.inspecting(
                UnsafeRawBufferPointer(rebasing: bytes[MessageSplitter.prefixSize...]), procedure: procedure)
        }
    }

    // MARK: The request to a member

    var memberPath: String? { nil }
    var needsOwnConnection: Bool { false }
    var canMove: Bool { true }

    func sendRequest() {
        given = 0
        call.decisions.transferred(body.count)
        passRequestOn()
    }

    func outputDrained(_ stream: HTTP2ClientStream) { passRequestOn() }

    /// Gives the member what it takes. Before the connection is established a stream takes no more than it queues. The rest stays here,
    /// and the client is held back by its window. Should connecting fail, the whole request goes to another member.
    private func passRequestOn() {
        guard let upstream = call.upstream else { return }
        while given < body.count, upstream.isWritable {
            body.withBytes { bytes in
                let end = min(given + Self.pieceBytes, bytes.count)
                upstream.write(UnsafeRawBufferPointer(rebasing: bytes[given..<end]))
                given = end
            }
        }
        guard given == body.count else { return }
        if case .complete = request { return upstream.end() }
        if call.decisions.attempts.canReplay, upstream.hasBeenSent { forgetRequest() }
        if !call.decisions.attempts.canReplay, upstream.isWritable { creditClient() }
    }

    /// What follows passes through and is not kept: this attempt is the only one.
    private func forgetRequest() {
        call.decisions.attempts.canReplay = false
        _ = call.client?.keepInput(-body.count)
        body.removeAll(keepingAtMost: Self.keptBytes)
        given = 0
    }

    private func creditClient() {
        call.client?.credit(uncreditedBytes)
        uncreditedBytes = 0
    }

    // MARK: The member's reply

    func responseBegan(_ stream: HTTP2ClientStream) { call.responseBegan(stream) }

    func responseBody(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2ClientStream) {
        guard let client = call.client, stream === call.upstream else { return }
        guard call.responseBytes > 0 || call.decisions.accepts(response: bytes, self) else { return }
        call.received(bytes.count, on: stream)
        if call.leavesRenewals(self) { return }
        guard let filter = call.filter else { return pass(bytes, crediting: bytes.count, client, stream) }
        var rewritten = ByteWriter(capacity: 0)
        do throws(GRPCStatus) { try filter.response(bytes, into: &rewritten) } catch { return end(error) }
        client.sinkBytes = ForwardedCall.overhead(client) + filter.keptBytes
        rewritten.withBytes { pass($0, crediting: bytes.count, client, stream) }
    }

    func end(_ status: GRPCStatus) { if call.decisions.attempts.passedOn { breakOff(status.code) } else { answer(status) } }

    private func pass(_ bytes: UnsafeRawBufferPointer, crediting count: Int, _ client: HTTP2Stream, _ stream: HTTP2ClientStream) {
        guard !client.isConnectionFull, client.admitsOutput(bytes.count) else {
            return end(GRPCStatus(.resourceExhausted, "quorate proxy: too much output queued on the connection"))
        }
        client.write { $0.append(bytes) }
        if call.decisions.attempts.passedOn {
            call.credit(count, stream)
            return
        }
        stream.credit(count)
        heldReply += bytes.count
        // Only a reply that is passed on can be slowed by flow control.
        if heldReply > call.forwarder.settings.replayBytes || (client.isOutputPaused && heldReply > HTTP2Limits.smallBytes) {
            call.decisions.attempts.passedOn = true
            call.passOnHead(stream)
        }
    }

    func responseEnded(_ stream: HTTP2ClientStream) {
        guard stream === call.upstream else { return }
        let error = stream.memberError
        if let error, call.decisions.recovers(from: error, self) { return }
        if !call.decisions.attempts.passedOn { call.passOnHead(stream) }
        call.passOnEnd(stream)
        call.decisions.completed(error, self)
    }

    func forgetResponse() {
        heldReply = 0
        call.filter?.forgetResponse()
        call.client?.takeBackOutput()
    }

    func memberIsLeaving() {}
    func endpointLeft(_ reason: LeaveReason) { call.decisions.endpointLeft(reason, wasSent: call.wasSent, self) }

    // MARK: The end

    func clientClosed() {
        call.clientClosed(self)
        body.removeAll(keepingAtMost: Self.keptBytes)
    }
}
