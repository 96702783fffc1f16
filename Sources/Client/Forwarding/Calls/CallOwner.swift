import Balancing
import Bytes
import EtcdAPI
import Host

/// The I/O of a ``Call``: its client's stream, and one stream to a member at a time.
public protocol CallOwner: AnyObject {
    var isClientWaiting: Bool { get }
    /// The client's. It is read only after a failure.
    var deadline: Instant? { get }
    /// False while the stream's state cannot be reproduced at another member.
    var canMove: Bool { get }
    /// False if the endpoint cannot take a stream. Must not enter the call.
    func openStream(at id: EndpointID) -> Bool
    /// Sends the request on the stream that has just been opened.
    func sendRequest()
    /// The attempt is over. Must not enter the call.
    func releaseStream(_ state: Call.StreamState)
    /// Discards what is buffered of a failed attempt's response.
    func forgetResponse()
    func end(_ ending: Call.Ending)
}

extension Call {
    /// Of the stream to a member, at the end of its attempt.
    public enum StreamState: Sendable {
        case closed
        /// Its whole response has arrived.
        case complete
        /// It has to be reset.
        case open
    }

    /// Why a call ends without a member's whole response.
    public enum Ending: Equatable, Sendable {
        /// What the last member responded.
        case refused(MemberError)
        /// No member has processed the request.
        case noEndpoint
        /// A member may have processed the request.
        case inDoubt(beforeHandshake: Bool)
        /// The client has part of the response.
        case lostMember
        case cannotResume(String)
        case deadlineExceeded
        case cancelledByMember
        case metadataRejected
        case shuttingDown
    }

    /// A status with which a member has ended a call.
    public struct MemberError: Equatable, Sendable {
        public let code: GRPCCode
        public let message: String

        public init(_ code: GRPCCode, _ message: String) {
            self.code = code
            self.message = message
        }

        public static let noLeader: MemberError = MemberError(.unavailable, EtcdError.noLeader.message)

        public var isUnknownMethod: Bool { code == .unimplemented && message.hasPrefix("unknown method") }
        /// The member has given up waiting, at the client's deadline or at its own.
        var isTimeout: Bool { code == .deadlineExceeded || message.hasPrefix(EtcdError.timeout.message) }
        /// The password of the call's user has changed, which is no fault of the member.
        var endsLogin: Bool { code == .unavailable && message == EtcdError.invalidAuthToken.message }
        var refusesToken: Bool { code == .unauthenticated && message == EtcdError.invalidAuthToken.message }
    }

    /// How a stream to a member closed before its response was complete.
    public struct Closure: Sendable {
        public enum Cause: Sendable {
            /// The request was not sent, or was refused, or its number lies above a GOAWAY's.
            case neverProcessed
            case connectionLost
            /// RST_STREAM with CANCEL.
            case cancelled
            /// RST_STREAM with ENHANCE_YOUR_CALM.
            case overloaded
            /// RST_STREAM with PROTOCOL_ERROR or FRAME_SIZE_ERROR.
            case malformed
            case otherReset
        }

        public enum ConnectionEnd: Sendable { case connectFailed, connectTimedOut, pingTimedOut, closedByProxy }

        let cause: Cause
        let connectionEnd: ConnectionEnd?
        /// The member has sent GOAWAY on a connection that only this call's client uses.
        let isClientDismissed: Bool

        public init(_ cause: Cause, connectionEnd: ConnectionEnd? = nil, isClientDismissed: Bool = false) {
            self.cause = cause
            self.connectionEnd = connectionEnd
            self.isClientDismissed = isClientDismissed
        }

        /// For the member's health, and for whether the request may have been processed.
        var classification: (Outcome, AttemptFailure) {
            switch (cause, connectionEnd) {
            case (.neverProcessed, .connectFailed): (.connectFailed, .neverProcessed)
            case (.neverProcessed, .connectTimedOut): (.connectTimedOut, .neverProcessed)
            // A GOAWAY without an error is no failure.
            case (.neverProcessed, _): (.abandoned, .neverProcessed)
            case (.connectionLost, .pingTimedOut): (.timedOut, .lost)
            case (.connectionLost, .closedByProxy): (.abandoned, .lost)
            case (.connectionLost, _): (.connectionLost, .lost)
            default: (.unavailable, .lost)
            }
        }
    }
}
