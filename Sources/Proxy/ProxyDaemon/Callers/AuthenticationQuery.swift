import Balancing
import EtcdAPI
import GRPC
import NIOCore

extension HealthShell {
    /// Whether the cluster has authentication now; nil if no member answers. Call it on the shell's event loop.
    func askForAuthentication() -> EventLoopFuture<Bool?> {
        askForAuthentication(until: eventLoop.now + TimeAmount(OwnCalls.authenticationTimeout))
    }

    private func askForAuthentication(until deadline: NIODeadline) -> EventLoopFuture<Bool?> {
        freshOverview(needsAll: false).assumeIsolated().flatMap { [self] overview in
            if let (calls, target) = ownCalls { return calls.askForAuthentication(target) }
            // Clients connect before the first probes have ended.
            guard overview.endpoints.contains(where: { $0.standing == .unproven }), eventLoop.now < deadline else {
                return eventLoop.makeSucceededFuture(nil)
            }
            return eventLoop.flatScheduleTask(in: .milliseconds(10)) { self.askForAuthentication(until: deadline) }.futureResult
        }.nonisolated()
    }
}

extension OwnCalls {
    /// Less than the time that a new connection has for its first bytes, which wait for the answer.
    fileprivate static let authenticationTimeout: Duration = .seconds(4)

    /// Both requests are linearizable, and carry no token. A heartbeat leaves no refusal in the audit log, but etcd has none.
    fileprivate func askForAuthentication(_ target: GRPCTarget) -> EventLoopFuture<Bool?> {
        var report = ProxyReport()
        report.isLinearizable = true
        return client.call(target, Procedure.heartbeats.path, report.encoded(), timeout: Self.authenticationTimeout)
            .assumeIsolated().flatMap { [self] reply in
                if case .status(let status) = reply, status.code == .unimplemented { return readWithoutUser(target) }
                guard case .message(let bytes) = reply else { return eventLoop.makeSucceededFuture(nil) }
                return eventLoop.makeSucceededFuture(try? MemberHeartbeat(decoding: bytes).isAuthenticationEnabled)
            }.nonisolated()
    }

    private func readWithoutUser(_ target: GRPCTarget) -> EventLoopFuture<Bool?> {
        let request: [UInt8] = RangeRequest(key: [0], countOnly: true).encoded()
        return client.call(target, Procedure.kvRange.path, request, timeout: Self.authenticationTimeout).map { reply in
            switch reply {
            case .message: false
            // etcd gives the second error to a certificate without a name.
            case .status(let status)
            where [EtcdError.userEmpty.message, EtcdError.permissionDenied.message].contains(status.message): true
            case .status, .failed: nil
            }
        }
    }
}
