import Budget
import NIOCore
import Polling
import Synchronization

/// What is known about one connection. Confined to its event loop.
public final class ConnectionInfo {
    public let eventLoop: any EventLoop
    /// TLS is in front.
    public let isEncrypted: Bool
    private let address: SocketAddress?
    /// Who the client proved to be, as the handler in front reported with ``PeerIdentityEvent``.
    public internal(set) var identity: (any Sendable)?
    /// The client is not authenticated, and gets one small request: see ``RestrictedConnectionEvent``.
    var isRestricted: Bool = false
    /// Replaces the server's limit on a restricted connection.
    var maximumBodyBytes: Int?
    /// Charged with everything that the connection's requests make the process hold.
    public let account: ClientAccount
    public internal(set) var traffic: Traffic = Traffic()
    /// Its loop's; nil without a memory budget.
    public internal(set) var evictor: Evictor?
    /// The accounts of the users and clients that share it; nil without a memory budget.
    public private(set) lazy var shares: AccountShares? = evictor.map { AccountShares(of: account, $0) }
    /// Only a proxy changes it.
    public var access: ClientAccess = .full
    /// What the application keeps for this connection.
    public var attachment: AnyObject?
    /// While the connection speaks HTTP/2. Unowned: the session clears this before it goes away.
    public internal(set) unowned(unsafe) var session: HTTP2ServerSession?

    public init(eventLoop: any EventLoop, address: SocketAddress?, isEncrypted: Bool, budget: MemoryBudget = .unlimited) {
        let address = address?.unmapped
        self.eventLoop = eventLoop
        self.address = address
        account = ClientAccount(budget: budget) { address?.peerDescription ?? "unix:@" }
        self.isEncrypted = isEncrypted
    }

    /// "127.0.0.1:40100", "[::1]:40100", or "unix:@" for a client on a unix socket.
    public private(set) lazy var peerDescription: String = address?.peerDescription ?? "unix:@"

    /// Distinguishes it from all other connections of the process, also on a unix socket.
    public private(set) lazy var label: String = Self.newLabel()

    private static let labelCount: Atomic<UInt64> = Atomic(0)

    public static func newLabel() -> String { String(labelCount.wrappingAdd(1, ordering: .relaxed).newValue, radix: 36) }

    /// The address without its port.
    public var host: String { address?.ipAddress ?? "unix" }

    /// Who answers for calls that have no user: the name in the client's certificate, or else its host.
    public internal(set) lazy var tenant: String = host
}

extension SocketAddress {
    /// As in ``ConnectionInfo/peerDescription``.
    public var peerDescription: String {
        switch self {
        case .v4: "\(ipAddress ?? ""):\(port ?? 0)"
        case .v6: "[\(ipAddress ?? "")]:\(port ?? 0)"
        case .unixDomainSocket: "unix:@"
        }
    }
}

/// Fired as an inbound user event by the handler in front (TLS) before it passes on the first bytes.
public struct PeerIdentityEvent: Sendable {
    public let identity: any Sendable
    public init(identity: any Sendable) { self.identity = identity }
}

/// Fired instead of ``PeerIdentityEvent`` for a client that may reach ``ServerApplication/restricted`` only.
public struct RestrictedConnectionEvent: Sendable {
    public let identity: any Sendable
    let maximumBodyBytes: Int

    public init(identity: any Sendable, maximumBodyBytes: Int) {
        (self.identity, self.maximumBodyBytes) = (identity, maximumBodyBytes)
    }
}
