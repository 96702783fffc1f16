import Backup
import ClusterIdentity
import Configuration
import Daemon
import Enrolment

/// The `backup.yaml` of a new member's host: the cluster's settings, unless the host has its own.
struct BackupSetup {
    private static let connectionNames: [String] = ["endpoints", "cacert", "cert", "key"]

    private let plan: MemberPlan
    private let cluster: BackupDefaults
    private let settings: [String: String]
    private let isInherited: Bool
    /// False if the host's file stays as it is.
    let writesFile: Bool

    /// `dropsOwnDestination` is for a copy of the cluster that this host belonged to, and `formerFile` for a successor after such a copy.
    init(
        _ setup: MemberSetup, _ plan: MemberPlan, cluster: BackupDefaults, formerFile: String? = nil,
        dropsOwnDestination: Bool = false
    ) throws {
        let (layout, file): (HostLayout, GeneratedFile) = (plan.layout, GeneratedFile(formerFile ?? setup.ownBackupConfiguration))
        var own: [String: String] = try BackupFile.flags(at: file.path)
        // With --dir, a generated file names the earlier member's address. It is written anew, with the same mode.
        let isRewritten: Bool = file.isGenerated && !layout.usesUnits
        if isRewritten {
            own = own.filter { !Self.connectionNames.contains($0) && $1 != "file://\(layout.state)/backup" }
        }
        // The new file is readable by all.
        if formerFile != nil {
            own = own.filter { !BackupQueries.isSecret($0, $1) }
        }
        if dropsOwnDestination { own = BackupDefaults.best(of: [BackupDefaults(own).withoutDestination, cluster]).values }
        // Such a file holds only what an earlier member of this host has inherited.
        if file.isGenerated, !dropsOwnDestination, own.allSatisfy({ cluster.values[$0] == $1 }) { own = [:] }
        (self.plan, self.cluster, isInherited) = (plan, cluster, own.isEmpty)
        settings = own.isEmpty ? cluster.values : own
        writesFile =
            isRewritten || dropsOwnDestination || formerFile != nil || !PrivateFile.exists(file.path)
            || own.isEmpty && !cluster.values.isEmpty
    }

    private var local: String { plan.layout.state + "/backup" }
    private var isBucket: Bool { settings["to"]?.hasPrefix("s3://") == true }

    /// The unit finds the member by itself, and has its own default location.
    var lines: [String] {
        var all: [String: String] = settings
        if !plan.layout.usesUnits {
            let (pki, given): (PKIDirectory, NodeOptions.Credentials?) = (plan.layout.pki, plan.options.credentials)
            let connection: [String] = [
                plan.client.description, given?.bundle ?? pki.bundleFile(.client),
                given?.certificate ?? pki.certificateFile(.admin), given?.key ?? pki.memberKeyFile,
            ]
            all.merge(zip(Self.connectionNames, connection)) { $1 }
            all.merge(isBucket ? ["spool-dir": local] : ["to": "file://" + local]) { own, _ in own }
        }
        guard !all.isEmpty else {
            return ["# The defaults store backups in /var/lib/quorate/backup. See quorate backup run --help."]
        }
        return all.sorted { $0.key < $1.key }.map { ConfigurationEditor.line($0, $1) }
    }

    var summary: String {
        "Backups go to \(settings["to"] ?? local + " on this host"), \(settings["encrypt-to"].map { "encrypted to " + $0 } ?? "in plain text")."
    }

    /// Reports what the operator has left to do.
    func warn() throws {
        let file: String = plan.layout.backupConfiguration
        let differing: [String] = cluster.values.filter { settings[$0] != $1 }.map { "\($0): \($1)" }.sorted()
        if !differing.isEmpty {
            Progress.warn(
                "\(file) is this host's own, and differs from the cluster's settings, which are \(differing.joined(separator: ", "))"
            )
        }
        // Only the unit finds the member by itself.
        if !plan.layout.usesUnits, !writesFile, settings["endpoints"] == nil, settings["discovery-srv"] == nil {
            Progress.warn("\(file) names no cluster: add endpoints, cacert, cert and key")
        }
        guard isInherited, let destination = cluster.destination else { return }
        guard isBucket else {
            return Progress.note(
                "Mount \(destination) on this host"
                    + (plan.layout.usesUnits ? ", and let the backup unit write there: see backup.md." : "."))
        }
        // Where the manual puts them.
        guard !PrivateFile.exists(BackupFile.sibling("aws-credentials", of: file)) else { return }
        let advice: String =
            "the credentials for \(destination) were not copied: give them to this host's backup service, and start it"
        Progress.warn(advice)
        try plan.layout.createPrivateDirectory(local, for: .member)
        HostLayout.asOwner(of: local) { ExitNote(in: local).store(advice) }
    }
}
