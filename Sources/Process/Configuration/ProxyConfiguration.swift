import Addresses
import Balancing

/// Everything that the operator decides about the proxy, validated.
public struct ProxyConfiguration: Sendable, Equatable {
    // MARK: Listening and forwarding

    public var mode = ForwardingMode.http
    public var listenClientURLs = [EndpointURL.http("127.0.0.1", 23790)]
    /// Further URLs that serve the proxy's own pages, in both modes.
    public var listenMetricsURLs: [EndpointURL] = []
    /// Empty: nothing is kept. Holds the last good member list and the socket that `quorate proxy status` asks.
    public var dataDirectory = "default.proxy"
    public var configurationFile = ""
    public var isReadOnly = false
    public var accessLog = false
    public var allowSharedIdentity = false
    /// Names, numeric IDs or `*`.
    public var allowedUsers: [String] = []
    public var allowsRemoteClients: Bool = false
    /// False under the command lines of etcd's proxies, which serve everybody.
    var checksCallers: Bool = true
    public var corsOrigins: [String] = []
    /// Further names under which browsers may reach a plaintext listener.
    public var hostWhitelist: [String] = []
    /// Of the proxy's own calls, where the cluster asks who calls.
    public var ownUser = ""
    public var passwordFile = ""
    /// Set under the command lines of etcd's proxies.
    public var prefersGivenEndpoints: Bool = false
    /// When systemd is told that the proxy is ready.
    public var readyWhen = ProxyReadyWhen.auto
    /// Prefix of all keys that clients name; empty for none.
    public var namespace: [UInt8] = []
    /// Of the keys from which the v2 API is served; empty to forward its requests.
    public var v2Prefix: [UInt8] = []
    public var coalescesWatches = true
    public var registration = ProxyRegistration()

    // MARK: Endpoints

    /// As given, with or without scheme; see ``endpoints``.
    public var endpointTexts = ["127.0.0.1:2379"]
    /// Read from `endpointTexts` once everything else is known.
    public internal(set) var endpoints: [EndpointAddress] = []
    /// One endpoint a line; watched for changes. Takes the place of `endpointTexts`.
    public var endpointsFile = ""
    /// Domain whose SRV records name the endpoints.
    public var discoveryDomain = ""
    public var discoveryName = ""
    /// Ask for the records of plain endpoints too, as etcd's `--insecure-discovery`.
    public var insecureDiscovery = false
    /// The members' peer URLs are asked for the endpoints, as by etcd's v2 proxy.
    public internal(set) var peers: PeerEndpoints?
    public var refreshInterval = Duration.seconds(30)
    /// False if the operator has set `refreshInterval`.
    public internal(set) var slowsRefreshWhenIdle = true
    /// In hexadecimal as etcd's tools print it with `-w table --hex`, or empty for the cluster found first; see ``clusterID``.
    public var clusterIDText = ""

    // MARK: Health

    public var probe = ProbeKind.automatic
    /// Plain HTTP port of the members' health pages (`--listen-metrics-urls` of etcd), or 0 for the client port.
    public var probePort: UInt64 = 0
    public var probeInterval = Duration.seconds(1)
    /// Without effect unless it is longer than `probeInterval`.
    public var idleProbeInterval = Duration.seconds(30)
    public var probeTimeout = Duration.seconds(1)
    public internal(set) var isProbeTimeoutGiven: Bool = false
    /// False if the operator has chosen the kind or the timing of probes.
    public internal(set) var reliesOnHeartbeats: Bool = true
    public var probeRise: UInt64 = 2
    public var probeFall: UInt64 = 2
    public var ejectionFailures: UInt64 = 5
    public var ejectionTime = Duration.seconds(5)
    public var maximumEjectionTime = Duration.seconds(60)

    // MARK: Choice

    public var policy = BalancingSettings.Policy.leastLoaded
    public var prefersLeaderForWrites = false
    /// Hosts, suffixes of host names, or IPv4 networks.
    public var preferredEndpoints: [String] = []
    /// Empty for none.
    public var zone: String = ""
    public var rebalanceTime = Duration.seconds(180)
    /// Retries for a hundred requests.
    public var retryPercent: UInt64 = 20
    /// Retries a second besides.
    public var retriesPerSecond: UInt64 = 10

    // MARK: Limits

    /// Event loops that forward; 0 for one for every two cores, at most four.
    public var threads: UInt64 = 0
    public var connectTimeout = Duration.seconds(1)
    /// nil unless the operator has set ``connectTimeout``.
    public var givenConnectTimeout: Duration? { isConnectTimeoutGiven ? connectTimeout : nil }
    var isConnectTimeoutGiven: Bool = false
    public var headerTimeout = Duration.seconds(10)
    /// How long streams and connections may go on after SIGTERM.
    public var drainTimeout = Duration.seconds(10)
    /// Client connections at once; 0 for what the limit of open files allows.
    public var maximumConnections: UInt64 = 0
    public var maximumConcurrentStreams: UInt64 = 4_294_967_295
    /// Replies up to this size are held whole, so that reads can be sent to another endpoint.
    public var replayBufferBytes: UInt64 = 1 << 20
    /// The memory budget for all clients; 0 derives it from the memory of the cgroup or host.
    public var clientMemoryBytes: UInt64 = 0
    public var connectionMemoryBytes: UInt64 = 64 << 20
    public var upstreamConnections: UInt64 = 1

