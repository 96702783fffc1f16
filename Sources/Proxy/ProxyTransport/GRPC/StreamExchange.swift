import Balancing
import Budget
import Bytes
import EtcdAPI
import Forwarding
import GRPC
import HTTP

/// A call whose messages pass as they come. Those of watches (``WatchStream``), keep-alive streams and streamed ranges (``StreamRelay``) are
/// followed, so that the call can go on at another member. Any other stream (a snapshot, an observed election, a procedure that is not known here) ends with
/// its member once the client has part of the response.
final class StreamExchange: RetriedExchange {
    private enum Mode {
        /// A streamed range: no member is asked before the whole request is here.
        case awaitingRequest
        /// A streamed range: a member is asked for the revision that all members are to read at.
        case askingRevision
        /// The messages are understood.
        case relaying
        /// Bytes pass as they come. Until some of the response has passed, the request can be sent to another member.
        case passing
        /// Bytes pass as they come, because a message was not understood: the call ends with its member.
        case bound
    }

    let call: ForwardedCall
    private var mode = Mode.passing
    private var relay: StreamRelay
    /// Takes the place of the relay and the splitters on a watch stream.
    private(set) var watch: WatchStream?
    private var fromClient = MessageSplitter(limit: StreamExchange.longestRequestMessage)
    private var fromMember = MessageSplitter(limit: 0)
    /// The two keep the memory of their longest message until they are empty.
    private var splitterBytes = (client: 0, member: 0)
    /// The request so far, until something of the response shows that a member works on it.
    private var sentRequest = ByteWriter(capacity: 64)
    /// What a relayed stream's client has sent while there was no member. The client's window bounds it.
    private var unrelayed: [UInt8] = []
    private var requestIsComplete = false
    /// Request bytes that the member has not taken: the client's window is held back by them.
    private var uncreditedBytes = 0
    /// The answer to the question for a revision.
    private var revision = ByteWriter(capacity: 64)
    /// Where the response is that passes to the client.
    private var boundary = MessageBoundary()

    /// A request longer than this is not sent a second time once a member has begun to take it.
    private static let longestReplayedRequest = 64 << 10
    /// Requests on these streams are small; one that is longer is not understood but passed through.
    private static let longestRequestMessage = 2 << 20
    private static let longestRevisionAnswer = 4_096

    init(_ forwarder: CallForwarder, _ shape: CallKind.Shape) {
        call = ForwardedCall(forwarder)
        relay = StreamRelay(shape)
    }

    func begin(_ client: HTTP2Stream, _ kind: CallKind, _ procedure: Procedure?) {
        call.begin(client, kind, procedure)
        if call.forwarder.isDraining { return end(.shuttingDown) }
        guard call.isAllowed() else { return }
        call.forwarder.opened(self)
        requestIsComplete = client.requestEnded
        switch kind.shape {
        case .stream, .unary: mode = .passing
        case .keepAlive: mode = .relaying
        case .watch:
            mode = .relaying
            watch = makeWatch(client)
        case .rangeStream:
            mode = .awaitingRequest
            if requestIsComplete { rangeIsComplete() }
            return
        }
        firstAttempt()
    }

    // MARK: The client's request

    func requestBody(_ bytes: UnsafeRawBufferPointer) {
        call.recorder?.requestBytes(bytes.count)
        guard let client = call.client, client.acceptsOutput else { return }
        uncreditedBytes += bytes.count
        if let filter = call.filter {
            var rewritten = ByteWriter(capacity: bytes.count + 64)
            do throws(GRPCStatus) { try filter.request(bytes, into: &rewritten) } catch { return end(error) }
            rewritten.withBytes(takeRequest)
        } else {
            takeRequest(bytes)
        }
        if let id = call.decisions.endpoint { call.forwarder.balancer.expectResponse(id) }
        creditClient()
        let kept = chargeBuffers()
        guard kept > ClientAccount.grain, client.acceptsOutput,
            let account = client.session?.connection.account, !account.admitsLarge(0)
        else { return }
        account.report(.refused, cause: "request bodies")
        end(.overBudget)
    }

