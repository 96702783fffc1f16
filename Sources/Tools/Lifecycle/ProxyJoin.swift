import Addresses
import CommandLine
import Configuration
import Daemon
import Enrolment
import LinuxHost
import LocalHost
import TLS

/// `quorate join` with a proxy token.
struct ProxyJoin {
    private static let port: UInt16 = 23790

    private let options: NodeOptions
    private let maySwitch: Bool
    private let accounts: Set<String>
    private let layout: HostLayout
    private let issued: ProxyCredentials
    private let file: GeneratedFile

    init(_ options: NodeOptions, _ words: CommandWords, _ layout: HostLayout) throws {
        self.options = options
        maySwitch = words.isOn("switch-cluster")
        accounts = try AllowedUsersFile.accounts(in: words.values["allow-user"].map { [$0] } ?? [])
        self.layout = layout
        let pki = layout.proxyPKI
        issued = ProxyCredentials(certificateFile: pki + "/cert.pem", keyFile: pki + "/key.pem", bundleFile: pki + "/ca.pem")
        file = GeneratedFile(layout.configurationFile(.proxy))
        if layout.usesUnits, listener != EndpointAddress(scheme: .http, host: "127.0.0.1", port: Self.port) {
            throw CommandFailure.usage(
                "the proxy's unit listens on 127.0.0.1:\(Self.port); --address and --client-port need --dir")
        }
    }

    /// The listener has no TLS, so it is never on an address that other hosts can reach.
    private var listener: EndpointAddress {
        let host = options.address.flatMap { IPAddressBytes($0) != nil && HostAddress.isLoopback($0) ? $0 : nil }
        return EndpointAddress(scheme: .http, host: host ?? "127.0.0.1", port: options.clientPort ?? Self.port)
    }

    /// Exists while the certificate may not fit the configuration or the running proxy.
    private var unfinishedMark: String { layout.proxyPKI + "/joining" }
    /// Until there is a certificate for it.
    private var newKeyFile: String { issued.keyFile + ".new" }

    /// False on the clone of a joined host, which must not share that host's key.
    private var hasOwnKey: Bool {
        guard let certificate = try? CertificateDetails(file: issued.certificateFile) else { return false }
        return certificate.unit == options.name
            && certificate.publicKeyHash == (try? KeyPair(file: issued.keyFile).publicKeyHash())
    }

    /// nil unless an earlier join with these options is complete.
    var completed: PresentProxy? {
        guard hasOwnKey, !PrivateFile.exists(unfinishedMark), let present = try? readConfiguration(), fits(present) else {
            return nil
        }
        return PresentProxy(present)
    }

    /// nil if the host has no proxy, or only the package's example, which is not in use.
    private var present: PresentProxy? {
        guard let configuration = try? readConfiguration(),
            (try? OwnSettings<ProxyConfiguration>(file.path))?.chosen.isEmpty != true
                || layout.usesUnits && HostUnits.isRunning(HostUnits.proxy[1])
        else { return nil }
        return PresentProxy(configuration)
    }

