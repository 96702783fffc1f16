import Balancing
import Budget
import Bytes
import EtcdAPI
import Forwarding
import HTTP
import NIOCore

// The member's response on its way to the client.
extension ForwardedRequest {
    func responseBegan(status: Int, fields: [HTTPField]) {
        call.responseBegan(at: forwarder.balancer.now)
        reportDial(gotResponse: true)
        self.status = status
        self.fields = fields.filter {
            !HTTPExchange.hopByHop.contains($0.name) || ($0.name == "content-length" && exchange.request.method == "HEAD")
        }
        if exchange.request.mayComeFromPage {
            self.fields.removeAll { $0.name.hasPrefix("access-control-") }
            self.fields += forwarder.settings.browsers.fields(for: exchange.request)
        }
        if kind.call.isMemberSpecific, let address { self.fields.append(HTTPField("quorate-endpoint", address.description)) }
        if kind.streams, status < 300 { passOn() }
    }

    private func reportDial(gotResponse: Bool) {
        guard Swift.exchange(&isDialling, with: false), let id = call.endpoint else { return }
        forwarder.upstreams.newConnection(to: id, gotResponse: gotResponse)
    }

    private var rewritesResponse: Bool { status == 200 && relay?.isStrict == true }

    /// False if the attempt has ended, because the client has seen a newer state.
    private func isRecentEnough() -> Bool {
        guard status == 200, kind.isGatewayCall, let header = body.withUnsafeBytes(ResponseHeader.init(beginningJSON:)) else {
            return true
        }
        return call.accepts(header, self)
    }

    private func passOn() {
        isPassing = true
        call.attempts.passedOn = status != 200 || !kind.streams || relay == nil
        guard !Swift.exchange(&hasResponded, with: true) else { return }
        exchange.begin(status: status, fields: fields)
        // A long poll's head comes long before its body, and clients may wait for it with a limit.
        if body.isEmpty { exchange.flush() } else { exchange.write(body) }
        body = []
        sent = []
        chargeBuffers()
    }

    func responseBody(_ bytes: ByteBuffer) { bytes.withUnsafeReadableBytes { forward($0) } }

    private func forward(_ bytes: UnsafeRawBufferPointer) {
        defer { chargeBuffers() }
        recorder?.responseBytes(bytes.count)
        call.transferred(bytes.count)
        if let endpoint = call.endpoint { forwarder.balancer.countBytes(endpoint, sent: 0, received: bytes.count) }
        guard isPassing else {
            body.append(contentsOf: bytes)
            if rewritesResponse { return checkRewritingMemory() }
            // Only a reply that is passed on can be slowed by flow control.
            let isTooMuch = body.count > ClientAccount.grain && exchange.connection.account.shouldSlowDown
            if body.count > forwarder.settings.replayBytes || isTooMuch, isRecentEnough() { passOn() }
            return
        }
        if kind.isGatewayCall, kind.streams { passLines(bytes) } else { exchange.write(bytes) }
        if !exchange.isWritable { connection?.setReading(false) }
    }

    /// Each message of a stream in a piece of its own, as its member sends it: clients such as etcd3gw take each HTTP chunk for a message.
    private func passLines(_ bytes: UnsafeRawBufferPointer) {
        var rest = bytes[...]
        while let end = rest.firstIndex(of: UInt8(ascii: "\n")) {
            body.append(contentsOf: rest[...end])
            guard passLine() else { return }
            rest = rest[(end + 1)...]
        }
        body.append(contentsOf: rest)
        if rewritesResponse { return checkRewritingMemory() }
        guard body.count > forwarder.settings.watches.responseBytes else { return }
        relay?.stopFollowing()
        exchange.write(body)
        body = []
    }

    /// Passes `body` on. False if the attempt has ended.
    private func passLine() -> Bool {
        let line = Swift.exchange(&body, with: [])
        guard status == 200, relay != nil, !line.isEmpty else {
            exchange.write(line)
            return true
        }
        let output = relayed { (relay) throws(JSONRelay.Refusal) in
            try relay.fromMember(line, mayRetryToken: call.anotherMemberMayAcceptToken)
        }
        guard let output else { return false }
        sendMore(Array(output.toMember.joined()))
        if output.toClient == [line] { exchange.write(line) } else { output.toClient.forEach(writeLine) }
        if let header = output.header { call.clientSaw(header) }
        guard let failure = output.failure else {
            call.attempts.succeeded()
            return true
        }
        if case .error(let error, _) = failure { lastError = (error, status, fields, line) }
        if !call.recovers(from: failure, self), let error = lastError?.error { end(.refused(error)) }
        return false
    }

    func writeLine(_ line: [UInt8]) {
        exchange.write(line.last == UInt8(ascii: "\n") ? line : line + [UInt8(ascii: "\n")])
    }

    private func checkRewritingMemory() {
        chargeBuffers()
        if !client.account.admitsRewriting(body.count) {
            refuse(JSONRelay.Refusal(.resourceExhausted, ClientAccount.rewrittenResponseText))
        }
    }

    func responseEnded() {
        // It can be used again, and must not be closed with the attempt.
        connection = nil
        // The gateway's last line, which is an error, has no line end.
        guard isPassing ? passLine() : isRecentEnough() else { return }
        let error: Call.MemberError? = Call.MemberError(status: status, body: body)
        if let error {
            lastError = (error, status, fields, body)
            if call.recovers(from: error, self) { return }
        }
        call.completed(error, self)
        respondHeld()
    }

    /// Ends the response with `body`.
    func respondHeld() {
        if hasResponded {
            exchange.write(body)
            exchange.end()
        } else {
            if rewritesResponse {
                guard let output = relayed({ [body] (relay) throws(JSONRelay.Refusal) in try relay.fromMember(body) }) else {
                    return
                }
                body = Array(output.toClient.joined())
            }
            exchange.respond(status: status, fields: fields, body: body)
        }
        recorder?.answered(status)
        release()
    }

    func responseFailed(_ error: HTTP1ClientError) {
        let end: Call.Closure.ConnectionEnd? =
            switch (error.progress, error.cause) {
            case (_, .closedByClient): .closedByProxy
            case (.notSent, .error(DialError.timedOut)): .connectTimedOut
            case (.notSent, _): .connectFailed
            default: nil
            }
        connection = nil
        if end != .closedByProxy { reportDial(gotResponse: false) }
        call.streamClosed(Call.Closure(error.progress == .notSent ? .neverProcessed : .connectionLost, connectionEnd: end), self)
    }
}
