import Addresses
import Balancing
import Bytes
import EtcdClient
import GRPC
import HTTP
import NIOCore

extension Prober {
    /// `/readyz`, or `/health` where that endpoint does not exist: etcd before 3.5.11 and 3.4.29 lacks it.
    func health(_ address: EndpointAddress, _ timer: ProbeTimer) -> EventLoopFuture<ProbeResult> {
        get("/readyz", address, timer).assumeIsolated().flatMap { [self] response in
            response.status == 404 ? get("/health", address, timer) : eventLoop.makeSucceededFuture(response)
        }.nonisolated().map { response -> ProbeResult in
            var report = ProbeReport()
            switch response.status {
            case 200: return .answered(report)
            case 503:
                if response.text.contains("CORRUPT") { report.alarms.insert(.corrupt) }
                if response.text.contains("learner") { report.isLearner = true }
                // Space is short for everyone, and reads go on.
                if response.text.contains("NOSPACE") {
                    report.writeProblem = "NOSPACE alarm"
                } else {
                    report.notReady = response.text
                }
                return .answered(report)
            default: return .failed(.garbled, detail: "health check returned HTTP status \(response.status)")
            }
        }.flatMapErrorThrowing { .failed(ProbeFailure($0), detail: "\($0)") }
    }

    /// A kept connection may have broken silently, so a new one replaces it after two timeouts.
    private func get(_ path: String, _ address: EndpointAddress, _ timer: ProbeTimer) -> EventLoopFuture<HTTPResponse> {
        if timer.wasLate { healthConnections.close(to: address, includingBusy: false) }
        if let kept = healthConnections.takeIdle(to: address) {
            return timer.time(fetch(path, address, on: kept, within: timer.timeout * 2)).assumeIsolated()
                .flatMapError { [self] _ in get(path, address, timer) }.nonisolated()
        }
        let made = HTTP1ClientConnection(
            to: GRPCTarget(address).address, on: eventLoop, within: timer.limit, tcpLimit: timer.tcpLimit,
            security: security.http1(address))
        return timer.time(
            fetch(path, address, on: healthConnections.add(made, to: address), within: timer.limit), isConnecting: true)
    }

    private func fetch(_ path: String, _ address: EndpointAddress, on connection: HTTP1ClientConnection, within limit: Duration)
        -> EventLoopFuture<HTTPResponse>
    {
        let target = GRPCTarget(address)
        let promise: EventLoopPromise<HTTPResponse> = eventLoop.makePromise()
        HTTP1Fetch(
            HTTP1ClientRequest("GET", path, fields: [HTTPField("host", target.authority), HTTPField("user-agent", "quorate")]),
            on: connection, ResponseLimits(bodyBytes: 64 << 10, deadline: eventLoop.now + TimeAmount(limit))
        ) { [eventLoop] result in
            // The connection has to return to the pool before the next request.
            eventLoop.assumeIsolated().execute { promise.completeWith(result.mapError { $0 }) }
        }
        return promise.futureResult
    }
}
