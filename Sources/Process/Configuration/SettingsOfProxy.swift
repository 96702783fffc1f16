import Addresses
import Bytes
import CommandLine

/// The settings of `quorate proxy`.
enum ProxySettings {
    typealias Row = SettingOf<ProxyConfiguration>

    static var rows: [Row] { forwarding + endpoints + health + choice + limits + security + memberSecurity + logging }

    private static var forwarding: [Row] {
        [
            Row(
                "listen-client-urls", scope: .host.preset, .member, .urls(\.listenClientURLs), .none,
                "URLs to listen on for clients: http://HOST:PORT, https://HOST:PORT, unix://PATH or unixs://PATH. With --mode tcp, "
                    + "bytes pass through unchanged regardless of the scheme."),
            Row(
                "mode", .member, .choice(\.mode), .none,
                "http forwards individual requests with transparent failover; tcp forwards bytes and passes TLS through, so that "
                    + "client certificates (mTLS) reach the members."),
            Row(
                "listen-metrics-urls", .monitoring, .urls(\.listenMetricsURLs), .none,
                "Additional URLs that serve the proxy's /health, /metrics and /proxy/endpoints."),
            Row(
                "data-dir", scope: .generated, .member, .text(\.dataDirectory), .none,
                "Directory for the last known good member list and the socket used by `quorate proxy status`."),
            Row(
                "config-file", .member, .text(\.configurationFile), .none, file: [],
                "Read the configuration from this YAML file; all other flags and environment variables are ignored."),
            Row("readonly", .member, .truth(\.isReadOnly), .none, "Reject write requests. Requires --mode http."),
            Row(
                "namespace", .member, .key(\.namespace), .none,
                "Prefix that is added to every key in a request and removed from every key in a response. Requires --mode http."),
            Row(
                "v2-prefix", .member, .key(\.v2Prefix), .none,
                "Serve etcd's v2 API from the v3 keys under this prefix. Requires --mode http."),
            Row(
                "coalesce-watches", .member, .truth(\.coalescesWatches), .none,
                "Serve equal watchers with equal credentials from one watch at a member."),
            Row(
                "advertise-client-url", scope: .host.preset, .member, .text(\.registration.advertisedURL), .none,
                "Answer MemberList with this address instead of the members'. With --namespace, the default is the first listen URL."
            ),
            Row(
                "resolver-prefix", .member, .key(\.registration.prefix), .none,
                "Register --advertise-client-url under this key prefix, and answer MemberList with all proxies registered there."),
            Row(
                "resolver-ttl", .member, .signed(\.registration.secondsToLive), .none,
                "TTL of the registration's lease, in seconds."),
            Row("access-log", .monitoring, .truth(\.accessLog), .none, "Log every request, or with --mode tcp every connection."),
            Row(
                "ready-when", .member, .choice(\.readyWhen), .none,
                "When to report readiness to systemd. endpoint: once one is healthy. serving: once the listeners are open. "
                    + "auto: like endpoint, but Quorate's own unit waits for 20 seconds at most."),
            Row(
                "version", .member, .request, .none, file: [], "Print the version and exit."),
        ]
    }

    private static var endpoints: [Row] {
        [
            Row(
                "endpoints", scope: .generated.reloadable, .clustering, .list(\.endpointTexts), .none,
                "Initial endpoints, as HOST:PORT or URLs, separated by commas. The default scheme is https if --cacert, --cert "
                    + "or --insecure-skip-tls-verify is set, and http otherwise."),
            Row(
                "endpoints-file", scope: .generated, .clustering, .text(\.endpointsFile), .none,
                "Read the endpoints from this file instead, one per line, and reload it when it changes."),
            Row(
                "discovery-srv", scope: .generated, .clustering, .text(\.discoveryDomain), .none,
                "Discover the endpoints from this domain's DNS SRV records instead (etcd-client and etcd-client-ssl), refreshed "
                    + "every --refresh-interval."),
            Row(
                "discovery-srv-name", scope: .generated, .clustering, .text(\.discoveryName), .none,
                "Suffix of the SRV service name."),
            Row(
                "insecure-discovery", .clustering, .truth(\.insecureDiscovery), .none,
                "Accept SRV records of endpoints without TLS."),
            Row(
                "refresh-interval", .clustering, .duration(\.refreshInterval), .none,
                "Interval between refreshes of the member list and DNS; 0 disables them. A failed or empty result leaves the "
                    + "endpoints unchanged. Unless it is set, the member list is read when heartbeats show a change, or else every 5 minutes while idle."
            ),
            Row(
                "cluster-id", scope: .generated, .clustering, .clusterID(\.clusterIDText), .none,
                "Forward only to the cluster with this hexadecimal ID; by default, the cluster of most initial endpoints."),
        ]
    }

