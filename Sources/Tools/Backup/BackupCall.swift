import ClusterAccess
import CommandLine
import Daemon
import DataFiles
import Glibc
import LinuxHost

/// The ways of one thread to the cluster and to its backups.
struct BackupCall {
    let settings: BackupSettings
    let run: Invocation
    let storage: any BackupStorage
    /// Hears what is worth to be known and ends nothing.
    let warn: @Sendable (String) -> Void

    init(_ settings: BackupSettings, warn: @escaping @Sendable (String) -> Void) throws(CommandFailure) {
        self.settings = settings
        self.warn = warn
        run = try Invocation(settings.words, context: settings.context)
        run.givesWay = true
        if let url = settings.bucket {
            let bucket = try BucketStorage(
                url, encryption: settings.serverSideEncryption, serviceCredentials: settings.serviceCredentials
            ) { warn("retrying: \($0)") }
            storage = SpooledStorage(bucket, spool: settings.spool, on: LinuxDisk(), keys: settings.keys)
        } else {
            storage = DirectoryStorage(settings.spool, on: LinuxDisk())
        }
    }

    /// On this host's disk for backups, or where there is none, among temporary files.
    func scratch(for point: RestorationPoint) throws(CommandFailure) -> ScratchDirectory {
        let spool = settings.spool
        let folder: String = access(spool, W_OK) == 0 ? spool : getenv("TMPDIR").map { String(cString: $0) } ?? "/var/tmp"
        if let obstacle = DiskReserve(settings.member).obstacle(at: folder, temporary: Int64(point.full.plainBytes)) {
            throw CommandFailure("\(folder): the backup cannot be unpacked: \(obstacle)", exitCode: 6)
        }
        return try ScratchDirectory(in: folder)
    }

    func collection(of cluster: String) -> BackupCollection { BackupCollection(cluster, in: storage, settings.keys) }

    /// Of all clusters, or of the one that `--cluster-id` names.
    func collections() throws(CommandFailure) -> [BackupCollection] {
        let named = run.options.text("cluster-id")
        let all: [String] = try storage.clusters()
        var clusters: [String] = all.filter { named.isEmpty || $0 == named }
        if clusters.isEmpty, let byName = try? BackupCatalog(all.map(collection)).only(named) {
            clusters = byName.entries.map(\.collection.cluster)
        }
        guard !clusters.isEmpty else { throw noBackups(of: named) }
        return clusters.map(collection)
    }

    func noBackups(of cluster: String = "") -> CommandFailure {
        CommandFailure(
            "there are no backups\(cluster.isEmpty ? "" : " of cluster \(cluster)") in \(storage.place), "
                + "whose files would be named CLUSTER-ID/full-*")
    }
}
