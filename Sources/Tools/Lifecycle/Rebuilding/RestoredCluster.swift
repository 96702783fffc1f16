import Addresses
import Backup
import Bytes
import ClusterIdentity
import CommandLine
import Configuration
import DataFiles
import Enrolment
import LinuxHost
import LocalHost
import Member
import MemberAccess
import Rebuild
import Records
import TLS

/// The part of `quorate init --from` that differs from a plain `init`: the data, and what the cluster inherits.
struct RestoredCluster {
    static let flags: [Flag] = [
        Flag("at", "TIME", "With --from: restore to this time, as quorate backup restore does.").once,
        Flag("revision", "REVISION", "With --from: restore to this revision.").once,
        Flag("cluster-id", "ID", "With --from: ID or name of the cluster to restore, if there are backups of several.")
            .once,
        Flag("identity", "FILE", "With --from: the private keys that decrypt the backups.").once,
        Flag(
            "successor",
            "With --from: replace the old cluster, which must be off, and take over its CAs and backup destination."),
        Flag("copy", "With --from: make a separate cluster with new CAs, even on a former member's host."),
        Flag("dry-run", "With --from or --peers: show the plan, and change nothing."),
        Flag("yes", "With --successor: go on although a process responds at an old member's address."),
    ]

    private let source: RestoreSource
    private let database: RestoredDatabase
    private let succession: Succession
    private var former: FormerMember?
    private let recorded: RecordedCluster?
    private let founder: MemberRecord
    private(set) var record: ClusterRecord = ClusterRecord()
    /// The files of the CAs that are kept; empty for new ones.
    private(set) var authorityFiles: [String: String] = [:]
    /// Those of the former member, if a copy has replaced them since.
    let originalSettings: OriginalSettings?
    private var authorityPlace: String?

    init(from place: String, _ words: CommandWords, _ setup: MemberSetup, _ plan: MemberPlan) throws {
        guard !words.isOn("successor") || !words.isOn("copy") else {
            throw CommandFailure.usage("--successor and --copy are mutually exclusive")
        }
        let layout: HostLayout = setup.layout
        founder = MemberRecord(id: max(1, SystemRandom.number()), name: plan.options.name, peerURLs: [plan.peer.description])
        let newest: FormerMember? = FormerMember(setup.formerPKIs.last, isNewest: true, plan)
        let (arguments, now): (String, Int64) = (Self.arguments(words), SystemClock.wallSeconds())
        let pinned: RestoreRequest? = SmallFile.read(Self.intentFile(layout)).flatMap { try? RestoreIntent(JSON(parsing: $0)) }?
            .point(repeatedBy: arguments, at: now, isSuspended: false).flatMap(RestoreRequest.init(pin:))
        if pinned != nil { print("Keeping the recovery point of an interrupted run.") }
        // The operator may mean that copy or its original, and must name one if both have backups there.
        let isAfterCopy: Bool = words.isOn("successor") && OriginalSettings(keptIn: newest?.pki) != nil
        source = try RestoreSource(
            pinned ?? RestoreRequest(words), from: place, identity: words.values["identity"], layout,
            owner: isAfterCopy ? nil : newest?.record,
            isCertain: false)
        if let point = source.backup?.pin, !words.isOn("dry-run") {
            try PrivateFile.write(
                RestoreIntent(arguments: arguments, point: point, time: now).json.text(), to: Self.intentFile(layout))
        }
        recorded = try source.recordedCluster()
        // The host may have had a copy since it was a member of the backup's cluster.
        let older: [FormerMember?] =
            !words.isOn("successor") ? [] : setup.formerPKIs.dropLast().map { FormerMember($0, isNewest: false, plan) }
        let candidates: [FormerMember] = (older + [newest]).compactMap(\.self)
        let index: Int? = Succession.formerMember(
            among: candidates.map(\.record), source: recorded?.record, snapshotMembers: source.snapshotMembers,
            isAfterCopy: isAfterCopy, peerURL: plan.peer.description)
        former = index.map { candidates[$0] } ?? newest
        originalSettings = index.flatMap { OriginalSettings(keptIn: candidates.dropFirst($0 + 1).first?.pki) }
        let backups: BackupLocation? = originalSettings.map { BackupLocation(configurationFile: $0.backupFile) } ?? layout.backups
        if source.backup == nil { former?.catchUp(with: backups) }
        database = try RestoredDatabase(
            source, in: RestoreTarget(DataDirectory(plan.file.dataDirectory)).anchor, above: newest?.revision ?? 0)
        succession = Succession(
            words.isOn("successor") ? .successor : words.isOn("copy") ? .copy : .none, former: former?.record,
            source: recorded?.record,
            peerURL: plan.peer.description, probe: MemberClient().responding)
        record = succession.record(former: former?.record, source: recorded?.record, id: ClusterRebuild.newID())
        (record.cluster, record.member, record.members) = (MemberIdentity.clusterID(members: [founder.id]), founder.id, [founder])
        if record.settings.isEmpty, let file = originalSettings?.memberFile {
            record.settings = (try? MemberConfiguration.read(["--config-file", file], environment: [:]))?.clusterSettings ?? [:]
        }
        if plan.options.credentials == nil { try findAuthorities(isDeclared: words.isOn("successor")) }
    }

    /// Holds a ``RestoreIntent`` while the command runs, and after it was killed.
    static func intentFile(_ layout: HostLayout) -> String { layout.state + "/restore.json" }

    /// Those that decide what is restored, as text.
    static func arguments(_ words: CommandWords) -> String {
        let values: [String] = ["from-backup", "at", "revision", "cluster-id"].flatMap { name in
            words.values[name].map { ["--" + name, $0] } ?? []
        }
        return (words.others + values + ["successor", "copy"].filter(words.isOn).map { "--" + $0 }).map(\.shellQuoted).joined(
            separator: " ")
    }

