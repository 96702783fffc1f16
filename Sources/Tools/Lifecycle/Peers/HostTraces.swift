import Backup
import Bytes
import ClusterIdentity
import Enrolment
import Glibc
import LinuxHost
import LocalHost

/// What shows, on a host without a member's data, that a cluster has existed. Each description names the remedy.
struct HostTraces {
    let setup: MemberSetup

    private var layout: HostLayout { setup.layout }

    func dataDirectories() throws -> [String] {
        let file: MemberFile = try setup.memberFile()
        return [layout.data(.member), file.dataDirectory, file.walDirectory, try? layout.member()?.dataDirectory].compactMap(
            \.self)
    }

    func inFiles() throws -> String? {
        let pki: PKIDirectory = layout.pki
        let keys: [String] = [pki.path, pki.path + ".old", pki.path + ".left"] + KeptAuthorities(of: pki).all.map(\.path)
        let staged: [String] = [PKIDirectory(pki.path + ".join")].filter(\.issuesCertificates).map(\.path)
        let proxy: [String] = PrivateFile.exists(layout.proxyPKI + "/cert.pem") ? [layout.proxyPKI] : []
        // It is often on another disk than the rest.
        let file: String = layout.configurationFile(.member)
        let generated: [String] = setup.ownMemberConfiguration == file && GeneratedFile(file).isGenerated ? [file] : []
        let found: Set<String> = Set(
            try keys.filter(PrivateFile.exists) + staged + proxy + generated + dataDirectories().flatMap(Self.setAside))
        guard !found.isEmpty else { return nil }
        return "it has \(found.sorted().joined(separator: ", ")). Restore the cluster with quorate init --from SOURCE, "
            + "without --peers, on one host; or move these away for an empty cluster"
    }

    /// Old data is next to the directory, or inside it if that is a mount point.
    private static func setAside(from directory: String) -> [String] {
        func entries(_ path: String) -> [String] { ((try? LinuxDisk().list(path)) ?? []).map { path + "/" + $0 } }
        let path: String = (try? HostLayout.absolute(directory)) ?? directory
        let beside: [String] = entries(LinuxDisk().parent(of: path)).filter {
            $0.hasPrefix(path + ".") || $0.hasPrefix(path) && HostLayout.hasData($0)
        }
        return (beside + entries(path)).filter { !$0.hasSuffix("/lost+found") && !entries($0).isEmpty }
    }

    /// The backup unit gets these credentials from systemd. To be called before any thread reads the environment.
    func offerBucketCredentials() {
        let file: String = BackupFile.sibling("aws-credentials", of: layout.backupConfiguration)
        if PrivateFile.exists(file) { setenv("AWS_SHARED_CREDENTIALS_FILE", file, 0) }
    }

    func inBackups(of identity: BackupQueries.Identity) -> String? {
        let file: String = setup.ownBackupConfiguration
        var place: String = file
        do {
            let flags: [String: String] = try BackupFile.flags(at: file)
            place = flags["to"] ?? layout.state + "/backup"
            if case let path = place.replacing("file://", with: ""), path.hasPrefix("/") {
                if let problem = ConfiguredMounts.problem(with: [path]) { throw EnrolmentError(problem) }
                // A host's own directory is created with its first backup.
                let needed: String = BackupDefaults(flags).destination == nil ? LinuxDisk().parent(of: path) : path
                guard flags["to"] == nil || PrivateFile.exists(needed) else { throw EnrolmentError("\(needed) does not exist") }
            }
            let location = BackupLocation(url: place, configurationFile: PrivateFile.exists(file) ? file : "/dev/null")
            return try Progress.briefly { try BackupQueries.cluster(matching: identity, at: location) }.map {
                "\(place) has backups of cluster \($0). To restore it, add --from \(place.shellQuoted) --successor on every host; "
                    + "for an empty cluster, use another backup destination"
            }
        } catch {
            return "the backups in \(place) may hold this cluster, but cannot be read: \(error). Fix that, or add --from SOURCE"
        }
    }
}
