import Bytes
import CommandLine

/// The command lines of etcd's own proxies, which start the same mode of this one: `etcd gateway start` and `etcd grpc-proxy start`.
public enum EtcdProxyCommand: String, Sendable {
    /// Forwards bytes.
    case gateway
    /// Forwards requests.
    case grpcProxy = "grpc-proxy"
}

enum EtcdProxySettings {
    typealias Row = SettingOf<ProxyConfiguration>

    static func rows(_ command: EtcdProxyCommand) -> [Row] {
        switch command {
        case .gateway: common + gateway + shared
        case .grpcProxy: common + grpcProxy + grpcProxySecurity + shared
        }
    }

    private static func unused(_ name: String, _ target: SettingTargetOf<ProxyConfiguration>, _ reason: String) -> Row {
        Row(name, scope: .host, .deprecated, target, .none, .acceptedWithoutEffect(reason), "Accepted for etcd compatibility.")
    }

    private static func unused(_ name: String, _ syntax: SettingSyntax, _ value: String, _ reason: String) -> Row {
        unused(name, .discarded(syntax, default: value), reason)
    }

    private static var common: [Row] {
        [
            Row("listen-addr", .member, .listenAddress, .none, "HOST:PORT to listen on for clients."),
            Row("endpoints", .clustering, .list(\.endpointTexts), .none, "Initial endpoints, separated by commas."),
            Row(
                "discovery-srv", .clustering, .text(\.discoveryDomain), .none,
                "Discover endpoints from the DNS SRV records of this domain."),
        ]
    }

    private static var gateway: [Row] {
        [
            Row(
                "trusted-ca-file", .security, .text(\.memberSecurity.trustedAuthorityFile), .none,
                "CA file for verifying endpoints found through --discovery-srv."),
            unused("retry-delay", .duration, "1m0s", "every endpoint is probed once per second"),
        ]
    }

    private static var grpcProxy: [Row] {
        let keepAlive = "the proxy manages keepalives itself"
        return [
            Row(
                "metrics-addr", .monitoring, .urls(\.listenMetricsURLs), .none,
                "URL that serves the proxy's metrics, health and status."),
            Row(
                "endpoints-auto-sync-interval", scope: .host, .clustering, .duration(\.refreshInterval), .none, default: "30s",
                "Interval between member list refreshes."),
            Row("data-dir", .member, .text(\.dataDirectory), .none, "Directory for the last known good member list."),
            Row(
                "max-concurrent-streams", .member, .streams(\.maximumConcurrentStreams), .none,
                "Maximum concurrent streams per client connection."),
            Row(
                "experimental-leasing-prefix", scope: .host, .member, .text(\.unsupportedLeasing), .none,
                .notSupportedYet("leased reads are not supported: nothing is cached"), "Prefix for leased reads."),
            unused(
                "experimental-serializable-ordering", .truth, "false", "nothing is cached, so responses never go back in time"),
            unused("experimental-enable-grpc-logging", .truth, "false", "use --log-level=debug"),
            unused("dial-keepalive-time", .duration, "0s", keepAlive),
            unused("dial-keepalive-timeout", .duration, "20s", keepAlive),
            unused("permit-without-stream", .truth, "false", keepAlive),
            unused("grpc-keepalive-min-time", .duration, "5s", keepAlive),
            unused("grpc-keepalive-interval", .duration, "2h0m0s", keepAlive),
            unused("grpc-keepalive-timeout", .duration, "20s", keepAlive),
            unused("max-send-bytes", .number, "1572864", "the members' limits apply"),
            unused("max-recv-bytes", .number, "2147483647", "the members' limits apply"),
            unused("enable-pprof", .truth, "false", "Go profiling is not available"),
            Row("debug", .logging, .debugLevel, .none, "Log at debug level."),
        ]
            + ProxySettings.rows.filter {
                ["namespace", "advertise-client-url", "resolver-prefix", "resolver-ttl"].contains($0.name)
            }
    }

    /// The rows of the proxy's own settings that have the same names and meanings.
    private static var grpcProxySecurity: [Row] {
        let names = [
            "cert", "key", "cacert", "insecure-skip-tls-verify", "cert-file", "key-file", "trusted-ca-file", "auto-tls",
            "client-crl-file", "self-signed-cert-validity", "tls-min-version", "tls-max-version",
        ]
        return ProxySettings.rows.filter { names.contains($0.name) } + [
            Row("listen-cipher-suites", .security, .list(\.cipherSuites), .none, "Cipher suites in order of preference.")
        ]
    }

    /// The flags that are the same as those of `quorate proxy`.
    private static var shared: [Row] {
        let names = ["discovery-srv-name", "insecure-discovery", "log-level", "log-format", "log-outputs"]
        return ProxySettings.rows.filter { names.contains($0.name) }
    }
}

