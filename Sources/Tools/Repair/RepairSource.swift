import Backup
import Bytes
import ClusterAccess
import CommandLine
import DataFiles
import Glibc
import Lifecycle
import LinuxHost
import Records

/// An earlier state of a stopped member's own data.
enum RepairSource {
    case snapshot(String)
    case backup(NewestBackup)

    /// Whether a value of `--from` names files, and not a member.
    static func isNamed(by value: String) -> Bool {
        ["s3://", "file://"].contains(where: value.hasPrefix) || access(value, F_OK) == 0
            || !value.contains(":") && (value.contains("/") || value.hasSuffix(".db"))
    }

    /// nil if there is no `--from`, and the member has no backup settings.
    init?(_ words: CommandWords, _ directory: DataDirectory, cluster: UInt64) throws(CommandFailure) {
        var url: String? = words.values["from"]
        if let path = url, !path.contains("://") {
            guard (try? LinuxDisk().list(path)) != nil else {
                guard !path.hasSuffix(".db.zst"), !path.hasSuffix(".db.zst.age") else {
                    throw .usage("\(path) is one file of a backup: pass the directory above its cluster's directory")
                }
                self = .snapshot(path)
                return
            }
            url = try BackupLocation.resolve(path)
        }
        guard let location = BackupLocation.forMember(dataDirectory: directory.path, url: url, identity: words.values["identity"])
        else { return nil }
        self = .backup(try NewestBackup(of: hexadecimal(cluster), at: location))
    }

    var name: String {
        switch self {
        case .snapshot(let path): path
        case .backup(let backup): "backup \(backup.id)"
        }
    }

    /// Stores it as a page file.
    /// - Parameter withChanges: a backup gets its later changes, and so loses its position in the WAL.
    func write(to path: String, withChanges: Bool) throws {
        switch self {
        case .backup(let backup): try withChanges ? backup.assemble(at: path) : backup.unpack(to: path)
        case .snapshot(let file): try SnapshotRestoration.copyPages(of: file, to: path, on: LinuxDisk())
        }
    }
}
