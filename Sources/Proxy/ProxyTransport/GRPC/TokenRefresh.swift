import Balancing
import Bytes
import Forwarding
import HTTP

/// Presents a client's token to a member for a ``TokenKeeper``. An empty transaction needs no permission and no leader, and changes nothing.
final class TokenRefresh: HTTP2ResponseReceiver, EndpointUser {
    private var stream: HTTP2ClientStream?
    private var completion: ((Bool?) -> Void)?

    private init(_ completion: @escaping (Bool?) -> Void) { self.completion = completion }

    static func send(_ token: SimpleToken, to route: Upstreams.Route?, completion: @escaping (Bool?) -> Void) {
        let refresh = TokenRefresh(completion)
        refresh.stream = route.flatMap { route in
            route.link.connection.open(refresh) { head in
                head.beginCall(of: .kvTxn, to: route.pool)
                // A member waits until it has applied the index in a token.
                head.append("grpc-timeout", "2S")
                head.append("token", String(decoding: token.bytes, as: UTF8.self))
            }
        }
        guard let stream = refresh.stream else { return refresh.finish(nil) }
        stream.endWithEmptyMessage()
    }

    private func finish(_ isAccepted: Bool?) {
        stream.take()?.detach()
        completion.take()?(isAccepted)
    }

    func responseEnded(_ stream: HTTP2ClientStream) {
        let code = stream.trailers.statusCode ?? stream.responseHead.statusCode
        finish(code == GRPCCode.ok.rawValue ? true : code == GRPCCode.unauthenticated.rawValue ? false : nil)
    }

    func endpointLeft(_ reason: LeaveReason) {
        stream?.abandon()
        finish(nil)
    }

    func responseBody(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2ClientStream) { stream.credit(bytes.count) }
    func streamClosed(_ stream: HTTP2ClientStream, _ end: ClientStreamEnd) { finish(nil) }
    func responseBegan(_ stream: HTTP2ClientStream) {}
    func outputDrained(_ stream: HTTP2ClientStream) {}
    func memberIsLeaving() {}
}
