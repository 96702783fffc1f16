import Addresses
import Bytes
import CommandLine
import Configuration
import Discovery
import EtcdClient
import Glibc
import LinuxHost
import LocalHost
import TLS

/// The flags that all commands have, and where else their values may stand: `--command-timeout`, else `ETCDCTL_COMMAND_TIMEOUT`, else the
/// context in `ctl.yaml`.
public struct ControlOptions {
    /// Flags of every `quorate ctl` command, as etcdctl names them. Each has a variable too: `ETCDCTL_` and its name in capitals.
    public static let flags: [Flag] = [
        Flag(
            "endpoints", "URL,...",
            "Endpoints, tried in order until one responds. Default: this host's member, or else 127.0.0.1:2379."),
        Flag("context", "NAME", "Use the flags of this context in ~/.config/quorate/ctl.yaml."),
        Flag("write-out", letter: "w", "LAYOUT", "Output format: simple, fields, json, protobuf or table."),
        Flag("hex", "Print keys, values and IDs in hexadecimal."),
        Flag("user", "NAME[:PASSWORD]", "User to authenticate as."),
        Flag("password", scope: .host.secret, "PASSWORD", "Password, if not included in --user."),
        Flag("auth-jwt-token", scope: .host.secret, "TOKEN", "JWT to authenticate with."),
        .caFile, .certificate, .privateKey, .skipVerification,
        Flag("command-timeout", "DURATION", "Request timeout, including retries. Default: 5s."),
        Flag("dial-timeout", "DURATION", "Connection timeout, after which the next endpoint is tried. Default: 2s."),
        Flag("keepalive-time", "DURATION", "Idle time before a keepalive ping; at least 10s."),
        Flag("keepalive-timeout", "DURATION", "Close the connection if a ping gets no response within this time. Default: 6s."),
        Flag("discovery-srv", letter: "d", "DOMAIN", "Discover endpoints from the DNS SRV records of this domain."),
        Flag("discovery-srv-name", "NAME", "Suffix of the SRV service name."),
        Flag("insecure-discovery", "Accept SRV records of endpoints without TLS. Default: true."),
        Flag("insecure-transport", "Use plaintext for endpoints without a scheme; false selects TLS. Default: true."),
        Flag("max-request-bytes", "BYTES", "Maximum request size. Default: only the server's limit applies."),
        Flag("max-recv-bytes", "BYTES", "Maximum response size. Default: 2 GiB."),
        Flag("debug", "Accepted for etcdctl compatibility; it has no effect."),
    ].shared(
        in: FlagGroup(
            "Connection flags",
            "The global flags of etcdctl. Each also has an environment variable, such as ETCDCTL_COMMAND_TIMEOUT for --command-timeout.",
            describedBy: "quorate ctl options"))

    private let words: CommandWords
    private let context: [String: String]
    private let environment: (String) -> String?
    /// In front of the flags of another cluster: `dest-`.
    private let prefix: String

    public init(
        _ words: CommandWords, prefix: String = "", context: [String: String] = [:],
        environment: @escaping (String) -> String? = ArgumentBytes.variable
    ) {
        self.words = words
        self.prefix = prefix
        self.context = context
        self.environment = environment
    }

    public static func variable(_ flag: String) -> String { "ETCDCTL_" + flag.uppercased().replacing("-", with: "_") }

    public func text(_ name: String) -> String {
        if let given = words.values[prefix + name] { return given }
        return prefix.isEmpty ? environment(Self.variable(name)) ?? context[name] ?? "" : ""
    }

    /// - Parameter usually: what holds where nobody says anything.
    public func isOn(_ name: String, usually: Bool = false) throws(CommandFailure) -> Bool {
        if let given = words.truth(prefix + name) { return given }
        guard prefix.isEmpty, let text = environment(Self.variable(name)) ?? context[name], !text.isEmpty else { return usually }
        guard let truth = Bool(goText: text) else {
            throw CommandFailure("\(Self.variable(name)): \(GoText.quoted(text)) is neither true nor false")
        }
        return truth
    }

    public func duration(_ name: String) throws(CommandFailure) -> Duration? {
        let text = text(name)
        guard !text.isEmpty else { return nil }
        do throws(ValueProblem) { return try DurationText.parse(text) } catch {
            throw CommandFailure("invalid argument \(GoText.quoted(text)) for \"--\(name)\": expected a duration such as 5s")
        }
    }

    /// Variables that say something else than the context that was typed: one left in a shell sends a command to another cluster.
    var variablesOverContext: [String] {
        guard words.values["context"] != nil else { return [] }
        let overruled = context.filter { name, value in
            words.values[name] == nil && words.truth(name) == nil && text(name) != value
        }
        return overruled.keys.map(Self.variable).sorted()
    }

    /// The context that `--context` names, or the file itself.
    public static func context(_ words: CommandWords) throws(CommandFailure) -> [String: String] {
        let named = words.values["context"] ?? getenv("ETCDCTL_CONTEXT").map { String(cString: $0) }
        let home = getenv("HOME").map { String(cString: $0) } ?? ""
        let folder = getenv("XDG_CONFIG_HOME").map { String(cString: $0) } ?? home + "/.config"
        let path = folder + "/quorate/ctl.yaml"
        guard let file = SmallFile.read(path) else {
            guard let named else { return [:] }
            throw CommandFailure("--context \(named): cannot read \(path)")
        }
        return try ControlContexts.values(in: file, path: path, context: named)
    }

