import Addresses
import Bytes

/// Reads the proxy's configuration by the member's rules: a configuration file alone, else command line and environment
/// (`QUORATE_PROXY_A_B` for `--a-b`), which must not both set the same thing.
public func readProxyConfiguration(
    _ inputs: ConfigurationInputs, version: BuildVersion
) throws(ConfigurationError) -> ProxyRequest {
    let table = SettingsTableOf(ProxySettings.rows)
    var draft = ConfigurationDraftOf<ProxyConfiguration>()
    switch try readCommandLine(inputs.arguments, table, &draft) {
    case .help: return .print(proxyUsage + SettingsDocumentation.proxy.help)
    case .version: return .print(version.proxyText)
    case .run: break
    }
    let path =
        draft.configuration.configurationFile.isEmpty
        ? inputs.environment["QUORATE_PROXY_CONFIG_FILE"] ?? "" : draft.configuration.configurationFile
    if path.isEmpty {
        try readEnvironment(inputs.environment, table, &draft, prefixes: [ProxyConfiguration.environmentPrefix])
    } else {
        let ignored = draft.given.filter { $0 != "config-file" }
        draft = try readConfigurationFile(path, inputs, table)
        draft.notices.insert(loadedFileNotice(path, ignored), at: 0)
    }
    do throws(ConfigurationError) {
        try draft.configuration.registration.checkStrictly()
        try finishProxy(&draft, table)
    } catch { throw error.naming(draft.notices) }
    return .run(draft.configuration, notices: draft.notices)
}

extension ProxyConfiguration {
    /// The configuration of a proxy started with these flags and variables; nil if it would only print a text.
    public static func read(_ arguments: [String], environment: [String: String]) throws(ConfigurationError) -> Self? {
        var inputs = ConfigurationInputs.system(arguments: arguments)
        inputs.environment = environment
        return try read(inputs)
    }

    public static func read(_ inputs: ConfigurationInputs) throws(ConfigurationError) -> Self? {
        let request = try readProxyConfiguration(inputs, version: BuildVersion(version: "", revision: ""))
        return if case .run(let configuration, _) = request { configuration } else { nil }
    }
}

/// Validates, refuses what is not supported, and derives what follows.
func finishProxy(
    _ draft: inout ConfigurationDraftOf<ProxyConfiguration>, _ table: SettingsTableOf<ProxyConfiguration>
) throws(ConfigurationError) {
    draft.configuration.logging.level =
        draft.configuration.logging.level.isEmpty ? "info" : draft.configuration.logging.level.lowercased()
    if draft.configuration.logging.outputs.isEmpty { draft.configuration.logging.outputs = ["default"] }
    try validateLogging(draft.configuration.logging)
    draft.configuration.limitTimes()
    try readEndpoints(&draft, table)
    deriveServerName(&draft.configuration)
    try protectListeners(&draft)
    keepGivenIntervals(&draft)
    try finishRegistration(&draft)
    try validateProxy(draft.configuration)
    try draft.checkEffects(draft.changedSettings(table).map { ($0.effect, $0.displayName) })
}

/// An interval that the operator has set applies to an idle proxy too, and a timeout to a distant one.
private func keepGivenIntervals(_ draft: inout ConfigurationDraftOf<ProxyConfiguration>) {
    if draft.isGiven("probe-interval"), !draft.isGiven("idle-probe-interval") { draft.configuration.idleProbeInterval = .zero }
    draft.configuration.isProbeTimeoutGiven = draft.isGiven("probe-timeout")
    let probeFlags: [String] = ["probe", "probe-port", "probe-interval", "idle-probe-interval", "probe-timeout"]
    draft.configuration.reliesOnHeartbeats = !probeFlags.contains { draft.isGiven($0) }
    draft.configuration.isConnectTimeoutGiven = draft.isGiven("connect-timeout")
    draft.configuration.slowsRefreshWhenIdle =
        !draft.isGiven("refresh-interval") && !draft.isGiven("endpoints-auto-sync-interval")
}

/// A client that synced its endpoints with the members' addresses would leave its namespace.
private func finishRegistration(_ draft: inout ConfigurationDraftOf<ProxyConfiguration>) throws(ConfigurationError) {
    try draft.configuration.registration.check()
    guard !draft.configuration.namespace.isEmpty, !draft.isGiven("advertise-client-url") else { return }
    if draft.configuration.registration.advertisedURL.isEmpty, let url = draft.configuration.listenClientURLs.first {
        draft.configuration.registration.advertisedURL = url.description
    }
}

/// Whoever can forge records can name hosts of their own: endpoints found in DNS have to prove that they belong to the domain, as with
/// etcd's tools.
private func deriveServerName(_ configuration: inout ProxyConfiguration) {
    guard !configuration.discoveryDomain.isEmpty, !configuration.insecureDiscovery,
        configuration.memberSecurity.serverName.isEmpty
    else { return }
    configuration.memberSecurity.serverName = configuration.discoveryDomain
}