    private static var health: [Row] {
        [
            Row(
                "probe", .maintenance, .choice(\.probe), .none,
                "Health probe type: status checks leader, learner, alarms and cluster ID; http requests /readyz or /health; tcp only "
                    + "connects; auto uses the best type that the endpoint supports."),
            Row(
                "probe-port", .maintenance, .unsigned(\.probePort, bits: 16), .none,
                "Probe /readyz and /health on this plain HTTP port of the members (etcd's --listen-metrics-urls); 0 for the "
                    + "client port."),
            Row(
                "probe-interval", .maintenance, .duration(\.probeInterval), .none,
                "Interval between probes of an endpoint. Unless the type, port or timing of probes is set, a Quorate member's heartbeats replace them."
            ),
            Row(
                "idle-probe-interval", .maintenance, .duration(\.idleProbeInterval), .none,
                "Interval between probes of an unused endpoint while no requests come; 0 for --probe-interval, which is also the default if that is set."
            ),
            Row(
                "probe-timeout", .maintenance, .duration(\.probeTimeout), .none,
                "Probe timeout, after which the endpoint is taken out of rotation. Unless set, it grows if all members are distant."
            ),
            Row(
                "probe-rise", .maintenance, .unsigned(\.probeRise), .none,
                "Consecutive successful probes before an endpoint returns to rotation."),
            Row(
                "probe-fall", .maintenance, .unsigned(\.probeFall), .none,
                "Consecutive failed probes before an endpoint is taken out of rotation; one refused or timed-out probe is enough."
            ),
            Row(
                "ejection-failures", .maintenance, .unsigned(\.ejectionFailures), .none,
                "Consecutive failed requests before an endpoint is temporarily ejected."),
            Row(
                "ejection-time", .maintenance, .duration(\.ejectionTime), .none,
                "Duration of the first ejection; it doubles with each further one. A slow or stalled member returns when its reads have been quick for as long."
            ),
            Row("ejection-max-time", .maintenance, .duration(\.maximumEjectionTime), .none, "Maximum duration of an ejection."),
        ]
    }

    private static var choice: [Row] {
        [
            Row(
                "policy", .quorate, .choice(\.policy), .none,
                "Load balancing among healthy endpoints: round-robin, the less loaded of two (by latency and requests in flight), or always the same one."
            ),
            Row(
                "prefer-leader-for-writes", .quorate, .truth(\.prefersLeaderForWrites), .none,
                "Send writes to the leader while it is healthy."),
            Row(
                "prefer-endpoints", .quorate, .patterns(\.preferredEndpoints), .none,
                "Endpoints to prefer while healthy: hosts, suffixes such as .zone-a.example, or networks such as 10.1.0.0/16."
            ),
            Row(
                "zone", scope: .host.preset, .quorate, .zoneName(\.zone), .none,
                "Zone of this host. Healthy members with the same --zone are preferred."),
            Row(
                "rebalance-time", .quorate, .duration(\.rebalanceTime), .none,
                "Time over which watch streams are spread over the members again after a member has returned; 0 disables that."),
            Row(
                "retry-percent", .quorate, .unsigned(\.retryPercent), .none, "Retry budget, as a percentage of requests."),
            Row(
                "retry-per-second", .quorate, .unsigned(\.retriesPerSecond), .none,
                "Retries allowed per second in addition to --retry-percent."),
        ]
    }

