import Balancing
import EtcdAPI
import EtcdClient
import GRPC
import NIOCore

extension HealthShell {
    /// Whether the cluster has authentication now; nil if no member answers. Call it on the shell's event loop.
    /// - Parameter patience: Until then, it waits for an endpoint even if all are down.
    func askForAuthentication(patience: NIODeadline) -> EventLoopFuture<Bool?> {
        askForAuthentication(patience: patience, probesEnd: eventLoop.now + TimeAmount(OwnCalls.authenticationTimeout))
    }

    private func askForAuthentication(patience: NIODeadline, probesEnd: NIODeadline) -> EventLoopFuture<Bool?> {
        freshOverview(needsAll: false).assumeIsolated().flatMap { [self] overview in
            if let target = ownCalls?.target { return calls.askForAuthentication(target) }
            // It takes several probes to serve again.
            if eventLoop.now < patience, let first = overview.endpoints.first(where: { $0.standing == .down && $0.report != nil })
            {
                return calls.askForAuthentication(GRPCTarget(first.address))
            }
            let isProbing: Bool = overview.endpoints.contains { $0.standing == .unproven }
            guard eventLoop.now < patience || isProbing && eventLoop.now < probesEnd else {
                return eventLoop.makeSucceededFuture(nil)
            }
            return eventLoop.flatScheduleTask(in: .milliseconds(20)) {
                self.askForAuthentication(patience: patience, probesEnd: probesEnd)
            }.futureResult
        }.nonisolated()
    }
}

extension OwnCalls {
    /// Less than the time that a new connection has for its first bytes, which wait for the answer.
    fileprivate static let authenticationTimeout: Duration = .seconds(4)

    /// No request carries a token. A heartbeat leaves no refusal in the audit log, but etcd has none.
    fileprivate func askForAuthentication(_ target: GRPCTarget) -> EventLoopFuture<Bool?> {
        var report = ProxyReport()
        report.isLinearizable = true
        return client.call(target, Procedure.heartbeats.path, report.encoded(), timeout: Self.authenticationTimeout)
            .assumeIsolated().flatMap { [self] reply in
                if case .status(let status) = reply, status.code == .unimplemented { return askEtcd(target) }
                guard case .message(let bytes) = reply else { return eventLoop.makeSucceededFuture(nil) }
                return eventLoop.makeSucceededFuture(try? MemberHeartbeat(decoding: bytes).isAuthenticationEnabled)
            }.nonisolated()
    }

    /// etcd logs a refused read as an error, so its status comes first. Only recent releases refuse that, and they do so silently.
    private func askEtcd(_ target: GRPCTarget) -> EventLoopFuture<Bool?> {
        client.call(target, Procedure.maintenanceStatus.path, [], timeout: Self.authenticationTimeout).assumeIsolated().flatMap {
            [self] reply in
            if case .failed = reply { return eventLoop.makeSucceededFuture(nil) }
            return reply.asksForUser ? eventLoop.makeSucceededFuture(true) : readWithoutUser(target)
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