private func readEndpoints(
    _ draft: inout ConfigurationDraftOf<ProxyConfiguration>, _ table: SettingsTableOf<ProxyConfiguration>
) throws(ConfigurationError) {
    let sources = ["endpoints", "endpoints-file", "discovery-srv"].filter { draft.isGiven($0) }
    // Of etcd's own proxies records go before endpoints.
    if sources.count > 1, table.setting(named: "endpoints-file") != nil {
        throw ConfigurationError(
            "only one of --endpoints, --endpoints-file and --discovery-srv may be given; got "
                + sources.map { "--" + $0 }.joined(separator: " and "))
    }
    let scheme: EndpointAddress.Scheme = draft.configuration.memberSecurity.isUsed ? .https : .http
    var endpoints: [EndpointAddress] = []
    var known: Set<EndpointAddress> = []
    guard draft.configuration.endpointsFile.isEmpty, draft.configuration.discoveryDomain.isEmpty else { return }
    for text in draft.configuration.endpointTexts {
        do {
            let endpoint = try EndpointAddress(parsing: text, defaultScheme: scheme)
            if known.insert(endpoint).inserted { endpoints.append(endpoint) }
        } catch {
            throw ConfigurationError(
                "invalid value \(GoText.quoted(draft.configuration.endpointTexts.joined(separator: ","))) for --endpoints: \(error.reason) "
                    + "(allowed: HOST:PORT, http://HOST:PORT, https://HOST:PORT or unix://PATH, separated by commas)")
        }
    }
    guard !endpoints.isEmpty else { throw ConfigurationError("--endpoints must name at least one endpoint") }
    guard endpoints.count <= EndpointAddress.mostEndpoints else {
        throw ConfigurationError(
            "--endpoints names \(endpoints.count) endpoints (allowed: up to \(EndpointAddress.mostEndpoints))")
    }
    draft.configuration.endpoints = endpoints
}

private func validateProxy(_ configuration: ProxyConfiguration) throws(ConfigurationError) {
    func atLeast(_ flag: String, _ value: Duration, _ minimum: Duration) throws(ConfigurationError) {
        guard value < minimum else { return }
        throw ConfigurationError(
            "invalid value \(GoText.quoted(GoText.duration(value))) for --\(flag): too short (allowed: \(GoText.duration(minimum)) and "
                + "more)")
    }
    let files = configuration.memberSecurity
    if configuration.renewsCertificate, files.certificateFile.isEmpty || files.trustedAuthorityFile.isEmpty {
        throw ConfigurationError("--renew-cert requires --cert, --key and --cacert")
    }
    try atLeast("probe-interval", configuration.probeInterval, .milliseconds(10))
    try atLeast("probe-timeout", configuration.probeTimeout, .milliseconds(10))
    try atLeast("connect-timeout", configuration.connectTimeout, .milliseconds(10))
    try atLeast("header-timeout", configuration.headerTimeout, .milliseconds(100))
    try atLeast("drain-timeout", configuration.drainTimeout, .zero)
    try atLeast("idle-probe-interval", configuration.idleProbeInterval, .zero)
    if configuration.rebalanceTime != .zero { try atLeast("rebalance-time", configuration.rebalanceTime, .seconds(1)) }
    try atLeast("ejection-time", configuration.ejectionTime, .milliseconds(10))
    try atLeast("ejection-max-time", configuration.maximumEjectionTime, configuration.ejectionTime)
    if configuration.refreshInterval != .zero {
        try atLeast("refresh-interval", configuration.refreshInterval, .milliseconds(100))
    }
    let counts = [
        ("probe-rise", configuration.probeRise, 1_000), ("probe-fall", configuration.probeFall, 1_000),
        ("ejection-failures", configuration.ejectionFailures, 1_000_000),
        ("upstream-connections", configuration.upstreamConnections, 64),
    ]
    for (flag, value, most) in counts where value < 1 || value > UInt64(most) {
        throw ConfigurationError("invalid value \"\(value)\" for --\(flag) (allowed: a whole number from 1 to \(most))")
    }
    if configuration.threads > 64 {
        throw ConfigurationError(
            "invalid value \"\(configuration.threads)\" for --threads (allowed: a whole number from 0 to 64)")
    }
    if configuration.retryPercent > 1_000 {
        throw ConfigurationError(
            "invalid value \"\(configuration.retryPercent)\" for --retry-percent (allowed: a whole number from 0 to 1000)")
    }
    if configuration.replayBufferBytes > 1 << 30 {
        throw ConfigurationError(
            "invalid value \"\(configuration.replayBufferBytes)\" for --replay-buffer-bytes (allowed: up to \(1 << 30))")
    }
    if configuration.ownUser.isEmpty != configuration.passwordFile.isEmpty {
        throw ConfigurationError("--user and --password-file must be set together")
    }
    if configuration.connectionMemoryBytes < 1 << 20 {
        throw ConfigurationError(
            "invalid value \"\(configuration.connectionMemoryBytes)\" for --connection-memory-bytes (allowed: \(1 << 20) and more)"
        )
    }
    let inspecting = [
        ("readonly", configuration.isReadOnly), ("namespace", !configuration.namespace.isEmpty),
        ("advertise-client-url", !configuration.registration.advertisedURL.isEmpty),
        ("v2-prefix", !configuration.v2Prefix.isEmpty),
    ]
    if configuration.mode == .tcp, let (flag, _) = inspecting.first(where: \.1) {
        throw ConfigurationError("--\(flag) needs --mode http: with --mode tcp the proxy cannot inspect requests")
    }
}

private let proxyUsage = """
    Usage:

      quorate proxy [flags]      keep this host's clients connected to a cluster
      quorate proxy status       show the endpoints of a running proxy
      quorate proxy clients      list the clients of a running proxy
      quorate proxy allow NAME   let a local account use the proxy
      quorate proxy --help       print this help

      Flag syntax: -name value, --name value or --name=value. Each flag --a-b can be set by the environment variable
      QUORATE_PROXY_A_B instead, but not by both. --config-file overrides all flags and variables.

    Examples:
      # Forward 127.0.0.1:23790 to a cluster without TLS
      quorate proxy --endpoints http://10.0.8.1:2379,http://10.0.8.2:2379
      # Run a proxy with a configuration file, as the systemd unit does
      quorate proxy --config-file /etc/quorate/proxy.yaml

    """
