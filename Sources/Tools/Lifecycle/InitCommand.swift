import Addresses
import Bytes
import CommandLine
import Configuration
import Enrolment
import Glibc
import LinuxHost
import LocalHost
import TLS

/// `quorate init`: the only command that creates a CA or a cluster.
struct InitCommand {
    private static let restoreFlags: [Flag] = [
        Flag("at", "TIME", "With --from-backup: restore to this time, as quorate backup restore does.").once,
        Flag("revision", "REVISION", "With --from-backup: restore to this revision.").once,
        Flag("cluster-id", "ID", "With --from-backup: the cluster to restore, if there are backups of several.").once,
        Flag("identity", "FILE", "With --from-backup: the private keys that decrypt the backups.").once,
    ]

    static let command: Command = Command(
        "init", "Create a cluster on this host: CAs, certificates, configuration, units and backups.",
        NodeOptions.flags + [
            Flag("ca-cert", "FILE", "Issue client and server certificates from this intermediate CA."),
            Flag("ca-key", "FILE", "Private key for --ca-cert. It is copied to every member."),
            Flag("certificate-lifetime", "DURATION", "Validity of issued certificates, at least 10s. Default: 90d."),
            Flag("from-backup", "SOURCE", "Start from a backup: a directory, a file:// or s3:// URL, or a snapshot file.").once,
        ] + restoreFlags,
        notes: "Add further hosts with quorate invite and quorate join."
    ) { words, layout in try InitCommand(words, layout).run() }

    private let words: CommandWords
    private let layout: HostLayout
    private let options: NodeOptions
    private let authorityFiles: [String]?
    private let lifetime: Int64
    private let source: String?

    private init(_ words: CommandWords, _ layout: HostLayout) throws {
        self.words = words
        self.layout = layout
        options = try NodeOptions(words)
        authorityFiles = try words.files("ca-cert", "ca-key")
        let text = words.values["certificate-lifetime"] ?? MemberConfiguration().certificateLifetimeText
        lifetime = try CertificateLifetime.parse(text, name: "--certificate-lifetime")
        source = words.values["from-backup"]
        if authorityFiles != nil, options.credentials != nil {
            throw CommandFailure.usage("--ca-cert cannot be used with --cert")
        }
        if source == nil, let flag = Self.restoreFlags.first(where: { words.values[$0.name] != nil }) {
            throw CommandFailure.usage("--\(flag.name) requires --from-backup")
        }
    }

    private func run() throws {
        let setup = try MemberSetup(layout, command: "init", origin: "init")
        let isUnfinished = setup.isUndoable
        // Only the start is left if an interrupted run has restored the backup, or its member is already starting.
        let isStarting = layout.usesUnits && HostUnits.isRunning(HostUnits.member)
        var plan: MemberPlan?
        if try !isUnfinished || !isStarting && setup.existingData() == nil {
            try setup.requireNoData()
            guard isUnfinished || source != nil || !PrivateFile.exists(layout.pki.path) else {
                throw CommandFailure(
                    "\(layout.pki.path) belongs to a cluster that exists or existed: rejoin it with quorate join --replace, "
                        + "restore it with --from-backup, or move its CA keys aside with quorate leave --force")
            }
            plan = try makePlan()
        }
        do {
            if let plan { try create(plan, setup) }
            try setup.start()
        } catch {
            // A mistake in a repeated command must not cost what the first one has created.
            guard !isUnfinished || layout.usesUnits else { throw error }
            try setup.stopUnstarted()
            try setup.undo()
            throw error
        }
        guard layout.usesUnits else { return }
        do throws(CommandFailure) {
            try HostUnits.start(HostUnits.backup)
            Progress.done("started \(HostUnits.backup)")
        } catch { Progress.warn(error.description) }
        print("The cluster is running. To add a host, run: quorate invite member, or quorate invite proxy")
    }

    private func makePlan() throws -> MemberPlan {
        let plan = try MemberPlan(layout, options, host: options.address ?? HostAddress.only())
        // Unlike a join, nothing tests this address. A container's may be translated.
        if layout.usesUnits, plan.listenHost != plan.host, IPAddressBytes(plan.host) != nil {
            throw CommandFailure("\(plan.host) is not an address of this host; behind NAT, pass a DNS name")
        }
        return plan
    }

    private func create(_ plan: MemberPlan, _ setup: MemberSetup) throws {
        let restoreCommand = try source.map(restoreCommand)
        try setup.emptyStaging()
        try setup.createStaging()
        if options.credentials == nil {
            try createAuthorities(in: setup.staging)
            try plan.issueCertificates(in: setup.staging, seconds: lifetime)
            Progress.done("issued the certificates of \(options.name) at \(plan.host)")
        }
        let members = "\(options.name)=\(plan.peer)"
        // Random, so that the cluster ID differs from that of an earlier cluster at this address.
        let token = SystemRandom.bytes(8).map(GoText.hexadecimal).joined()
        // As "existing", a member whose restore was interrupted cannot start empty.
        var lines = [
            GeneratedFile.line("initial-cluster", members), "initial-cluster-state: \(source == nil ? "new" : "existing")",
            GeneratedFile.line("initial-cluster-token", token), "max-learners: 2",
        ]
        if let text = words.values["certificate-lifetime"] { lines.append(GeneratedFile.line("certificate-lifetime", text)) }
        try keepSettingFiles(in: setup.staging)
        try setup.install(plan, cluster: lines)
        try warnOfDroppedSettings()
        guard let restoreCommand else { return }
        try layout.createPrivateDirectory(layout.data(.member), for: .member)
        try restore(
            restoreCommand,
            [
                "--data-dir", layout.data(.member), "--name", options.name, "--initial-cluster", members,
                "--initial-cluster-token", token, "--initial-advertise-peer-urls", plan.peer.description,
            ])
        Progress.done("restored the backup into \(layout.data(.member))")
    }