    public func size(_ name: String) throws(CommandFailure) -> Int? {
        let text = text(name)
        guard !text.isEmpty, text != "0" else { return nil }
        guard let size = Int(text), size > 0 else {
            throw CommandFailure("invalid argument \(GoText.quoted(text)) for \"--\(name)\": expected a number of bytes")
        }
        return size
    }

    // MARK: Whom to ask

    public func settings(endpoints names: String? = nil) throws(CommandFailure) -> ClientSettings {
        var security = TLSClientSettings()
        security.trustedAuthorityFile = text("cacert")
        security.certificateFile = text("cert")
        security.keyFile = text("key")
        security.skipsVerification = try isOn("insecure-skip-tls-verify")
        for name in ["cacert", "cert", "key"] where words.values[prefix + name] == "" {
            throw .usage("empty string is passed to --\(prefix + name) option")
        }
        let isPlain = try isOn("insecure-transport", usually: true)
        let isSecure = !security.trustedAuthorityFile.isEmpty || !security.certificateFile.isEmpty || !isPlain
        if names == nil, !isSecure, !security.skipsVerification, text("endpoints").isEmpty, text("discovery-srv").isEmpty,
            let host = HostMember.configuration(),
            let address = HostMember.clientAddress(host)
        {
            return try complete(ClientSettings(address), address.isSecure ? HostMember.security(host) : security)
        }
        let endpoints =
            if let names { try wholeList(names, isSecure: isSecure).endpoints.map(\.address) } else {
                try endpoints(isSecure: isSecure)
            }
        if prefix.isEmpty, endpoints.contains(where: \.isSecure), let host = HostMember.configuration() {
            security = HostMember.complete(security, for: endpoints, from: host)
        }
        return try complete(ClientSettings(endpoints[0], endpoints.dropFirst()), security)
    }

    private func complete(_ settings: ClientSettings, _ security: TLSClientSettings) throws(CommandFailure) -> ClientSettings {
        var settings = settings
        settings.security = security
        settings.token = text("auth-jwt-token")
        (settings.user, settings.password) = try login()
        if let limit = try duration("command-timeout") { settings.timeout = limit }
        // Zero means that connecting has no limit of its own.
        if let limit = try duration("dial-timeout") { settings.dialTimeout = limit > .zero ? limit : settings.timeout }
        if let limit = try duration("keepalive-time") { settings.pingAfterIdle = limit }
        if let limit = try duration("keepalive-timeout"), limit > .zero { settings.pingTimeout = limit }
        if let size = try size("max-request-bytes") { settings.longestRequest = size }
        if let size = try size("max-recv-bytes") { settings.longestAnswer = size }
        return settings
    }

    private func endpoints(isSecure: Bool) throws(CommandFailure) -> [EndpointAddress] {
        let domain = text("discovery-srv")
        if !domain.isEmpty {
            let discovery = EndpointDiscovery(
                domain: domain, suffix: text("discovery-srv-name"), allowsPlain: words.truth("insecure-discovery") ?? true)
            var random = SystemRandomNumberGenerator()
            do throws(LookupProblem) {
                let found = try discovery.find(in: SystemNameService(), using: &random).endpoints.map {
                    EndpointAddress(scheme: $0.isSecure ? .https : .http, host: $0.record.target, port: $0.record.port)
                }
                if !found.isEmpty { return found }
            } catch { throw CommandFailure("--discovery-srv: \(error)") }
        }
        let names = text("endpoints")
        let list = EndpointList(names.isEmpty ? "127.0.0.1:2379" : names, isSecure: isSecure)
        // One usable entry is enough, as for etcdctl.
        return (list.endpoints.isEmpty ? try wholeList(names, isSecure: isSecure) : list).endpoints.map(\.address)
    }

    /// A list with at least one entry, all of them usable.
    public func wholeList(_ names: String, isSecure: Bool) throws(CommandFailure) -> EndpointList {
        let list = EndpointList(names, isSecure: isSecure)
        if let problem = list.problems.first { throw .usage(problem) }
        guard !list.endpoints.isEmpty else { throw .usage("--endpoints: no endpoint in \(GoText.quoted(names))") }
        return list
    }

    public func addresses(_ names: String, isSecure: Bool) throws(CommandFailure) -> [EndpointAddress] {
        var endpoints: [EndpointAddress] = []
        for name in names.split(separator: ",") {
            do throws(AddressProblem) {
                endpoints.append(try EndpointAddress(parsing: String(name), defaultScheme: isSecure ? .https : .http))
            } catch {
                throw .usage("--endpoints: \(error.reason)")
            }
        }
        guard !endpoints.isEmpty else { throw .usage("--endpoints: no endpoint in \(GoText.quoted(names))") }
        return endpoints
    }

    private func login() throws(CommandFailure) -> (user: ByteText, password: ByteText) {
        let (user, password) = (text("user"), text("password"))
        guard !user.isEmpty, password.isEmpty else { return (ByteText(argument: user), ByteText(argument: password)) }
        let (name, attached) = user.cut(at: ":")
        let secret =
            if let attached { attached } else { try Password.ask(prefix.isEmpty ? "Password: " : "Destination Password: ") }
        return (ByteText(argument: name), ByteText(argument: secret))
    }
}