    private func takeRequest(_ bytes: UnsafeRawBufferPointer) {
        switch mode {
        case .relaying where call.kind.shape != .rangeStream: relayRequest(bytes)
        case .awaitingRequest, .askingRevision, .relaying, .passing: passRequest(bytes)
        case .bound: call.upstream?.write(bytes)
        }
    }

    /// Returns the bytes of messages and of the relay's state.
    @discardableResult
    func chargeBuffers() -> Int {
        guard let client = call.client else { return 0 }
        let buffered = watch?.bufferedBytes ?? (requests: fromClient.keptBytes, responses: fromMember.keptBytes)
        splitterBytes.client = buffered.requests == 0 ? 0 : max(splitterBytes.client, buffered.requests)
        splitterBytes.member = buffered.responses == 0 ? 0 : max(splitterBytes.member, buffered.responses)
        let messages =
            splitterBytes.client + splitterBytes.member + sentRequest.count + unrelayed.count + (call.upstream?.queuedBytes ?? 0)
        let kept = messages + relay.keptBytes + (watch?.stateBytes ?? 0) + (call.filter?.keptBytes ?? 0)
        client.sinkBytes = ForwardedCall.overhead(client) + kept
        return kept
    }

    private func passRequest(_ bytes: UnsafeRawBufferPointer) {
        if call.decisions.attempts.canReplay, !call.decisions.attempts.passedOn { sentRequest.append(bytes) }
        call.upstream?.write(bytes)
        if mode == .awaitingRequest, sentRequest.count > Self.longestReplayedRequest {
            mode = .passing
            firstAttempt()
        }
    }

    private func relayRequest(_ bytes: UnsafeRawBufferPointer) {
        guard call.upstream != nil else { return unrelayed += bytes }
        if let watch { return watch.fromClient(bytes) }
        call.decisions.tokenWasUsed()
        var isRefused = false
        do throws(MessageSplitter.Problem) {
            try fromClient.take(bytes) { message in
                isRefused = isRefused || !relay.asked(message)
                if !isRefused { call.upstream?.write(message) }
            }
        } catch {
            stopFollowing()
            fromClient.takeKept { call.upstream?.write($0) }
        }
        call.decisions.renewalsChanged(unanswered: mode == .relaying ? relay.unansweredRenewals : 0)
        if isRefused { end(GRPCStatus(.resourceExhausted, "quorate proxy: too many keep-alive requests are pending")) }
    }

    /// From now on bytes pass unread.
    private func stopFollowing() {
        mode = .bound
        call.decisions.renewalsChanged(unanswered: 0)
        // These bytes have been taken from the member already.
        fromMember.takeKept(passToClient)
    }

    /// Lets the client send more, unless what it sent waits: for room at the member, or, too long to be kept for a second attempt, for a
    /// first member that takes it.
    func creditClient() {
        if sentRequest.count > Self.longestReplayedRequest {
            guard call.upstream?.hasBeenSent ?? false else { return }
            call.decisions.attempts.canReplay = false
            sentRequest.removeAll(keepingAtMost: 64)
        }
        guard call.upstream?.isWritable ?? unrelayed.isEmpty, watch?.isHoldingRequests != true else { return }
        guard mode != .relaying || !relay.isBacklogged else { return }
        call.client?.credit(uncreditedBytes)
        uncreditedBytes = 0
    }

    func requestEnded() {
        requestIsComplete = true
        if let upstream = call.upstream { endRequest(upstream) }
        if mode == .awaitingRequest { rangeIsComplete() }
    }

    /// Watches go on after the client's last request, and the relay has requests of its own.
    private func endRequest(_ upstream: HTTP2ClientStream) {
        if requestIsComplete, watch?.needsRequestStream != true { upstream.end() }
    }

    private func rangeIsComplete() {
        let isUnderstood = sentRequest.withBytes { relay.takeRange($0, clusterID: call.forwarder.balancer.view.clusterID) }
        mode = !isUnderstood ? .passing : relay.needsRevision ? .askingRevision : .relaying
        firstAttempt()
    }