    /// The replaced `member.yaml` may name these files, and the operator copies its settings after a restore.
    private func keepSettingFiles(in staging: PKIDirectory) throws {
        guard source != nil, let old = PrivateFile.exists(layout.pki.path) ? layout.pki : KeptAuthorities(of: layout.pki).newest
        else { return }
        for name in SettingFiles.names where PrivateFile.exists(old.path + "/" + name) {
            let bytes: [UInt8] = try HostLayout.asOwner(of: old.path) {
                try SmallFile.contents(old.path + "/" + name, limit: 64 << 20)
            }
            try SmallFile.replace(staging.path + "/" + name, with: bytes, permissions: 0o600, ownedLikeDirectory: true)
        }
    }

    /// The kept CAs would admit revoked clients again without the old CRL, for example.
    private func warnOfDroppedSettings() throws {
        let file: String = GeneratedFile(layout.configurationFile(.member)).previousPath
        guard source != nil, let old = try? MemberConfiguration.read(["--config-file", file], environment: [:]) else { return }
        let kept: [String] = try layout.member()?.chosenSettings.map(\.name) ?? []
        let dropped: [String] = old.chosenSettings.map(\.name).filter { !kept.contains($0) }
        if !dropped.isEmpty { Progress.warn("these settings of \(file) were not copied: \(dropped.joined(separator: ", "))") }
        if dropped.contains("client-crl-file") {
            Progress.warn("revoked clients are accepted until you set client-crl-file again")
        }
    }

    /// Existing CAs are kept, so that the certificates of clients and proxies stay valid after a restore.
    private func createAuthorities(in staging: PKIDirectory) throws {
        if let authorityFiles {
            let authority = try CertificateAuthority(bundleFile: authorityFiles[0], keyFile: authorityFiles[1])
            try staging.install(authority, as: .client)
            let issuers = try CertificateDetails.all(inFile: authorityFiles[0]).filter { $0 != authority.certificate }
            let chain: [CertificateDetails] = authority.certificate.issuers(among: issuers)
            if let expired = chain.first(where: { $0.notAfter < SystemClock.wallSeconds() }) {
                let name: String = GoText.quoted(expired.identity.commonName)
                throw CommandFailure("\(authorityFiles[0]): the issuer \(name) has expired, unless this host's clock is ahead")
            }
            if !issuers.isEmpty, !authority.certificate.isSelfSigned, chain.isEmpty {
                Progress.warn("no certificate in \(authorityFiles[0]) has issued the intermediate; clients may need its issuer")
            }
            if !issuers.isEmpty { try PrivateFile.write(issuers.map(\.pem).joined(), to: staging.chainFile) }
        } else if let old = layout.pki.issuesCertificates
            ? layout.pki : source == nil ? nil : KeptAuthorities(of: layout.pki).newest
        {
            for name in PKIDirectory.sharedNames where PrivateFile.exists(old.path + "/" + name) {
                let text = try HostLayout.asOwner(of: old.path) { try PrivateFile.read(old.path + "/" + name) }
                try PrivateFile.write(text, to: staging.path + "/" + name)
            }
            return Progress.done("kept the CAs in \(old.path)")
        }
        for authority in PKIDirectory.Authority.allCases { try staging.createAuthority(authority) }
        Progress.done(authorityFiles == nil ? "created the client CA and the peer CA" : "created the peer CA")
    }

    private func restoreCommand(_ source: String) throws -> [String] {
        let isURL = source.hasPrefix("file://") || source.hasPrefix("s3://")
        var status = stat()
        guard isURL || stat(source, &status) == 0 else {
            throw CommandFailure("--from-backup \(source): \(String(cString: strerror(errno)))")
        }
        let command =
            isURL || status.st_mode & S_IFMT == S_IFDIR
            ? ["backup", "restore", "--to", isURL ? source : try "file://" + HostLayout.absolute(source)]
            // As for a backup, the higher revision makes clients that saw later ones list again.
            : ["snapshot", "restore", try HostLayout.absolute(source), "--bump-revision", "1000000000", "--mark-compacted"]
        let point = Self.restoreFlags.flatMap { flag in words.values[flag.name].map { ["--" + flag.name, $0] } ?? [] }
        return command + point
    }

    private func restore(_ command: [String], _ member: [String]) throws {
        guard try ChildProcess.run(["/proc/self/exe"] + command + member, environment: []) == 0 else {
            throw CommandFailure("the backup could not be restored")
        }
    }
}
