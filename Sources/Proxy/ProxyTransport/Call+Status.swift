import Bytes
import Forwarding
import GRPC

extension Call {
    /// - Parameter noEndpoint: the message if no member could be reached.
    func status(for ending: Ending, _ balancer: LoopBalancer, noEndpoint: String) -> GRPCStatus {
        switch ending {
        case .refused(let error): return GRPCStatus(error.code, error.message)
        case .noEndpoint:
            if attempts.tried.isEmpty { balancer.countWithoutEndpoint() }
            return GRPCStatus(.unavailable, balancer.refusal.map { "quorate proxy: " + $0.reason } ?? noEndpoint)
        case .inDoubt(beforeHandshake: true):
            return GRPCStatus(
                .unavailable,
                "quorate proxy: the member closed the connection before the HTTP/2 handshake: does it require https, or reject the proxy's certificate?"
            )
        case .inDoubt where kind.isWrite:
            return GRPCStatus(
                .unavailable,
                "quorate proxy: lost the connection to the member during the request, which may or may not have taken effect")
        case .inDoubt, .lostMember: return GRPCStatus(.unavailable, "quorate proxy: lost the connection to the member")
        case .cannotResume(let reason): return GRPCStatus(.unavailable, reason)
        // In the words of Go's clients.
        case .deadlineExceeded: return GRPCStatus(.deadlineExceeded, "context deadline exceeded")
        case .cancelledByMember:
            return GRPCStatus(.resourceExhausted, "quorate proxy: the member cancelled the call to free memory")
        case .metadataRejected: return GRPCStatus(.internal, "quorate proxy: the member rejected the request's metadata")
        case .shuttingDown: return GRPCStatus(.unavailable, "quorate proxy: shutting down")
        }
    }
}
