import Balancing
import Bytes
import EtcdAPI
import Forwarding
import HTTP

/// The I/O of a ``ClusterCheck`` on a new HTTP/2 connection, whose requests are held meanwhile. Its streams keep it alive.
final class ConnectionCheck: HTTP2ResponseReceiver {
    private static let longestResponse: Int = 64 << 10

    private let route: Upstreams.Route
    private let balancer: LoopBalancer
    private let onAdmission: () -> Void
    private var check = ClusterCheck(isGRPC: true)
    private var query: ClusterCheck.Query = .status
    private var response: [UInt8] = []
    private var timer: DelayedCall?

    /// The connection is closed unless it is admitted within `limit`.
    static func start(
        _ route: Upstreams.Route, _ balancer: LoopBalancer, within limit: Duration, onAdmission: @escaping () -> Void
    ) {
        let made = ConnectionCheck(route, balancer, onAdmission)
        route.link.connection.session.holdsRequests = true
        made.timer = DelayedCall(balancer.eventLoop, limit) { made.reject() }
        made.send(.status)
    }

    private init(_ route: Upstreams.Route, _ balancer: LoopBalancer, _ onAdmission: @escaping () -> Void) {
        self.route = route
        self.balancer = balancer
        self.onAdmission = onAdmission
    }

    private func send(_ next: ClusterCheck.Query) {
        query = next
        response = []
        let procedure: Procedure = next == .status ? .maintenanceStatus : next == .heartbeat ? .heartbeats : .kvTxn
        guard let stream = route.link.connection.session.openAhead(self, { $0.beginCall(of: procedure, to: route.pool) }) else {
            return reject()
        }
        stream.endWithEmptyMessage()
    }

    private func reject() {
        timer.take()?.cancel()
        route.link.connection.close()
    }

    // The parameter's type is the protocol's; the bytes are copied at once.
    func responseBody(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2ClientStream) {
        guard response.count + bytes.count <= Self.longestResponse else { return reject() }
        response += bytes
        stream.credit(bytes.count)
    }

    func responseEnded(_ stream: HTTP2ClientStream) {
        stream.detach()
        guard timer != nil else { return }
        let hasStatus: Bool = (stream.trailers.statusCode ?? stream.responseHead.statusCode) != nil
        let message: [UInt8] = Array(response.dropFirst(MessageSplitter.prefixSize))
        let result: ClusterCheck.Response = hasStatus ? .init(to: query, message: message, error: stream.memberError) : .failed
        switch balancer.advance(&check, of: route.endpoint, by: result) {
        case .send(let next): send(next)
        case .otherCluster, .notReady: reject()
        case .admit:
            timer.take()?.cancel()
            route.link.connection.session.holdsRequests = false
            onAdmission()
        }
    }

    func streamClosed(_ stream: HTTP2ClientStream, _ end: ClientStreamEnd) { reject() }
    func responseBegan(_ stream: HTTP2ClientStream) {}
    func outputDrained(_ stream: HTTP2ClientStream) {}
}
