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
        firstByteAt = now
        guard !hasResponded else { return resumed(status) }
        // An error has no keys, and ends a watch.
        if status != 200, kind.streams { relay?.stopFollowing() }
        self.status = status
        self.fields = fields.filter {
            !HTTPExchange.hopByHop.contains($0.name) || ($0.name == "content-length" && exchange.request.method == "HEAD")
        }
        if kind.isMemberSpecific, let address { self.fields.append(HTTPField("quorate-endpoint", address.description)) }
        if kind.streams { passOn() }
    }

    private func resumed(_ status: Int) {
        self.status = status
        attempts.passedOn = true
        guard status != 200 else { return }
        guard status != 502, status != 503 else { return memberFailed() }
        respondUnavailable("another member refused the watch with HTTP status \(status)")
    }

    /// The member has reported that it cannot serve the watch.
    private func memberFailed() {
        attempts.markTried(endpoint)
        abandonAttempt()
        failed(.lost)
    }

    private var rewritesResponse: Bool { status == 200 && relay?.isStrict == true }

    func passOn() {
        (attempts.passedOn, hasResponded) = (true, true)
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
        if let endpoint { forwarder.balancer.countBytes(endpoint, sent: 0, received: bytes.count) }
        guard attempts.passedOn else {
            body.append(contentsOf: bytes)
            if rewritesResponse { return checkRewritingMemory() }
            // Only a reply that is passed on can be slowed by flow control.
            let isTooMuch = body.count > ClientAccount.grain && exchange.connection.account.shouldSlowDown
            if body.count > forwarder.settings.replayBytes || isTooMuch { passOn() }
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
            try relay.fromMember(line, mayRetryToken: anotherMemberMayAcceptToken)
        }
        guard let output else { return false }
        sendMore(Array(output.toMember.joined()))
        if output.toClient == [line] { exchange.write(line) } else { output.toClient.forEach(writeLine) }
        if output.memberFailed { memberFailed() } else { attempts.succeeded() }
        return !output.memberFailed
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
        // The gateway's last line, which is an error, has no line end.
        if attempts.passedOn, !passLine() { return }
        let isUnavailable = (status == 502 || status == 503) && !kind.changesMembership
        let repeats = isUnavailable && kind.repeats == .always && !attempts.passedOn
        let retriesToken =
            status == 401 && !attempts.passedOn
            && String(decoding: body, as: UTF8.self).contains(EtcdError.invalidAuthToken.message) && anotherMemberMayAcceptToken()
        attempts.markTried(endpoint)
        // A leader's crash fails all writes in flight at its followers at once, which is no reason to eject them.
        let isMembersFault =
            isUnavailable && !String(decoding: body, as: UTF8.self).contains(EtcdError.timeoutDueToLeaderFail.message)
        endAttempt(isMembersFault ? .unavailable : .succeeded)
        if retriesToken {
            carryOut(attempts.again())
        } else if repeats {
            carryOut(attempts.failed(.answeredUnavailable, terms))
        } else if attempts.passedOn {
            exchange.end()
            recorder?.answered(status)
            release()
        } else {
            respondHeld()
        }
    }

    func respondHeld() {
        if rewritesResponse {
            guard let output = relayed({ [body] (relay) throws(JSONRelay.Refusal) in try relay.fromMember(body) }) else { return }
            body = Array(output.toClient.joined())
        }
        exchange.respond(status: status, fields: fields, body: body)
        recorder?.answered(status)
        release()
    }

    func responseFailed(_ error: HTTP1ClientError) {
        attempts.markTried(endpoint)
        switch (error.progress, error.cause) {
        case (.notSent, .error(DialError.timedOut)): endAttempt(.connectTimedOut)
        case (.notSent, _): endAttempt(.connectFailed)
        case (_, .closedByClient): endAttempt(.abandoned)
        default: endAttempt(.connectionLost)
        }
        failed(error.progress == .notSent ? .neverProcessed : .lost)
    }
}