    // MARK: The request to a member

    private static let rangePath = "/etcdserverpb.KV/Range"
    var memberPath: String? { mode == .askingRevision ? Self.rangePath : nil }
    var needsOwnConnection: Bool { watch?.needsOwnConnection ?? false }
    var canMove: Bool { mode != .bound && watch?.canMove ?? true }

    func sendRequest() {
        guard let upstream = call.upstream else { return }
        switch mode {
        case .passing: sentRequest.withBytes { upstream.write($0) }
        case .askingRevision:
            var question = ByteWriter(capacity: 64)
            relay.askRevision(toMember: &question)
            question.withBytes { upstream.write($0) }
            revision.removeAll(keepingAtMost: Self.longestRevisionAnswer)
        case .relaying: resume(upstream)
        case .awaitingRequest, .bound: break
        }
        if !unrelayed.isEmpty {
            exchange(&unrelayed, with: []).withUnsafeBytes(takeRequest)
            creditClient()
        }
        if upstream === call.upstream { endRequest(upstream) }
    }

    /// Tells a member everything that counts of the request, and the client what has changed for it.
    private func resume(_ upstream: HTTP2ClientStream) {
        if let watch { return watch.memberChanged() }
        fromMember = MessageSplitter(
            limit: call.kind.shape == .keepAlive ? 1 << 20 : call.forwarder.settings.watches.responseBytes)
        var toMember = ByteWriter(capacity: 64)
        relay.resume(toMember: &toMember)
        toMember.withBytes(upstream.write)
    }

    func outputDrained(_ stream: HTTP2ClientStream) {
        creditClient()
        chargeBuffers()
    }

    // MARK: The member's response

    func responseBegan(_ stream: HTTP2ClientStream) {
        call.responseBegan(stream)
        // A head with a status is the whole answer: it waits for the end, which comes at once.
        guard stream === call.upstream, stream.responseHead.first("grpc-status") == nil else { return }
        switch call.kind.shape {
        // Passed on at once, as the member did; a later member's is swallowed.
        case .watch, .keepAlive: passOnHead(stream)
        // What may be repeated can still go to another member, until its first bytes are here.
        case .stream, .rangeStream, .unary: if call.kind.repeats == .ifNeverProcessed { commit() }
        }
    }

    private func passOnHead(_ stream: HTTP2ClientStream) {
        if let client = call.client, !client.hasResponse { call.passOnHead(stream) }
    }

    /// From here on the client has part of this member's response, and no other member can answer.
    private func commit() {
        guard !call.decisions.attempts.passedOn, let stream = call.upstream else { return }
        call.decisions.attempts.passedOn = true
        sentRequest.removeAll(keepingAtMost: 64)
        passOnHead(stream)
    }

    func responseBody(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2ClientStream) {
        guard stream === call.upstream, let client = call.client else { return }
        switch mode {
        case .awaitingRequest: break
        case .askingRevision:
            if revision.count + bytes.count <= Self.longestRevisionAnswer { revision.append(bytes) }
            stream.credit(bytes.count)
        case .relaying: relayResponse(bytes, client, stream)
        case .passing, .bound:
            call.received(bytes.count, on: stream)
            guard !client.isConnectionFull, client.admitsOutput(bytes.count) else { return breakOff(.resourceExhausted) }
            passToClient(bytes)
            call.credit(bytes.count, stream)
        }
        chargeBuffers()
    }

    private func passToClient(_ bytes: UnsafeRawBufferPointer) {
        guard !bytes.isEmpty else { return }
        commit()
        sendToClient(bytes)
    }

    /// All of the response's body leaves through here.
    func sendToClient(_ bytes: UnsafeRawBufferPointer) {
        guard let client = call.client, client.acceptsOutput else { return }
        client.begin(ForwardedCall.usualHeadTemplate)
        guard let filter = call.filter, filter.rewritesResponses else {
            boundary.pass(bytes)
            return client.write { $0.append(bytes) }
        }
        var rewritten = ByteWriter(capacity: 0)
        do throws(GRPCStatus) { try filter.response(bytes, into: &rewritten) } catch { return end(error) }
        rewritten.withBytes { messages in client.write { $0.append(messages) } }
    }

