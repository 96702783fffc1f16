import Backup
import Bytes
import ClusterIdentity
import CommandLine
import DataFiles
import Glibc
import LinuxHost
import MVCC
import PageStore
import Records

/// What `quorate restore` and `quorate init --from` make a cluster from.
enum RestoreSource {
    case backup(SelectedBackup)
    case snapshot(String)
    /// The data that an earlier restore or recovery has set aside.
    case oldData(DataDirectory)

    /// - Parameters:
    ///   - place: a URL, a directory or a snapshot file; nil for this host's backups.
    ///   - owner: see ``SelectedBackup``.
    ///   - isCertain: likewise.
    init(
        _ request: RestoreRequest, from place: String?, identity: String?, _ layout: HostLayout, owner: ClusterRecord?,
        isCertain: Bool
    ) throws {
        guard place != "" else { throw CommandFailure.usage("--from must not be empty") }
        var url: String? = place
        if let place, !place.contains("://") {
            var status: stat = stat()
            guard stat(place, &status) == 0 else { throw CommandFailure("\(place): \(String(cString: strerror(errno)))") }
            url = try HostLayout.absolute(place)
            if status.st_mode & S_IFMT != S_IFDIR {
                guard !place.hasSuffix(".db.zst"), !place.hasSuffix(".db.zst.age") else {
                    throw CommandFailure.usage(
                        "\(place) is one file of a backup: pass the directory above its cluster's directory")
                }
                try Self.requireLatest(request, place)
                self = .snapshot(place)
                return
            }
        }
        guard url != nil || layout.backups != nil else {
            throw CommandFailure("\(layout.backupConfiguration) does not exist: pass --from")
        }
        let location: BackupLocation = BackupLocation(url: url, identity: identity, configurationFile: layout.backupSettingsFile)
        self = .backup(try SelectedBackup(request, at: location, for: owner, isCertain: isCertain))
    }

    static func requireLatest(_ request: RestoreRequest, _ path: String) throws {
        guard request.isLatest else {
            throw CommandFailure.usage("\(path) holds one state: an ID, --at, --revision and --cluster-id need backups")
        }
    }

    var backup: SelectedBackup? { if case .backup(let backup) = self { backup } else { nil } }

    /// A snapshot file has no cluster ID, but has those of the members. Empty for a damaged file, which the restore reports.
    var snapshotMembers: Set<UInt64> {
        guard case .snapshot(let path) = self, let file = try? PageFile.openReadOnly(path, on: LinuxDisk()) else { return [] }
        defer { file.close() }
        var ids: Set<UInt64> = []
        try? withExtendedLifetime(file.beginRead()) { pages in
            try pages.bucket(BucketName.members.name)?.forEachEntry { key, _ in
                if let id = MemberIdentity.parse(String(decoding: key, as: UTF8.self)) { ids.insert(id) }
            }
        }
        return ids
    }

    var description: String {
        switch self {
        case .backup(let backup): backup.summary
        case .snapshot(let path): "the snapshot \(path)"
        case .oldData(let directory): "the data in \(directory.path)"
        }
    }

    /// Warns of the records that it cannot read.
    func recordedCluster() throws -> RecordedCluster? {
        let recorded: RecordedCluster? = try backup?.recordedCluster()
        for file in recorded?.unreadable ?? [] { Progress.warn("\(file); revoked names or a rotation of the CAs may be missing") }
        return recorded
    }

    /// For a plan.
    static func lines(revoking names: Set<String>) -> [String] {
        names.isEmpty ? [] : ["These names stay revoked: \(names.sorted().map { GoText.quoted($0) }.joined(separator: ", "))."]
    }
}
