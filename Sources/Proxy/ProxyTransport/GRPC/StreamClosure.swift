import Forwarding
import HTTP

extension Call.Closure {
    /// The end of a stream to a member, in the terms of ``Call``.
    init(_ end: ClientStreamEnd, on link: UpstreamLink?) {
        let cause: Cause =
            switch end {
            case .neverProcessed: .neverProcessed
            case .connectionLost: .connectionLost
            case .reset(HTTP2ErrorCode.cancel): .cancelled
            case .reset(HTTP2ErrorCode.enhanceYourCalm): .overloaded
            case .reset(HTTP2ErrorCode.protocolError), .reset(HTTP2ErrorCode.frameSizeError): .malformed
            case .reset, .finished: .otherReset
            }
        let connectionEnd: ConnectionEnd? =
            switch link?.connection.end?.kind {
            case .connectFailed: .connectFailed
            case .connectTimedOut: .connectTimedOut
            case .pingTimedOut: .pingTimedOut
            case .notNeeded: .closedByProxy
            default: nil
            }
        let isDismissed = link?.owner != nil && link?.connection.session.serverIsLeaving == true
        self.init(cause, connectionEnd: connectionEnd, isClientDismissed: isDismissed)
    }
}

extension Upstreams.Route {
    /// Lets go of the stream of an attempt that is over.
    func release(_ stream: HTTP2ClientStream, _ state: Call.StreamState, hasResponse: Bool) {
        switch state {
        case .closed: break
        case .complete: stream.detach()
        case .open:
            if !hasResponse, stream.hasBeenSent { link.unansweredResets += 1 }
            stream.abandon()
        }
    }
}
