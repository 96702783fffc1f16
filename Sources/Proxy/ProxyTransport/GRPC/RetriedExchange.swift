import Balancing
import Bytes
import Forwarding
import GRPC
import HTTP
import Host

/// An exchange that can be retried at another member: a ``UnaryExchange`` or a ``StreamExchange``.
protocol RetriedExchange: CallOwner, HTTP2ResponseReceiver, EndpointUser {
    var call: ForwardedCall { get }
    /// What the member is asked, where that is not what the client asked for.
    var memberPath: String? { get }
    /// It needs a connection of its client's own, however little that client holds.
    var needsOwnConnection: Bool { get }
    /// Ends the call without another attempt.
    func end(_ status: GRPCStatus)
}

// Connects the exchange's streams to its ``Call``.
extension RetriedExchange {
    var isClientWaiting: Bool { call.client?.acceptsOutput == true }
    var deadline: Instant? { call.findDeadline() }

    func openStream(at id: EndpointID) -> Bool {
        guard let (stream, route) = call.openStream(at: id, self, memberPath, isOwn: needsOwnConnection) else { return false }
        call.adopt(stream, route)
        return true
    }

    func releaseStream(_ state: Call.StreamState) { call.releaseStream(state) }
    func end(_ ending: Call.Ending) { end(call.status(for: ending)) }

    /// Makes the first attempt, once there is enough of the request for that.
    func firstAttempt() { call.decisions.start(self, at: call.requestArrived()) }

    /// Ends the call with a status, where the client has no part of a message.
    func answer(_ status: GRPCStatus) {
        call.decisions.finish(self)
        call.respond(status)
    }

    /// The client has part of a message: no status could follow that.
    ///
    /// gRPC's clients read REFUSED_STREAM as Unavailable, which etcd's client retries. They may also resend the call by themselves, so a write
    /// never ends that way.
    func breakOff(_ code: GRPCCode) {
        call.decisions.finish(self)
        call.recorder?.brokenOff()
        call.client?.reset(
            code == .unavailable && !call.kind.isWrite ? HTTP2ErrorCode.refusedStream : HTTP2ErrorCode.internalError)
    }

    func streamClosed(_ stream: HTTP2ClientStream, _ end: ClientStreamEnd) {
        if stream === call.upstream { call.decisions.streamClosed(Call.Closure(end, on: call.route?.link), self) }
    }
}
