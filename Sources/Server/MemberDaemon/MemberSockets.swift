import Configuration
import Daemon
import HTTP

/// The sockets a member listens on, or why one cannot be opened.
///
/// They are open before anything else is looked at: a port that is taken is found before the data directory is touched, and whoever dials
/// during a long start is not refused. Some proxies give an address up for good that refuses them once.
struct MemberSockets: Sendable {
    enum Role: Sendable {
        case peer
        case client
        /// `--listen-client-http-urls`
        case clientPages
        case metrics
    }

    struct Socket: Sendable {
        let role: Role
        let url: EndpointURL
        /// It listens, and belongs to whoever serves it.
        let descriptor: CInt
        /// Clients that have waited for the member's start. They too belong to whoever serves the socket.
        var waiting: [AcceptedConnection] = []
    }

    struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    private(set) var all: [Socket] = []

    init(_ configuration: MemberConfiguration, _ plan: ListenerPlan) throws {
        for (wanted, listener) in zip(Self.wanted(by: configuration), plan.listeners) {
            try open(wanted.role, wanted.url, listener.address, configuration)
        }
    }

    static func plan(_ configuration: MemberConfiguration, _ inherited: InheritedSockets) throws(InheritedSocketProblem)
        -> ListenerPlan
    {
        try ListenerPlan(wanted(by: configuration).map { ListenerPlan.Listener($0.listener.rawValue, $1) }, inherited)
    }

    private static func wanted(by configuration: MemberConfiguration) -> [(role: Role, url: EndpointURL)] {
        var taken: Set<String> = []
        var clients: [(Role, EndpointURL)] =
            configuration.listenClientURLs.map { (.client, $0) } + configuration.listenClientHTTPURLs.map { (.clientPages, $0) }
        // http and https may share an address.
        clients = clients.filter { _, url in
            taken.insert(url.isUnixSocket ? url.socketPath : url.authority).inserted || url.port == 0
        }
        return configuration.listenPeerURLs.map { (.peer, $0) } + clients + configuration.listenMetricsURLs.map { (.metrics, $0) }
    }

    private mutating func open(
        _ role: Role, _ url: EndpointURL, _ address: ListenAddress, _ configuration: MemberConfiguration
    ) throws {
        do {
            let descriptor = try address.openSocket(
                backlog: ListenOptions().backlog, reusePort: configuration.socketReusePort)
            all.append(Socket(role: role, url: url, descriptor: descriptor))
        } catch {
            throw Failure(description: "\(url): \(error)")
        }
    }

    /// - Parameter waiting: by the descriptor of their socket.
    func adding(_ waiting: [CInt: [AcceptedConnection]]) -> MemberSockets {
        var sockets: MemberSockets = self
        for index in all.indices { sockets.all[index].waiting = waiting[all[index].descriptor] ?? [] }
        return sockets
    }

    func of(_ roles: Role...) -> [Socket] { all.filter { roles.contains($0.role) } }
}

extension MemberSockets.Role {
    /// Whose certificates and rules hold there.
    var listener: MemberTLS.Listener {
        switch self {
        case .peer: .peer
        case .client, .clientPages: .client
        case .metrics: .metrics
        }
    }
}

extension MemberSockets.Socket {
    func options(_ tls: MemberTLS, enrols: Bool = false) -> ListenOptions {
        var options = ListenOptions()
        tls.secure(&options, url, role.listener, enrols: enrols)
        return options
    }
}