/// Reads the flags after `etcd gateway start` or `etcd grpc-proxy start`. As there, no environment variable counts.
public func readEtcdProxyCommand(
    _ command: EtcdProxyCommand, _ arguments: [String], version: BuildVersion
) throws(ConfigurationError) -> ProxyRequest {
    let table = SettingsTableOf(EtcdProxySettings.rows(command))
    var usage = "Usage:\n\n  etcd \(command.rawValue) start [flags]   as quorate proxy --mode \(command.mode.rawValue)\n\n"
    usage += SettingsDocumentation(command).flagList
    let place = firstWord(arguments) ?? arguments.count
    if arguments.isEmpty || arguments[..<place].contains(where: { $0 == "--help" || $0 == "-h" }) { return .print(usage) }
    guard place < arguments.count else {
        throw ConfigurationError("missing subcommand \"start\" (flags before it must be written --name=value)")
    }
    guard arguments[place] == "start" else {
        if arguments[place] == "help" { return .print(usage) }
        throw ConfigurationError(
            "unknown command \(GoText.quoted(arguments[place])) for \"etcd \(command.rawValue)\" (allowed: \"start\")")
    }
    let flags = Array(arguments[..<place] + arguments[(place + 1)...])
    var draft = ConfigurationDraftOf<ProxyConfiguration>()
    draft.configuration.mode = command.mode
    draft.configuration.checksCallers = false
    // A gateway keeps nothing on disk.
    if command == .gateway { draft.configuration.dataDirectory = "" }
    if case .help = try readCommandLine(flags, table, &draft, errors: .cobra) { return .print(usage) }
    if !draft.configuration.registration.prefix.isEmpty, !draft.isGiven("advertise-client-url") {
        draft.configuration.registration.advertisedURL = "127.0.0.1:23790"
    }
    draft.notices.append(
        .warning(
            "running as quorate proxy", ("mode", command.mode.rawValue), ("instead-of", "etcd " + command.rawValue)))
    draft.configuration.prefersGivenEndpoints =
        !draft.isGiven("endpoints-auto-sync-interval") || draft.configuration.refreshInterval == .zero
    let security: TransportSecurity = draft.configuration.clientSecurity
    if !security.revocationListFile.isEmpty, security.isEmpty, !security.isAutomatic {
        draft.configuration.clientSecurity.revocationListFile = ""
        draft.notices.append(
            .warning("setting has no effect", ("setting", "--client-crl-file"), ("reason", "the listener is plaintext")))
    }
    applyDiscoveryRules(command, &draft)
    try finishProxy(&draft, table)
    return .run(draft.configuration, notices: draft.notices)
}

/// Where the first word is that is neither a flag nor its value, or nil. etcd's parser looks for the subcommand before it knows its flags,
/// so whatever follows a flag without `=` is that flag's value.
private func firstWord(_ arguments: [String]) -> Int? {
    var isValue = false
    for (index, word) in arguments.enumerated() {
        if isValue {
            isValue = false
        } else if word == "--" {
            return nil
        } else if word.hasPrefix("-") {
            isValue = !word.contains("=") && word != "--help" && word != "-h"
        } else {
            return index
        }
    }
    return nil
}

/// What etcd's proxies make of flags that contradict each other, or matter with another one only.
private func applyDiscoveryRules(_ command: EtcdProxyCommand, _ draft: inout ConfigurationDraftOf<ProxyConfiguration>) {
    guard draft.configuration.discoveryDomain.isEmpty else {
        if draft.isGiven("endpoints") {
            draft.notices.append(
                .warning("setting has no effect", ("setting", "--endpoints"), ("reason", "--discovery-srv is given")))
        }
        // A gateway checks no certificates then: it would pass them on unseen.
        if command == .gateway, draft.configuration.insecureDiscovery {
            draft.configuration.memberSecurity.skipsVerification = true
        }
        return
    }
    guard command == .gateway, draft.isGiven("trusted-ca-file") else { return }
    draft.configuration.memberSecurity.trustedAuthorityFile = ""
    draft.notices.append(
        .warning("setting has no effect", ("setting", "--trusted-ca-file"), ("reason", "it applies only with --discovery-srv")))
}

extension EtcdProxyCommand {
    fileprivate var mode: ForwardingMode { self == .gateway ? .tcp : .http }
}

extension SettingTargetOf where Root == ProxyConfiguration {
    /// `HOST:PORT`, as etcd's proxies take it.
    fileprivate static var listenAddress: SettingTargetOf {
        SettingTargetOf(
            syntax: .text, allowed: "HOST:PORT", read: { $0.listenClientURLs.map(\.authority).joined(separator: ",") }
        ) { configuration, text throws(ValueProblem) in
            configuration.listenClientURLs = [try EndpointURL.parse("http://" + text)]
        }
    }
}

extension SettingTargetOf {
    /// Checks that a value is of this syntax, and keeps nothing: a command line that etcd refuses is refused here too.
    static func discarded(_ syntax: SettingSyntax, default value: String) -> SettingTargetOf {
        let allowed =
            switch syntax {
            case .truth: "true or false"
            case .number: "a whole number"
            case .duration: "a duration with a unit, such as 300ms, 5s or 1h30m"
            case .text, .list: "any text"
            }
        var target = SettingTargetOf(syntax: syntax, allowed: allowed, read: { _ in value }) { _, text throws(ValueProblem) in
            switch syntax {
            case .truth: _ = try NumberText.truth(text)
            case .number: _ = try NumberText.signed(text)
            case .duration: _ = try DurationText.nanoseconds(text)
            case .text, .list: break
            }
        }
        target.isSigned = true
        target.keepsNothing = true
        return target
    }
}