    /// - Parameter seeds: further endpoints, whose members may not have joined yet.
    func run(_ token: JoinToken, timeout: Int64, seeds: [EndpointAddress] = []) throws {
        try layout.prepare(for: .proxy)
        let hasJoined = PrivateFile.exists(issued.certificateFile) || file.isGenerated
        let wasDisabled = layout.usesUnits && HostUnits.isDisabled(HostUnits.proxy[1])
        let own: OwnSettings<ProxyConfiguration> = try OwnSettings(PrivateFile.exists(file.path) ? file.path : file.previousPath)
        var isWritten = false
        do {
            let known = (try? CertificateDetails.all(inFile: issued.bundleFile)) ?? []
            let before: PresentProxy? = completed
            try layout.createPrivateDirectory(layout.data(.proxy), for: .proxy)
            var keyFile: String = hasOwnKey ? issued.keyFile : newKeyFile
            var (grant, lineage): (ProxyGrant, [UInt64])
            do { (grant, lineage) = try enrol(token, keyFile: keyFile, timeout: timeout) } catch let error as EnrolmentError
                where error.isRevokedKey
            {
                keyFile = newKeyFile
                (grant, lineage) = try enrol(token, keyFile: keyFile, timeout: timeout)
            }
            grant.endpoints += seeds.map(\.description).filter { !grant.endpoints.contains($0) }
            // A join that only refreshes the certificate needs no restart.
            let isSameCluster = CertificateDetails.all(in: grant.authorities).map(\.publicKeyHash).contains(
                where: known.map(\.publicKeyHash).contains)
            let hasEndpoint: Bool =
                (try? readConfiguration())?.endpoints.contains { grant.endpoints.contains($0.description) } == true
            // Before the certificate is replaced, so that a conflict leaves a working proxy.
            let text: String? =
                isSameCluster && hasEndpoint && before?.mayFollow(lineage) == true ? nil : try configuration(grant, own)
            if options.credentials == nil { try asProxy { try install(grant, keyFile: keyFile, restarts: text != nil) } }
            if let text {
                if PrivateFile.exists(file.path) { try file.retire() }
                isWritten = true
                try file.write(text, for: layout.user(.proxy))
                try LinuxDisk().removeIfPresent(layout.data(.proxy) + "/members.json")
                try own.report(after: text, copy: file.previousPath)
                Progress.done("wrote \(file.path)")
            }
            try allowAccounts(reloads: !isWritten)
            try start(restarts: isWritten)
            if isWritten, hasJoined, !layout.usesUnits { Progress.note("If the proxy is running, restart it.") }
            try asProxy { try LinuxDisk().removeIfPresent(unfinishedMark) }
        } catch {
            if isWritten, wasDisabled { try HostUnits.disable(HostUnits.proxy) }
            if isWritten { try file.undo() }
            try hasJoined ? asProxy { try LinuxDisk().removeIfPresent(newKeyFile) } : LinuxDisk().removeIfPresent(layout.proxyPKI)
            throw error
        }
    }

    /// Those of `--allow-user` that the configuration does not list yet.
    var missingAccounts: Set<String> { accounts.subtracting((try? AllowedUsersFile(path: file.path).listed()) ?? []) }

    func allowAccounts(reloads: Bool) throws {
        guard !accounts.isEmpty else { return }
        try layout.lock()
        let list = AllowedUsersFile(path: file.path)
        if !missingAccounts.isEmpty { try list.add(accounts) }
        // An earlier run may have been interrupted after its edit.
        if reloads { try list.reloadProxy() }
    }

    /// Throws if the join would take the proxy's clients away from a cluster that still responds.
    func checkSwitch(for token: JoinToken, lineage: [UInt64]) throws {
        guard !maySwitch, let present else { return }
        if let endpoint = present.abandonedEndpoint(for: token, lineage: lineage) {
            throw CommandFailure(
                "this host's proxy uses another cluster, which still responds at \(endpoint.authority). "
                    + "To move the proxy's clients away from that cluster's data, pass --switch-cluster")
        }
        if !present.mayFollow(lineage) { Progress.warn("the proxy leaves another cluster, which does not respond") }
    }

    private func asProxy<Value>(_ body: () throws -> Value) rethrows -> Value {
        try HostLayout.asOwner(of: layout.data(.proxy), body)
    }

    private func enrol(_ token: JoinToken, keyFile: String, timeout: Int64) throws -> (ProxyGrant, lineage: [UInt64]) {
        let cluster: PinnedCluster = try asProxy {
            if options.credentials == nil, keyFile == newKeyFile { try PrivateFile.write(KeyPair().pem(), to: keyFile) }
            return try PinnedCluster(token, options, keyFile: keyFile, directory: layout.proxyPKI, timeout: timeout)
        }
        defer { try? asProxy(cluster.close) }
        try checkSwitch(for: token, lineage: cluster.lineage)
        let request = ProxyJoinRequest(token, name: options.name)
        return (ProxyGrant(try asProxy { try cluster.send(.proxy, request.json, seconds: timeout) }), cluster.lineage)
    }