    private static var limits: [Row] {
        [
            Row(
                "threads", .quorate, .unsigned(\.threads), .none,
                "Number of forwarding threads; 0 for one per two cores, at most four. Fewer threads use less CPU for the same load."
            ),
            Row(
                "connect-timeout", .quorate, .duration(\.connectTimeout), .none,
                "Timeout for connecting to an endpoint. Unless set, calls then try another endpoint, and the handshake goes on for up to 20s."
            ),
            Row(
                "header-timeout", .quorate, .duration(\.headerTimeout), .none,
                "Time allowed for a client to send its request headers or first bytes."),
            Row(
                "drain-timeout", .quorate, .duration(\.drainTimeout), .none,
                "How long the proxy serves on after SIGTERM while open requests finish; with --mode tcp, open connections."),
            Row(
                "max-connections", .quorate, .unsigned(\.maximumConnections), .none,
                "Maximum concurrent client connections; 0 for as many as the open file limit allows."),
            Row(
                "max-concurrent-streams", .quorate, .streams(\.maximumConcurrentStreams), .none,
                "Maximum concurrent streams per client connection."),
            Row(
                "replay-buffer-bytes", .quorate, .unsigned(\.replayBufferBytes), .none,
                "Buffer responses up to this size, so that a read can be retried on another endpoint after a failure."),
            Row(
                "client-memory-bytes", .quorate, .unsigned(\.clientMemoryBytes), .none,
                "Memory limit for all clients combined, with --mode http; 0 for a quarter of the cgroup's or host's memory."
            ),
            Row(
                "connection-memory-bytes", .quorate, .unsigned(\.connectionMemoryBytes), .none,
                "Memory limit for one client connection, up to a quarter of --client-memory-bytes."),
            Row(
                "upstream-connections", .quorate, .unsigned(\.upstreamConnections), .none,
                "Connections per thread to each endpoint that calls of one kind are spread over; more are opened as needed."),
        ]
    }

    private static var security: [Row] {
        [
            Row(
                "cert-file", .security, .text(\.clientSecurity.certificateFile), .none,
                "TLS certificate presented to clients."),
            Row("key-file", .security, .text(\.clientSecurity.keyFile), .none, "Private key for --cert-file."),
            Row(
                "client-cert-auth", .security, .truth(\.clientSecurity.requiresClientCertificate), .none,
                "Require a certificate from every client (mTLS)."),
            Row(
                "trusted-ca-file", .security, .text(\.clientSecurity.trustedAuthorityFile), .none,
                "CA bundle for verifying client certificates."),
            Row(
                "client-crl-file", .security, .text(\.clientSecurity.revocationListFile), .none,
                "Revocation list (CRL) for client certificates."),
            Row(
                "auto-tls", .security, .truth(\.clientSecurity.isAutomatic), .none,
                "Serve clients with a self-signed certificate generated at startup."),
            Row(
                "self-signed-cert-validity", .security, .unsigned(\.selfSignedCertificateYears), .none,
                "Validity of the self-signed certificate, in years."),
            Row(
                "cipher-suites", .security, .list(\.cipherSuites), .none,
                "Cipher suites in order of preference."),
            Row(
                "tls-min-version", .security, .words(\.minimumTLSVersion, ["TLS1.2", "TLS1.3"]), .none,
                "Minimum TLS version."),
            Row(
                "tls-max-version", .security, .words(\.maximumTLSVersion, ["", "TLS1.2", "TLS1.3"]), .none,
                "Maximum TLS version."),
        ]
    }