    private func relayResponse(_ bytes: UnsafeRawBufferPointer, _ client: HTTP2Stream, _ stream: HTTP2ClientStream) {
        call.received(bytes.count, on: stream)
        guard !client.isConnectionFull, client.admitsOutput(bytes.count) else {
            return end(GRPCStatus(.unavailable, "quorate proxy: too much output queued on the connection"))
        }
        passOnHead(stream)
        if let watch { watch.fromMember(bytes) } else { relayMessages(bytes) }
        if stream === call.upstream { call.credit(bytes.count, stream) }
    }

    private func relayMessages(_ bytes: UnsafeRawBufferPointer) {
        var verdict = StreamRelay.Verdict.understood
        do throws(MessageSplitter.Problem) {
            try fromMember.take(bytes) { message in
                switch verdict {
                case .understood: verdict = relayMessage(message)
                case .notUnderstood: sendToClient(message)
                case .impossible: break
                }
            }
        } catch {
            if case .understood = verdict { verdict = .notUnderstood }
        }
        if case .impossible(let reason) = verdict { return end(.cannotResume(reason)) }
        call.decisions.attempts.succeeded()
        call.decisions.renewalsChanged(unanswered: relay.unansweredRenewals)
        if case .notUnderstood = verdict { stopFollowing() }
        if uncreditedBytes > 0 { creditClient() }
    }

    private func relayMessage(_ message: UnsafeRawBufferPointer) -> StreamRelay.Verdict {
        var toClient = ByteWriter(capacity: message.count)
        let verdict = relay.fromMember(message, toClient: &toClient)
        toClient.withBytes(sendToClient)
        return verdict
    }

    func responseEnded(_ stream: HTTP2ClientStream) {
        guard stream === call.upstream else { return }
        if mode == .askingRevision, stream.trailers.first("grpc-status")?.matches("0") ?? false { return revisionArrived() }
        let error = stream.memberError
        if let error, call.decisions.recovers(from: error, self) { return }
        // Clients take Unimplemented to mean that they have received nothing.
        if mode == .relaying, error?.isUnknownMethod == true, call.client?.hasResponse == true {
            call.decisions.completed(error, self)
            return end(GRPCStatus(.unavailable, "quorate proxy: no other member serves this call"))
        }
        watch?.close()
        if let client = call.client, client.hasResponse, let fields = stream.statusInHead {
            call.recorder?.answered(stream.responseHead.statusCode)
            client.end(trailers: fields)
        } else {
            passOnHead(stream)
            call.passOnEnd(stream)
        }
        call.decisions.completed(error, self)
    }

    private func revisionArrived() {
        guard revision.withBytes({ relay.takeRevision($0) }) else {
            return answer(GRPCStatus(.unavailable, "quorate proxy: cannot read a member's revision"))
        }
        call.decisions.completed(nil, self)
        mode = .relaying
        call.decisions.start(self, at: call.forwarder.balancer.now)
    }

    // MARK: Another member

    /// A relay has passed on whole messages only.
    func forgetResponse() {}

    /// Between two messages a status can follow, on which clients resume; within one it cannot.
    func end(_ status: GRPCStatus) {
        watch?.close()
        if boundary.isBetweenMessages { answer(status) } else { breakOff(status.code) }
    }

    func memberIsLeaving() {
        guard let watch else { return call.decisions.memberIsLeaving(wasSent: call.wasSent, self) }
        watch.memberIsLeaving()
    }

    func endpointLeft(_ reason: LeaveReason) {
        guard let watch else { return call.decisions.endpointLeft(reason, wasSent: call.wasSent, self) }
        watch.endpointLeft(reason, wasSent: call.wasSent)
    }

    // MARK: The end

    func clientClosed() {
        call.forwarder.closed(self)
        watch.take()?.close()
        call.clientClosed(self)
    }
}