    // MARK: Security

    /// Of the listener.
    public var clientSecurity = TransportSecurity()
    public var selfSignedCertificateYears: UInt64 = 1
    public var cipherSuites: [String] = []
    public var minimumTLSVersion = "TLS1.2"
    public var maximumTLSVersion = ""
    /// Renews the certificate of ``memberSecurity`` at the members.
    public var renewsCertificate: Bool = false
    /// To the members.
    public var memberSecurity = MemberSecurity()

    public var logging = LoggingSettings()

    /// A setting of etcd's grpc-proxy that is refused.
    var unsupportedLeasing = ""

    public init() {}

    /// Times longer than a year are a year: nobody can tell the difference, and sums with them fit into a clock's 63 bits.
    mutating func limitTimes() {
        let times: [WritableKeyPath<ProxyConfiguration, Duration>] = [
            \.refreshInterval, \.probeInterval, \.probeTimeout, \.ejectionTime, \.maximumEjectionTime, \.connectTimeout,
            \.headerTimeout, \.drainTimeout, \.idleProbeInterval, \.rebalanceTime,
        ]
        for time in times { self[keyPath: time] = min(self[keyPath: time], .seconds(365 * 86_400)) }
    }

    /// The cluster the operator named.
    public var clusterID: UInt64? { UInt64(clusterIDText, radix: 16) }
}

extension ProxyConfiguration: ConfigurationRoot {
    public static var environmentPrefix: String { "QUORATE_PROXY_" }
}

extension MemberConfiguration: ConfigurationRoot {
    public static var environmentPrefix: String { "QUORATE_" }
}

/// How requests are forwarded.
public enum ForwardingMode: String, CaseIterable, Sendable {
    /// Request by request.
    case http
    /// Byte by byte; TLS passes through untouched.
    case tcp
}

/// What the proxy promises when it says that it is ready.
public enum ProxyReadyWhen: String, CaseIterable, Sendable {
    /// Like `endpoint`, but under Quorate's own unit a start ends after a while without one.
    case auto
    /// At least one endpoint is healthy.
    case endpoint
    /// Its listeners are open, whatever the endpoints do.
    case serving
}

/// What an active probe does.
public enum ProbeKind: String, CaseIterable, Sendable {
    /// The best of the others that the endpoint answers.
    case automatic = "auto"
    /// Asks the member for its status: leader, learner, alarms, cluster.
    case status
    /// Asks for the pages `/readyz` and `/health`.
    case http
    /// Opens a connection; a member that hangs is not noticed.
    case tcp
}

/// Where etcd's v2 proxy finds the endpoints.
public struct PeerEndpoints: Sendable, Equatable {
    /// Of the members named by `--initial-cluster`, in ascending order.
    public var urls: [String] = []
    /// Of the members' SRV records, or empty.
    public var domain = ""
    public var suffix = ""
    public var security = MemberSecurity()
}

/// How the proxy proves itself to members, and they to it.
public struct MemberSecurity: Sendable, Equatable {
    public var certificateFile = ""
    public var keyFile = ""
    public var trustedAuthorityFile = ""
    public var skipsVerification = false
    /// Expected in members' certificates in place of their host names.
    public var serverName = ""

    public init() {}

    /// Something was given: endpoints without a scheme are taken for `https`.
    public var isUsed: Bool { self != MemberSecurity() }
}

extension EndpointURL {
    public var isLoopback: Bool { EndpointAddress(scheme: .http, host: host, port: 0).isLoopback }
}

extension ProxyConfiguration {
    /// The listeners whose callers get the use of the proxy's certificate without presenting one of their own.
    public var lendingListeners: [EndpointURL] {
        guard checksCallers, mode == .http, !memberSecurity.certificateFile.isEmpty else { return [] }
        return listenClientURLs.filter { !($0.isSecure && verifiesClients) }
    }

    /// The listeners with TLS require a certificate.
    public var verifiesClients: Bool { clientSecurity.requiresClientCertificate || !clientSecurity.trustedAuthorityFile.isEmpty }

    /// Whether the word may stand in `allowed-users`.
    public static func isAccount(_ word: String) -> Bool {
        guard !word.utf8.allSatisfy({ "0123456789".utf8.contains($0) }) else { return UInt32(word) ?? .max != .max }
        return word == "*"
            || !word.hasPrefix("+") && !word.hasPrefix("-")
                && !word.contains { $0.isWhitespace || $0 < " " || ",:/*".contains($0) }
    }

    /// The socket on which the status commands reach a proxy.
    public static func statusSocket(in dataDirectory: String) -> String { dataDirectory + "/proxy.sock" }

    /// On that socket.
    public static let allowedUsersPath: String = "/proxy/allowed-users"
}
