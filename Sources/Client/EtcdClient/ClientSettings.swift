import Addresses
import Bytes
import TLS

/// Whom a client asks, as whom, and how long it waits.
public struct ClientSettings: Sendable {
    /// Asked in this order, from the last one on that answered; at least one.
    public private(set) var endpoints: [EndpointAddress]
    public var security = TLSClientSettings()
    /// Empty where the cluster has no users, or a certificate or ``token`` says who asks.
    public var user: ByteText = ""
    public var password: ByteText = ""
    /// A token that somebody else has got, such as a JWT.
    public var token = ""
    /// For one answer, with all attempts.
    public var timeout = Duration.seconds(5)
    /// After that long another endpoint is tried.
    public var dialTimeout = Duration.seconds(2)
    public var pingAfterIdle = Duration.seconds(10)
    public var pingTimeout = Duration.seconds(6)
    /// A longer request is not sent.
    public var longestRequest = Int.max
    /// An answer may be as long as a list of a whole cluster.
    public var longestAnswer = Int(Int32.max)
    /// So much of an answer that comes in parts may be on its way. A member sends a quarter of it at once, as it is asked for more.
    /// As large as etcd's client lets its window grow, since it bounds the bytes for each round trip to a distant member.
    public var streamWindow: Int32 = 16 << 20
    /// Asks a Quorate proxy that advertises itself to forward MemberList.
    public var listsRealMembers: Bool = true
    /// Members of Quorate then issue no token at a login, and check the password even while authentication is disabled.
    public var onlyChecksPasswords: Bool = false
    /// Hears once that no endpoint has answered so far, and why, while the client goes on trying.
    public var stillTrying: @Sendable (ClientFailure) -> Void = { _ in }

    public init(_ endpoint: EndpointAddress, _ others: some Sequence<EndpointAddress> = []) { endpoints = [endpoint] + others }
}
