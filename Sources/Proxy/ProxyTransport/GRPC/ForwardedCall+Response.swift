import Bytes
import EtcdAPI
import Forwarding
import GRPC
import HTTP

// What the client is told: by the proxy itself, or by a member.
extension ForwardedCall {
    // MARK: Answers of the proxy's own

    /// Ends the client's stream with a status.
    func respond(_ status: GRPCStatus) {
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

    func status(for ending: Call.Ending) -> GRPCStatus {
        decisions.status(for: ending, forwarder.balancer, noEndpoint: Self.noConnection)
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
        guard let route else { return [] }
        var fields = [HTTPField("quorate-endpoint", route.pool.address.description)]
        if let member = forwarder.balancer.memberID(of: route.endpoint) {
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
    /// The status of a complete response, unless that is OK.
    var memberError: Call.MemberError? {
        guard let code = trailers.first("grpc-status") ?? responseHead.first("grpc-status"),
            !code.matches("0")
        else { return nil }
        return GRPCStatus(trailers: trailers, head: responseHead).map { Call.MemberError($0.code, $0.message) }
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