    /// The directory whose other files, such as a CRL, are kept.
    var formerPKI: PKIDirectory? { former?.pki }
    /// The same if it is of the cluster that this one replaces, and has only a peer CA.
    var replacedPKI: PKIDirectory? { succession.replacesFormer && formerPKI?.issuesCertificates == false ? formerPKI : nil }
    /// This host's `backup.yaml` was written for a cluster that may still be using its destination.
    var dropsOwnDestination: Bool { succession.isFormerRelated && !succession.replacesFormer }

    private mutating func findAuthorities(isDeclared: Bool) throws {
        let retired: Set<String> = record.retiredAuthorities
        if succession.replacesFormer, let pki = formerPKI, pki.issuesCertificates,
            !retired.contains(former?.record.authority ?? "")
        {
            do {
                (authorityFiles, authorityPlace) = (try HostLayout.asOwner(of: pki.path, pki.authorityFiles), pki.path)
                return
            } catch {
                guard succession.replacesSource, recorded?.hasAuthorities(except: retired) == true else {
                    throw CommandFailure(
                        "the old CAs cannot be kept: \(error). Repair that file, or move \(pki.keyFile(.client)) away to create new CAs"
                    )
                }
            }
        }
        if isDeclared, let files = try recorded?.authorityFiles(except: retired) {
            (authorityFiles, authorityPlace) = (files.filter { PKIDirectory.sharedNames.contains($0.key) }, "the backups")
        } else if succession.replacesSource, recorded?.hasAuthorities(except: retired) == true {
            throw CommandFailure(
                "this host lacks the cluster's current CA keys, but the backups have them: pass --successor to use them, or --copy"
            )
        }
    }

    /// False after a dry run.
    /// - Parameter hasOwnAuthority: the operator supplies the client CA or the certificates.
    func confirm(_ words: CommandWords, hasOwnAuthority: Bool, backups: String) throws -> Bool {
        var lines: [String] = [
            "Restore \(source.description): \(database.keys), starting at revision \(database.startingRevision)."
        ]
        if succession.replacesFormer || succession.replacesSource {
            let old: String =
                succession.replacesSource ? "that cluster" : "this host's former cluster, with a copy of another's data"
            lines.append("Make a SUCCESSOR of \(old), because \(succession.reason).")
            lines.append(
                "Keep the old members off. If they cannot reach this cluster, or it has new CAs, they go on as a second cluster."
            )
        } else {
            lines.append(
                "Make a COPY, because \(succession.reason). The original's members, proxies and backups are not affected.")
            if !words.isOn("copy") {
                lines.append(
                    "To replace a lost cluster instead, pass --successor. If the copy exists by then, first run quorate leave --force."
                )
            }
        }
        if hasOwnAuthority {
            lines.append("Accept the certificates of the CA that you have given.")
            if recorded?.isStored != true, !succession.isFormerRelated {
                lines.append("WARNING: no cluster record was found. If quorate cert revoke had revoked names, revoke them again.")
            }
        } else {
            lines.append(
                authorityPlace.map {
                    "Keep the CAs in \($0): the clients and proxies of \(record.name.isEmpty ? "that cluster" : GoText.quoted(record.name)) keep their certificates."
                }
                    ?? "Create new CAs: clients need new certificates, and proxies must join again.")
        }
        lines += database.access.changes(from: nil) + RestoreSource.lines(revoking: record.revoked) + [backups]
        let taken: [String] = record.settings.keys.filter(CopiedSettings.isRestored).sorted()
        lines.append(
            record.settings.isEmpty
                ? "The source has no settings of the members: only those in this host's member.yaml are kept."
                : "Take the cluster's settings, unless member.yaml has them: \(taken.joined(separator: ", "))."
        )
        for (name, value) in record.settings.sorted(by: <) {
            lines += SettingFiles.paths(of: name, in: value).filter { !PrivateFile.exists($0) }.map {
                "WARNING: the cluster's \(name) needs \($0), which is neither in the backups nor on this host."
            }
        }
        lines += succession.responding.map {
            "WARNING: a process responds at \($0.peerURLs.joined(separator: ",")). If that is the old member \($0.label), "
                + "there will be two clusters: stop it, or run quorate restore there instead."
        }
        return try Confirmation(words).approves(lines, question: succession.responding.isEmpty ? nil : "Is the old cluster off?")
    }

    func warn(ofQuota quota: Int64?, in file: String) {
        guard let quota, database.size > quota else { return }
        Progress.warn(
            "the database has \(ByteSize.binary(database.size)), but the quota is \(ByteSize.binary(quota)), so writes may fail: "
                + "raise quota-backend-bytes in \(file), and restart the member")
    }

    func install(_ file: MemberFile) throws {
        // A WAL directory outside the data exists by now. It may be a mount point, so it is filled in place.
        let separate: String? = file.walDirectory.flatMap { $0.hasPrefix(file.dataDirectory + "/") ? nil : $0 }
        let target: DataDirectory = DataDirectory(file.dataDirectory, walPath: separate == nil ? file.walDirectory : nil)
        try RestoreTarget(target).create { (directory) throws(CommandFailure) in
            do {
                try database.install(in: DataDirectory(directory.path, walPath: separate ?? directory.walPath), as: founder)
                for path in file.walFiles { try file.layout.handOver(path, to: .member) }
                try RebuildFiles(LinuxDisk(), directory).merge(record.origin, in: record.cluster)
            } catch { throw CommandFailure(reason: error) }
        }
    }
}