    private static var memberSecurity: [Row] {
        [
            Row(
                "cert", scope: .generated, .security, .text(\.memberSecurity.certificateFile), .none,
                "TLS client certificate presented to members."),
            Row("key", scope: .generated, .security, .text(\.memberSecurity.keyFile), .none, "Private key for --cert."),
            Row(
                "cacert", scope: .generated, .security, .text(\.memberSecurity.trustedAuthorityFile), .none,
                "CA bundle for verifying member certificates; the system CAs by default."),
            Row(
                "renew-cert", scope: .generated, .security, .truth(\.renewsCertificate), .none,
                "Renew a --cert from quorate join after a third of its lifetime. Rewrites the files of --cert and --cacert."),
            Row(
                "insecure-skip-tls-verify", scope: .generated, .security, .truth(\.memberSecurity.skipsVerification), .none,
                "Do not verify member certificates."),
            Row(
                "server-name", scope: .generated, .security, .text(\.memberSecurity.serverName), .none,
                "Name to verify in member certificates instead of the endpoint's host."),
            Row(
                "user", .security, .text(\.ownUser), .none,
                "User for the proxy's own status and member list requests when authentication is enabled. "
                    + "Never used for client requests."),
            Row("password-file", .security, .text(\.passwordFile), .none, "File whose first line is the password of --user."),
            Row(
                "allowed-users", scope: .host.reloadable, .security, .accounts(\.allowedUsers), .none,
                "Local accounts that may use --cert through the proxy, besides root and the proxy's own: names or numeric IDs, "
                    + "or * for all. Others are served only while authentication is enabled."),
            Row(
                "allow-remote-clients", scope: .host.reloadable, .security, .truth(\.allowsRemoteClients), .none,
                "Let every other host and container that reaches a listener use --cert through the proxy, without a certificate of its own."
            ),
            Row(
                "cors", .security, .origins(\.corsOrigins), .none, "Origins whose web pages may make requests (CORS); * for all."),
            Row(
                "host-whitelist", .security, .set(\.hostWhitelist), .none,
                "Further host names under which browsers may reach a plaintext listener."),
            .closeUntrustedConnections,
            Row(
                "allow-shared-identity", .security, .truth(\.allowSharedIdentity), .none,
                "Allow a certificate with a common name, although the proxy's clients then act as that user. Plaintext "
                    + "listeners must then be loopback addresses or unix sockets."),
        ]
    }

    private static var logging: [Row] {
        [
            Row(
                "log-level", scope: .host.reloadable, .logging, .text(\.logging.level, allowed: LogLevelName.allowed), .none,
                "Minimum log level: debug, info, warn, error, panic or fatal."),
            Row(
                "log-format", .logging, .words(\.logging.format, ["json", "console"]), .none,
                "Log format: json or console."),
            Row(
                "log-outputs", scope: .host.preset, .logging, .set(\.logging.outputs), .none,
                "Log destinations, separated by commas: default (stderr), stderr, stdout, systemd/journal or file paths."),
        ]
    }
}

extension SettingOf where Root == ProxyConfiguration {
    /// Proxies share no settings, so the scope is the host unless a row says otherwise.
    init(
        _ name: String, _ group: SettingGroup, _ target: SettingTargetOf<Root>, _ releases: EtcdReleases, file: [String]? = nil,
        _ help: String
    ) {
        self.init(name, scope: .host, group, target, releases, file: file, help)
    }
}

extension SettingTargetOf where Root == ProxyConfiguration {
    static func clusterID(_ path: ConfigurationPath<String>) -> SettingTargetOf {
        value(path, .text, allowed: "up to 16 hexadecimal digits") { text throws(ValueProblem) in
            guard text.isEmpty || UInt64(text, radix: 16) != nil else { throw .syntax }
            return text
        }
    }

    static func accounts(_ path: ConfigurationPath<[String]>) -> SettingTargetOf {
        list(path, allowed: "names or numeric IDs of accounts, separated by commas, or *") { words throws(ValueProblem) in
            let accounts: [String] = words.flatMap { $0.split(whereSeparator: \.isWhitespace) }.map(String.init)
            guard let wrong = accounts.first(where: { !ProxyConfiguration.isAccount($0) }) else { return Set(accounts).sorted() }
            throw ValueProblem(reason: "\(GoText.quoted(wrong)) is not the name or ID of an account")
        }
    }

    static func patterns(_ path: ConfigurationPath<[String]>) -> SettingTargetOf {
        list(path, allowed: "hosts, suffixes such as .zone-a.example or networks such as 10.1.0.0/16, separated by commas") {
            words throws(ValueProblem) in
            guard let wrong = words.first(where: { AddressPattern($0) == nil }) else { return words }
            throw ValueProblem(reason: "\(GoText.quoted(wrong)) is not a host, suffix or network")
        }
    }
}
