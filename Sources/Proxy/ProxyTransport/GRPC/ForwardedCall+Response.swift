import Bytes
import EtcdAPI
import GRPC
import HTTP

// What the client is told: by the proxy itself, or by a member.
extension ForwardedCall {
    // MARK: Answers of the proxy's own

    /// Ends the call with a status.
    func answer(_ status: GRPCStatus) {
        abandonAttempt()
        guard let client else { return }
        recorder?.answered(status.code.rawValue)
        let fields = [HTTPField("grpc-status", "\(status.code.rawValue)"), HTTPField("grpc-message", status.encodedMessage)]
        if client.hasResponse {
            client.end(trailers: fields)
        } else {
            client.takeBackOutput()
            client.begin([HTTPField(":status", "200"), HTTPField("content-type", "application/grpc")] + fields)
            client.end()
        }
    }

    /// The client has part of a message: no status could follow that.
    func breakOff() {
        abandonAttempt()
        recorder?.brokenOff()
        client?.reset(HTTP2ErrorCode.internalError)
    }

    var doubt: String {
        if saidNothing {
            return
                "quorate proxy: the member closed the connection before the HTTP/2 handshake: does it require https, or reject the proxy's certificate?"
        }
        return kind.isWrite
            ? "quorate proxy: lost the connection to the member during the request, which may or may not have taken effect"
            : "quorate proxy: lost the connection to the member"
    }

    func answerWithoutEndpoint() {
        let refusal = forwarder.balancer.refusal
        if attempts.tried.isEmpty { forwarder.balancer.countWithoutEndpoint() }
        answer(GRPCStatus(.unavailable, refusal.map { "quorate proxy: " + $0.reason } ?? Self.noConnection))
    }

    /// clientv3 takes exactly this text for proof that nothing was sent, and tries again even what changes something.
    static let noConnection = "there is no connection available"

    /// Ends the call with a response that no member has given.
    func answer(with message: some Message) {
        guard let client else { return }
        recorder?.answered(GRPCCode.ok.rawValue)
        client.begin(Self.usualHeadTemplate)
        client.write { $0.framed(message.encode) }
        client.end(trailers: Self.okTrailersTemplate)
    }

    // MARK: The member's response

    private static let usualHead: [(name: StaticString, value: StaticString)] = [
        (":status", "200"), ("content-type", "application/grpc"),
    ]
    static let usualHeadTemplate = HeaderTemplate(usualHead)

    /// Passes the member's header fields on.
    func passOnHead(_ upstream: HTTP2ClientStream) {
        guard let client else { return }
        if kind.isMemberSpecific {
            client.begin(copying: upstream.responseHead, adding: memberFields())
        } else if upstream.responseHead.equals(Self.usualHead) {
            client.begin(Self.usualHeadTemplate)
        } else {
            client.begin(copying: upstream.responseHead)
        }
    }

    /// Who answered, for calls that speak of one member.
    private func memberFields() -> [HTTPField] {
        guard let attempt else { return [] }
        var fields = [HTTPField("quorate-endpoint", attempt.route.pool.address.description)]
        if let member = forwarder.balancer.memberID(of: attempt.endpoint) {
            fields.append(HTTPField("quorate-member", String(member, radix: 16)))
        }
        return fields
    }

    private static let okTrailers: [(name: StaticString, value: StaticString)] = [("grpc-status", "0"), ("grpc-message", "")]
    private static let okTrailersTemplate = HeaderTemplate(okTrailers)

    /// Passes the end of the member's response on; its head has been.
    func passOnEnd(_ upstream: HTTP2ClientStream) {
        guard let client else { return }
        recorder?.answered(upstream.trailers.statusCode ?? upstream.responseHead.statusCode)
        if upstream.trailers.count == 0 {
            client.end()
        } else if upstream.trailers.equals(Self.okTrailers) {
            client.end(trailers: Self.okTrailersTemplate)
        } else {
            client.end(copyingTrailers: upstream.trailers)
        }
    }
}

extension HTTP2ClientStream {
    /// The member's response says that it cannot answer now.
    var saysUnavailable: Bool {
        let status = trailers.first("grpc-status") ?? responseHead.first("grpc-status")
        return status?.matches("14") ?? false
    }

    /// A leader's crash fails all writes in flight at its followers at once, which is no reason to eject them.
    var blamesLostLeader: Bool {
        GRPCStatus(trailers: trailers, head: responseHead)?.message == EtcdError.timeoutDueToLeaderFail.message
    }

    /// A response that consists of the status alone. Where an earlier member's header fields have been passed on, these
    /// have to follow as trailers: without a status the client would not know how its call ended.
    var statusInHead: [HTTPField]? {
        guard trailers.count == 0, responseHead.first("grpc-status") != nil else { return nil }
        var fields: [HTTPField] = []
        responseHead.forEach { name, value in
            guard name.first != UInt8(ascii: ":"), !name.matches("content-type") else { return }
            fields.append(HTTPField(String(decoding: name, as: UTF8.self), String(decoding: value, as: UTF8.self)))
        }
        return fields
    }
}

extension Procedure {
    /// Unavailable then means that the cluster is too unhealthy for the change, which is no failure of the member.
    var changesMembership: Bool { self == .clusterMemberAdd || self == .clusterMemberRemove || self == .clusterMemberPromote }
}
