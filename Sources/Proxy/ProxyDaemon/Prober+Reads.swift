import Balancing
import EtcdAPI
import GRPC
import NIOCore

extension Prober {
    /// Sends a linearizable read without a token. It opens no connection, because the probes' backoff decides about that.
    /// - Parameter asHeartbeat: Unlike a range, that counts for no tenant's limits, and leaves no refusal in the audit log.
    func read(_ target: GRPCTarget, asHeartbeat: Bool, isPadded: Bool, timeout: Duration) -> EventLoopFuture<ReadResult> {
        guard let connection = calls.connection(to: target), connection.isReady, connection.canOpen else {
            return eventLoop.makeSucceededFuture(.inconclusive)
        }
        var report = ProxyReport()
        report.isLinearizable = true
        if isPadded { report.padding = [UInt8](repeating: 0, count: ProxyReport.longestPadding) }
        let (procedure, request): (Procedure, [UInt8]) =
            asHeartbeat ? (.heartbeats, report.encoded()) : (.kvRange, RangeRequest(key: [0], countOnly: true).encoded())
        return calls.client.call(target, procedure.path, request, timeout: timeout).map(ReadResult.init)
    }
}

extension ReadResult {
    init(_ reply: GRPCUnaryReply) {
        switch reply {
        case .message: self = .passed
        // Members check permissions only after they have caught up with the leader.
        case .status(let status) where reply.asksForUser || status.message == EtcdError.permissionDenied.message: self = .passed
        case .status(let status) where [.unavailable, .deadlineExceeded, .cancelled, .unknown].contains(status.code):
            self = .failed
        case .status(let status): self = status.code == .resourceExhausted ? .inconclusive : .unsupported
        case .failed(.timedOut, _): self = .failed
        case .failed(let failure, _): self = failure == .malformed ? .unsupported : .inconclusive
        }
    }
}
