import Addresses
import GRPC
import HTTP
import NIOCore

extension EndpointAddress {
    /// Sends a GET on a new connection. May be called from any thread. The future fails with an `HTTP1ClientError`.
    /// - Parameters:
    ///   - timeout: covers connecting too, and grows with the round trip to a distant server.
    ///   - body: makes it a POST.
    public func get(
        _ path: String, on eventLoop: any EventLoop, security: MemberTransport?, timeout: Duration,
        maximumBodyBytes: Int = 64 << 10, posting body: [UInt8]? = nil
    ) -> EventLoopFuture<HTTPResponse> {
        eventLoop.flatSubmit {
            let promise = eventLoop.makePromise(of: HTTPResponse.self)
            let target = GRPCTarget(self)
            let fields =
                [
                    HTTPField("host", target.authority), HTTPField("connection", "close"), HTTPField("user-agent", "quorate"),
                ] + (body.map { [HTTPField("content-length", "\($0.count)")] } ?? [])
            HTTP1Fetch(
                HTTP1ClientRequest(body == nil ? "GET" : "POST", path, fields: fields, body: body ?? []),
                on: HTTP1ClientConnection(
                    to: target.address, on: eventLoop, within: timeout, allowsForDistance: true, security: security?.http1(self)),
                ResponseLimits(bodyBytes: maximumBodyBytes, deadline: eventLoop.now + TimeAmount(timeout))
            ) { promise.completeWith($0.mapError { $0 }) }
            return promise.futureResult
        }
    }
}
