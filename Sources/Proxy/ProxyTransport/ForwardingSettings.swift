import Addresses
import Balancing
import EtcdAPI
import Forwarding
import GRPC
import HTTP
import NIOCore

/// Limits of forwarding over HTTP.
public struct ForwardingSettings: Sendable {
    /// Replies up to so many bytes are held back whole, so that a read can be repeated elsewhere; longer ones stream.
    public var replayBytes = 1 << 20
    /// Unary requests up to so many bytes are taken up whole before they are sent; longer ones stream, and are not sent to
    /// another member once one has begun to take them.
    public var heldRequestBytes = 2 << 20
    /// HTTP/2 connections to one member, per event loop and lane, that calls are spread over before any is full.
    public var upstreamConnections = 1
    /// HTTP/1.1 connections to one member, per event loop, for requests that end soon. Past it requests are answered 503.
    public var upstreamHTTP1Connections = 256
    public var watches = WatchLoop.Settings()
    public var namespace: KeyNamespace?
    /// Of the keys from which the v2 API is served, within the namespace; nil to forward its requests.
    public var v2Prefix: [UInt8]?
    /// The proxy's certificate names a user.
    public var hasIdentity: Bool = false
    public var browsers = BrowserRules()
    /// Answers MemberList in place of the members.
    public var memberList: (@Sendable () -> EventLoopFuture<MemberListResponse>)?
    /// Called when a client gets the members' own addresses without having asked for those.
    public var membersWereListed: @Sendable () -> Void = {}
    /// Called for each request that ``ConnectionInfo/access`` refuses.
    public var requestWasRefused: @Sendable (ClientAccess.Refusal) -> Void = { _ in }
    /// Of all HTTP/1.1 clients, on all event loops.
    let sharedFloor: RevisionFloor = RevisionFloor()
    public var http2 = HTTP2ClientConfiguration()
    /// Called on the event loop when a request or stream is over; the proxy's own pages are not told of.
    public var requestEnded: (@Sendable (RequestRecord) -> Void)?

    public init() {
        http2.limitConnecting(to: nil)
        http2.widensWindowOnRequest = true
        // As many as one client may open. They are charged to it.
        http2.maximumWaitingStreams = Int(HTTP2Limits().maximumConcurrentStreams)
    }
}

extension HTTP2ClientConfiguration {
    /// - Parameter timeout: the operator's, if one is set.
    public mutating func limitConnecting(to timeout: Duration?) {
        connectTimeout = timeout ?? ConnectionTimeouts.response.duration
        tcpTimeout = timeout == nil ? ConnectionTimeouts.tcp.duration : nil
    }
}

extension EndpointAddress {
    var connectAddress: ConnectAddress { isUnixSocket ? .unix(path: socketPath) : .tcp(host: host, port: Int(port)) }
}

extension ForwardingSettings {
    /// The response to a request of a client that may not use the proxy.
    func status(refusing refusal: ClientAccess.Refusal) -> GRPCStatus {
        requestWasRefused(refusal)
        return GRPCStatus(refusal.caller == nil ? .unavailable : .permissionDenied, refusal.message)
    }

    /// nil if a member answers.
    /// - Parameter wantsRealMembers: the call has the metadata `quorate-real-members`.
    func ownMemberList(wantsRealMembers: Bool) -> EventLoopFuture<MemberListResponse>? {
        if memberList == nil, !wantsRealMembers { membersWereListed() }
        return wantsRealMembers && namespace == nil ? nil : memberList?()
    }
}
