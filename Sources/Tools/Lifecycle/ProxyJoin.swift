import Addresses
import CommandLine
import Configuration
import Enrolment
import LinuxHost
import LocalHost
import TLS

/// `quorate join` with a proxy token.
struct ProxyJoin {
    private static let port: UInt16 = 23790

    private let token: JoinToken
    private let options: NodeOptions
    private let timeout: Int64
    private let layout: HostLayout
    private let issued: ProxyCredentials
    private let file: GeneratedFile

    init(_ token: JoinToken, _ options: NodeOptions, timeout: Int64, _ layout: HostLayout) throws {
        self.token = token
        self.options = options
        self.timeout = timeout
        self.layout = layout
        let pki = layout.proxyPKI
        issued = ProxyCredentials(certificateFile: pki + "/cert.pem", keyFile: pki + "/key.pem", bundleFile: pki + "/ca.pem")
        file = GeneratedFile(layout.configurationFile(.proxy))
        if layout.usesUnits, listener != EndpointAddress(scheme: .http, host: "127.0.0.1", port: Self.port) {
            throw CommandFailure.usage(
                "the proxy's unit listens on 127.0.0.1:\(Self.port); --address and --client-port need --dir")
        }
        try layout.prepare(for: .proxy)
    }

    /// The listener has no TLS, so it is never on an address that other hosts can reach.
    private var listener: EndpointAddress {
        let host = options.address.flatMap { IPAddressBytes($0) != nil && HostAddress.isLoopback($0) ? $0 : nil }
        return EndpointAddress(scheme: .http, host: host ?? "127.0.0.1", port: options.clientPort ?? Self.port)
    }

    func run() throws {
        let hasJoined = PrivateFile.exists(issued.certificateFile) || file.isGenerated
        let wasDisabled = layout.usesUnits && HostUnits.isDisabled(HostUnits.proxy[1])
        let own: OwnSettings<ProxyConfiguration> = try OwnSettings(PrivateFile.exists(file.path) ? file.path : file.previousPath)
        var isWritten = false
        do {
            let known = (try? CertificateDetails.all(inFile: issued.bundleFile)) ?? []
            try layout.createPrivateDirectory(layout.data(.proxy), for: .proxy)
            let grant = try HostLayout.asOwner(of: layout.data(.proxy), enrol)
            // A join that only refreshes the certificate needs no restart.
            let isSameCluster = CertificateDetails.all(in: grant.authorities).map(\.publicKeyHash).contains(
                where: known.map(\.publicKeyHash).contains)
            if !isSameCluster || (try? isOutdated(grant)) != false {
                let text: String = try configuration(grant, own)
                if PrivateFile.exists(file.path) { try file.retire() }
                isWritten = true
                try file.write(text, for: layout.user(.proxy))
                try LinuxDisk().removeIfPresent(layout.data(.proxy) + "/members.json")
                try own.report(after: text, copy: file.previousPath)
                Progress.done("wrote \(file.path)")
            }
            try start(restarts: isWritten)
        } catch {
            if isWritten, wasDisabled { try HostUnits.disable(HostUnits.proxy) }
            if isWritten { try file.undo() }
            if !hasJoined { try LinuxDisk().removeIfPresent(layout.proxyPKI) }
            throw error
        }
    }

    private func enrol() throws -> ProxyGrant {
        if options.credentials == nil, !PrivateFile.exists(issued.keyFile) {
            try PrivateFile.write(KeyPair().pem(), to: issued.keyFile)
        }
        let cluster = try PinnedCluster(token, options, keyFile: issued.keyFile, directory: layout.proxyPKI, timeout: timeout)
        let grant = ProxyGrant(try cluster.send(.proxy, ProxyJoinRequest(token, name: options.name).json, seconds: timeout))
        try cluster.close()
        if options.credentials == nil {
            try issued.install(grant)
            Progress.done("received the certificate of \(options.name)")
        }
        return grant
    }

    private func isOutdated(_ grant: ProxyGrant) throws -> Bool {
        guard let present = try readConfiguration() else { return true }
        return present.memberSecurity.certificateFile != issued.certificateFile
            || !present.endpoints.contains { grant.endpoints.contains($0.description) }
            || !options.zone.isEmpty && options.zone != present.zone
            || options.clientPort != nil && !present.listenClientURLs.contains { $0.port == listener.port }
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
        let urls = try readConfiguration()?.listenClientURLs.map(\.description) ?? []
        print("Clients on this host connect to \(urls.joined(separator: " or ")).")
        Progress.note("Unless authentication is enabled, every user of this host can read and write all keys through the proxy.")
    }
}
