import Addresses
import Bytes
import ClusterIdentity
import CommandLine
import Configuration
import Enrolment
import Glibc
import LinuxHost
import LocalHost
import TLS

/// `quorate init`: the only command that creates a CA or a cluster.
struct InitCommand {
    static let command: Command = Command(
        "init [ID]", "Create a cluster on this host: CAs, certificates, configuration, units and backups.",
        [
            Flag(
                "cluster-name", "NAME",
                "Name of the cluster in lists and plans. Default: derived from --name, or from the backup."
            ).once,
            Flag("ca-cert", "FILE", "Issue client and server certificates from this intermediate CA."),
            Flag("ca-key", "FILE", "Private key for --ca-cert. It is copied to every member."),
            Flag("certificate-lifetime", "DURATION", "Validity of issued certificates, at least 10s. Default: 90d."),
            Flag("from-backup", "SOURCE", "Start from a backup: a directory, a file:// or s3:// URL, or a snapshot file.").once
                .renamed("from"),
            Flag("peers", "LIST", "The hosts of all members, as HOST or HOST:CLIENT-PORT, in the same order everywhere.").once,
            Flag("secret-file", "FILE", "With --peers: the members' secret, which is worth as much as the CA keys.").once,
            Flag("rejoin", "With --peers: add this host although it was removed from the cluster."), Progress.timeoutFlag,
        ] + RestoredCluster.flags + NodeOptions.flags,
        notes: """
            Add further hosts with quorate invite and quorate join. With --from, ID selects a backup by its ID or name. \
            With --peers, run the same command on all those hosts at once, and as often as you like: it bootstraps the cluster, \
            joins it, replaces this host's lost member, or changes nothing.
            """,
        examples: [
            "Create a new cluster, with this host as its first member": "",
            "On each of three hosts, from Ansible or cloud-init": "--peers 10.0.0.1,10.0.0.2,10.0.0.3 --secret-file secret",
            "After the loss of all hosts, replace the cluster from its bucket":
                "--from s3://BUCKET/PREFIX --identity backup.key --successor",
            "Make a separate copy from a snapshot, for a test": "--from etcd.db --copy",
        ],
        operands: 0...1
    ) { words, layout in
        guard try !words.usesPeers() else { return try RepeatableInit(words, layout).run() }
        try words.refuse("rejoin", "timeout", because: "requires --peers")
        try InitCommand(words, layout, NodeOptions(words)).run()
    }

    /// Completes the new cluster's record, given its CAs.
    typealias RecordEditor = (inout ClusterRecord, PKIDirectory) throws -> Void

    /// In `pki-dir`: what `--from` was asked for, so that a different request does not pass for a repetition.
    private static let argumentsName: String = "/restored-with"
    /// Where a new cluster differs from etcd's defaults.
    private static let presets: MemberFile.Values = [
        ("max-learners", "2"), ("nospace-auto-compact", "true"), ("auto-replace", "true"),
    ]

    private let words: CommandWords
    private let layout: HostLayout
    private let options: NodeOptions
    private let authorityFiles: [String]?
    private let lifetime: Int64
    private let source: String?

    init(_ words: CommandWords, _ layout: HostLayout, _ options: NodeOptions) throws {
        self.words = words
        self.layout = layout
        self.options = options
        authorityFiles = try words.files("ca-cert", "ca-key")
        let text = words.values["certificate-lifetime"] ?? MemberConfiguration().certificateLifetimeText
        lifetime = try CertificateLifetime.parse(text, name: "--certificate-lifetime")
        source = words.values["from-backup"]
        if authorityFiles != nil, options.credentials != nil {
            throw CommandFailure.usage("--ca-cert cannot be used with --cert")
        }
        guard words.values["cluster-name"].map(NodeName.isValid) != false else {
            throw CommandFailure.usage("--cluster-name: expected \(NodeName.rule)")
        }
        guard source != nil || words.others.isEmpty else { throw CommandFailure.usage("a backup's ID requires --from") }
        let restoreFlags: [Flag] = RestoredCluster.flags.filter { $0.name != "dry-run" || words.values["peers"] == nil }
        if source == nil, let flag = restoreFlags.first(where: { words.values[$0.name] != nil || words.isOn($0.name) }) {
            throw CommandFailure.usage("--\(flag.name) requires --from")
        }
    }

