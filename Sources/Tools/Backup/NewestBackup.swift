import CommandLine
import LinuxHost

/// The newest backup of one cluster, for the repair of a page file.
public struct NewestBackup {
    private let point: RestorationPoint

    /// - Parameter cluster: its ID, in hexadecimal. If it has no backups yet, those that it was restored from may have the same rows.
    public init(of cluster: String, at location: BackupLocation) throws(CommandFailure) {
        let call: BackupCall = try location.open(decrypts: true) { _ = fail($0 + "\n", 0) }
        let all: BackupCatalog = try BackupCatalog(call)
        point = try .newest(in: (try? all.only(cluster)) ?? all)
    }

    public var id: String { point.full.id }

    /// Writes the full backup, as the member sent it.
    public func unpack(to path: String) throws(CommandFailure) { try BackupRestoration(point, on: LinuxDisk()).unpack(to: path) }

    /// Writes it with all changes that were stored after it.
    public func assemble(at path: String) throws(CommandFailure) {
        try BackupRestoration(point, on: LinuxDisk()).assemble(at: path)
    }
}