    private func install(_ grant: ProxyGrant, keyFile: String, restarts: Bool) throws {
        if restarts { try PrivateFile.write("", to: unfinishedMark) }
        if keyFile == newKeyFile { try LinuxDisk().renameDurably(newKeyFile, to: issued.keyFile) }
        try issued.install(grant)
        Progress.done("received the certificate of \(options.name)")
    }

    private func fits(_ present: ProxyConfiguration) -> Bool {
        present.memberSecurity.certificateFile == issued.certificateFile && (options.zone.isEmpty || options.zone == present.zone)
            && (options.clientPort == nil || present.listenClientURLs.contains { $0.port == listener.port })
    }

    private func readConfiguration() throws -> ProxyConfiguration? {
        try .read(["--config-file", file.path], environment: [:])
    }

    private func configuration(_ grant: ProxyGrant, _ own: OwnSettings<ProxyConfiguration>) throws -> String {
        let files = options.credentials?.settings ?? issued.settings
        // A listener that was meant for a cluster without certificates would now lend this one to other hosts.
        let keepsListener: Bool =
            own.chosen["cert"] != nil && own.chosen["listen-client-urls"] != nil && options.clientPort == nil
            && options.address == nil
        if own.file.configuration.mode == .tcp {
            Progress.warn("with mode: tcp, the proxy's clients must use TLS, with certificates of their own")
        }
        try own.requireLocal(own.file.configuration.listenMetricsURLs, of: "listen-metrics-urls")
        let advertises: Bool = !keepsListener && own.file.configuration.mode != .tcp
        let logsToJournal: Bool = layout.usesUnits && own.chosen["log-outputs"] == nil
        let settings: SettingsFile<ProxyConfiguration>.Values = [
            ("zone", options.zone), ("listen-client-urls", keepsListener ? "" : listener.description),
            ("advertise-client-url", advertises ? listener.description : ""),
            ("endpoints", grant.endpoints.joined(separator: ",")),
            ("data-dir", layout.data(.proxy)), ("cacert", files.trustedAuthorityFile), ("cert", files.certificateFile),
            ("key", files.keyFile), ("renew-cert", options.credentials == nil ? "true" : ""),
            ("log-outputs", logsToJournal ? "systemd/journal" : ""),
        ]
        do {
            let editor: ConfigurationEditor = try own.file.edited(
                setting: settings.filter { !$0.value.isEmpty }, dropping: own.chosen["log-outputs"] == nil ? ["log-outputs"] : [])
            _ = try ProxyConfiguration.read(editor.inputs)
            return editor.text
        } catch { throw own.conflict(error.message) }
    }

    private func start(restarts: Bool) throws {
        if layout.usesUnits {
            try HostUnits.run(["--quiet", "enable"] + HostUnits.proxy)
            try HostUnits.start(HostUnits.proxy[1], verb: restarts ? "restart" : "start")
        } else {
            print("Start the proxy:\n  quorate proxy --config-file \(file.path.shellQuoted)")
        }
        guard let configuration = try readConfiguration() else { return }
        print("Clients on this host connect to \(configuration.listenClientURLs.map(\.description).joined(separator: " or ")).")
        configuration.lendingWarnings.forEach(Progress.warn)
        guard !configuration.lendingListeners.isEmpty, configuration.allowedUsers.isEmpty else { return }
        let flag: String = layout.directory.map { " --dir " + $0.shellQuoted } ?? ""
        Progress.note("Without authentication, an application's account needs permission: quorate proxy allow ACCOUNT\(flag)")
    }
}
