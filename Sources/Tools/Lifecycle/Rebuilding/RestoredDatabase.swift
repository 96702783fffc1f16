import Backup
import CommandLine
import DataFiles
import LinuxHost
import MVCC
import Member
import OfflineMember
import PageStore
import Rebuild
import Records
import StateMachine
import StoredCluster

/// The verified database of a ``RestoreSource``. It is unpacked before the plan is shown, because only the database knows its users.
final class RestoredDatabase {
    private let scratch: ScratchDirectory
    private let path: String
    let access: AccessSummary
    private let keyCount: Int
    let size: Int64
    /// For the new cluster.
    let startingRevision: Int64

    /// - Parameters:
    ///   - folder: on the file system of the new data directory.
    ///   - seen: the highest revision that clients are known to have seen.
    init(_ source: RestoreSource, in folder: String, above seen: Int64) throws {
        let scratch: ScratchDirectory = try ScratchDirectory(in: folder)
        do {
            let path: String = try Self.unpack(source, in: scratch)
            let file: PageFile = try PageFile.openReadOnly(path, on: LinuxDisk())
            defer { file.close() }
            let pages: ReadTransaction = try file.beginRead()
            if let reason = try pages.refusalOfRelease("the backup") { throw CommandFailure(reason) }
            let store: Store = try Store.restore(from: pages) { _ in }.store
            (access, keyCount) = (AccessSummary(try AuthenticationTable(storedIn: pages)), store.publish().visibleKeyCount)
            startingRevision = SelectedBackup.startingRevision(
                from: source.backup?.revision ?? store.publish().currentRevision,
                above: max(seen, source.backup?.highestRevision ?? 0))
            size = Int64(try LinuxDisk().open(path, .readOnly).size())
            (self.scratch, self.path) = (scratch, path)
        } catch {
            scratch.remove()
            throw error
        }
    }

    var keys: String { keyCount == 1 ? "1 key" : "\(keyCount) keys" }

    deinit { scratch.remove() }

    private static func unpack(_ source: RestoreSource, in scratch: ScratchDirectory) throws -> String {
        let directory: DataDirectory = DataDirectory(scratch.path + "/data")
        // The real founder replaces it.
        let placeholder: MemberRecord = MemberRecord(id: 1, name: "restored", peerURLs: ["http://localhost:2380"])
        switch source {
        case .backup(let backup):
            try backup.assemble(at: scratch.database)
            return scratch.database
        case .snapshot(let file):
            try SnapshotRestoration(
                disk: LinuxDisk(), source: file, directory: directory, founders: [placeholder], name: placeholder.name
            ).run()
        case .oldData(let old): try RecoveredData.make(from: old, into: directory, as: placeholder, revisionBump: 0)
        }
        try LinuxDisk().removeTree(directory.walPath)
        return directory.pageFilePath
    }

    /// Moves it into a new data directory.
    func install(in directory: DataDirectory, as founder: MemberRecord) throws {
        try LinuxDisk().createDirectory(directory.snapshotPath, permissions: 0o700)
        try LinuxDisk().rename(path, to: directory.pageFilePath)
        try SnapshotRestoration.adopt(directory, on: LinuxDisk(), as: founder, revision: startingRevision)
    }
}