    func run(editing edit: RecordEditor? = nil) throws {
        let setup = try MemberSetup(layout, command: "init", origin: "init")
        let isUnfinished = setup.isUndoable
        // Only the start is left if an interrupted run has restored the backup, or its member is already starting.
        let isStarting = layout.usesUnits && HostUnits.isRunning(HostUnits.member)
        var plan: MemberPlan?
        defer { if !words.isOn("dry-run") { try? LinuxDisk().removeIfPresent(RestoredCluster.intentFile(layout)) } }
        if !isUnfinished || !isStarting && setup.existingData() == nil {
            try setup.requireNoData()
            guard isUnfinished || source != nil || !PrivateFile.exists(layout.pki.path) else {
                throw CommandFailure(
                    "\(layout.pki.path) belongs to a cluster that exists or existed: rejoin it with quorate join --replace, "
                        + "restore it with --from, or move its CA keys aside with quorate leave --force")
            }
            plan = try makePlan(setup)
        } else if source != nil {
            if let earlier = SmallFile.text(layout.pki.path + Self.argumentsName), earlier != RestoredCluster.arguments(words) {
                throw CommandFailure(
                    "quorate init \(earlier) has already restored data here. To discard it, run quorate leave --force")
            }
            print("An earlier run has already restored the data, which stays. To discard it, run quorate leave --force")
            if words.isOn("dry-run") { return }
        }
        let restored: RestoredCluster? = try plan.flatMap { plan in
            try source.map { try RestoredCluster(from: $0, words, setup, plan) }
        }
        let backups: BackupSetup? = try plan.map {
            try BackupSetup(
                setup, $0, cluster: restored?.record.backup ?? BackupDefaults([:]),
                formerFile: restored?.originalSettings?.backupFile,
                dropsOwnDestination: restored?.dropsOwnDestination == true)
        }
        if let restored, let backups {
            guard
                try restored.confirm(
                    words, hasOwnAuthority: authorityFiles != nil || options.credentials != nil, backups: backups.summary)
            else { return }
        }
        do {
            if let plan, let backups { try create(plan, setup, backups, restored, edit) }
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
        guard words.values["peers"] == nil else { return }
        print("The cluster is running. To add a host, run: quorate invite member, or quorate invite proxy")
    }

    private func makePlan(_ setup: MemberSetup) throws -> MemberPlan {
        let plan = try MemberPlan(setup.memberFile(), options, host: options.address ?? HostAddress.only())
        // Unlike a join, nothing tests this address. A container's may be translated.
        if layout.usesUnits, plan.listenHost != plan.host, IPAddressBytes(plan.host) != nil {
            throw CommandFailure("\(plan.host) is not an address of this host; behind NAT, pass a DNS name")
        }
        return plan
    }

    private func create(
        _ plan: MemberPlan, _ setup: MemberSetup, _ backups: BackupSetup, _ restored: RestoredCluster?, _ edit: RecordEditor?
    ) throws {
        try setup.emptyStaging()
        try setup.createStaging()
        if options.credentials == nil {
            try createAuthorities(in: setup.staging, restored)
        } else if options.peerCredentials == nil, !plan.limitsPeerNames(inherited: [:]) {
            try createPeerAuthority(in: setup.staging, restored)
        }
        if setup.staging.issuesPeerCertificates {
            try plan.issueCertificates(in: setup.staging, seconds: lifetime)
            Progress.done("issued the certificates of \(options.name) at \(plan.host)")
        }
        let members = "\(options.name)=\(plan.peer)"
        // Random, so that the cluster ID differs from that of an earlier cluster at this address.
        let token = SystemRandom.bytes(8).map(GoText.hexadecimal).joined()
        // As "existing", a member whose restore was interrupted cannot start empty.
        var generated: MemberFile.Values = [
            ("initial-cluster", members), ("initial-cluster-state", source == nil ? "new" : "existing"),
            ("initial-cluster-token", token),
        ]
        if let text = words.values["certificate-lifetime"] { generated.append(("certificate-lifetime", text)) }
        var record: ClusterRecord = restored?.record ?? ClusterRecord()
        record.name =
            words.values["cluster-name"]
            ?? (record.name.isEmpty ? ClusterRecord.defaultName(firstMember: options.name) : record.name)
        try edit?(&record, setup.staging)
        try setup.staging.store(record)
        if source != nil { try PrivateFile.write(RestoredCluster.arguments(words), to: setup.staging.path + Self.argumentsName) }
        if let old = restored?.formerPKI { try keepSettingFiles(of: old, in: setup.staging) }
        if restored?.dropsOwnDestination == true { try OriginalSettings.keep(in: setup) }
        let copied: CopiedSettings? =
            record.settings.isEmpty ? nil : try CopiedSettings(recorded: record.settings, plan.file, staging: setup.staging)
        copied?.warnings.forEach(Progress.warn)
        try setup.install(plan, backups, cluster: generated, inherited: copied?.values, presets: Self.presets)
        guard let restored else { return }
        try layout.createPrivateDirectory(plan.file.dataDirectory, for: .member)
        try restored.install(plan.file)
        Progress.done("restored the backup into \(plan.file.dataDirectory)")
        restored.warn(ofQuota: try layout.member()?.effectiveQuotaBytes, in: layout.configurationFile(.member))
    }

    /// The settings that are kept may name these files.
    private func keepSettingFiles(of old: PKIDirectory, in staging: PKIDirectory) throws {
        for name in SettingFiles.names where PrivateFile.exists(old.path + "/" + name) {
            let bytes: [UInt8] = try HostLayout.asOwner(of: old.path) {
                try SmallFile.contents(old.path + "/" + name, limit: 64 << 20)
            }
            try SmallFile.replace(staging.path + "/" + name, with: bytes, permissions: 0o600, ownedLikeDirectory: true)
        }
    }

    /// For a cluster whose client port has the operator's certificates. With the same CA, old members learn of their successor.
    private func createPeerAuthority(in staging: PKIDirectory, _ restored: RestoredCluster?) throws {
        let kept: [String: String] =
            try restored?.replacedPKI.map { try HostLayout.asOwner(of: $0.path, $0.peerAuthorityFiles) } ?? [:]
        for (name, text) in kept { try PrivateFile.write(text, to: staging.path + "/" + name) }
        try staging.createAuthority(.peer)
        Progress.done(kept.isEmpty ? "created the peer CA" : "kept the peer CA")
    }

    /// Existing CAs are kept, so that the certificates of clients and proxies stay valid after a restore.
    private func createAuthorities(in staging: PKIDirectory, _ restored: RestoredCluster?) throws {
        let kept: [String: String] =
            try restored?.authorityFiles ?? HostLayout.asOwner(of: layout.pki.path, layout.pki.sharedFiles)
        for (name, text) in kept { try PrivateFile.write(text, to: staging.path + "/" + name) }
        if let authorityFiles {
            let authority = try CertificateAuthority(bundleFile: authorityFiles[0], keyFile: authorityFiles[1])
            guard restored?.record.retiredAuthorities.contains(Rotation.fingerprint(authority.certificate.publicKeyHash)) != true
            else {
                throw CommandFailure(
                    "quorate cert rotate-ca has replaced \(authorityFiles[0]), whose certificates must stay out: omit --ca-cert and --ca-key"
                )
            }
            for file in [staging.chainFile, staging.rotationFile] { try LinuxDisk().removeIfPresent(file) }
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
        }
        if PrivateFile.exists(staging.keyFile(.peer)) {
            return Progress.done(authorityFiles == nil ? "kept the CAs" : "kept the peer CA")
        }
        for authority in PKIDirectory.Authority.allCases { try staging.createAuthority(authority) }
        Progress.done(authorityFiles == nil ? "created the client CA and the peer CA" : "created the peer CA")
    }
}
