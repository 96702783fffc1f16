import Bytes
import CommandLine
import DataFiles
import Glibc
import Host
import LinuxHost
import MVCC
import PageStore

/// `quorate backup restore` into a snapshot, or into the directory of a member of a new cluster.
struct FileRestoration {
    private let call: BackupCall
    private let target: String
    private let isSnapshot: Bool
    private let disk = LinuxDisk()

    init(_ call: BackupCall) throws(CommandFailure) {
        let values = call.run.words.values
        let targets = [values["output"], values["data-dir"]].compactMap { $0 }
        guard targets.count == 1, !targets[0].isEmpty else {
            throw .usage("expected one of --output, --data-dir or --into-cluster")
        }
        if let flag = ClusterRestoration.ownFlags.first(where: { values[$0] != nil || call.run.isOn($0) }) {
            throw .usage("--\(flag) requires --into-cluster")
        }
        self.call = call
        target = targets[0]
        isSnapshot = values["output"] != nil
    }

    /// Only the flag counts, because the backup pod sets the variable for every command.
    private var isForChart: Bool { call.run.words.values["bootstrap-request"] != nil }

    func go() throws(CommandFailure) {
        if isSnapshot { try restoreSnapshot() } else { try restoreDirectory() }
        CommandReport.markChanged()
        CommandReport.set("path", .string(target))
    }

    /// The smallest multiple of the usual bump that puts `revision` well above `highest`: clients may have seen revisions that were never
    /// backed up. Rounding gives the same result on hosts whose backups end a little apart.
    static func defaultBump(from revision: Int64, above highest: Int64) -> Int64 {
        let step = Int64(BackupRestoration.bump)
        let distance = min(max(highest, revision) - revision, .max - 2 * step)
        return ((distance + step / 2) / step + 1) * step
    }

    private func choose() throws(CommandFailure) -> (point: RestorationPoint, state: String, highest: Int64) {
        let selected: SelectedBackup = try SelectedBackup(call)
        if isForChart { try selected.refuseIfSuperseded() }
        return (selected.point, selected.state, selected.highestRevision)
    }

    private func restoreSnapshot() throws(CommandFailure) {
        guard access(target, F_OK) != 0 else { throw CommandFailure("\(target) already exists") }
        if call.run.words.values["bump-revision"] != nil {
            call.run.warn("--bump-revision has no effect with --output: pass it to quorate snapshot restore")
        }
        let (point, state, highest) = try choose()
        guard !call.run.isOn("dry-run") else {
            return call.run.output.line("\(target) would hold \(state), from backup \(point.full.id)")
        }
        let parent = RestoreTarget.parent(of: target)
        do throws(DiskError) { try disk.createDirectory(parent, permissions: 0o755) } catch {
            throw CommandFailure(storage: error)
        }
        let scratch = try ScratchDirectory(in: parent)
        defer { scratch.remove() }
        try BackupRestoration(point, on: disk).assemble(at: scratch.database, withDigest: true, keepsAlarms: true)
        let bump = Self.defaultBump(from: try newestRow(scratch.database), above: highest)
        do throws(DiskError) {
            try disk.rename(scratch.database, to: target)
            try disk.syncDirectory(parent)
        } catch { throw CommandFailure(storage: error) }
        call.run.output.line("\(target) holds \(state)")
        CommandReport.set("bump_revision", .count(bump))
        call.run.output.line("Restore all members from this one file, with --bump-revision \(bump) --mark-compacted")
    }

    private func restoreDirectory() throws(CommandFailure) {
        let member = try RestoredMember(try memberFlags())
        let directory = try RestoreTarget(member.directory)
        let givenBump = try givenBump()
        let (point, state, highest) = try choose()
        let bump = givenBump ?? Self.defaultBump(from: point.revision, above: highest)
        let (revision, overflows) = point.revision.addingReportingOverflow(bump)
        guard !overflows else { throw CommandFailure("--bump-revision \(bump) exceeds the maximum revision") }
        if revision < highest {
            call.run.warn("the backups reach revision \(highest): clients that saw more than \(revision) will miss changes")
        }
        CommandReport.merge(.fields(["start_revision": .count(revision), "bump_revision": .count(bump)]))
        let start = "at revision \(revision) (--bump-revision \(bump))"
        guard !call.run.isOn("dry-run") else {
            call.run.output.line("\(target) would hold \(state), from backup \(point.full.id)")
            return call.run.output.line("The cluster would start \(start)")
        }
        var cluster: UInt64 = 0
        try directory.create { (staged) throws(CommandFailure) in
            let scratch = try ScratchDirectory(in: directory.anchor)
            defer { scratch.remove() }
            try BackupRestoration(point, on: disk).assemble(at: scratch.database)
            cluster = try SnapshotRestoration(
                disk: disk, source: scratch.database, directory: staged, founders: member.founders, name: member.name,
                skipsHashCheck: true, revisionBump: bump == 0 ? 0 : revision - newestRow(scratch.database), derivesClusterID: true
            ).run()
        }
        call.run.output.line("\(target) holds \(state)")
        CommandReport.set("cluster_id", .string(hexadecimal(cluster)))
        call.run.output.line("Cluster \(hexadecimal(cluster)) starts \(start)")
        guard !isForChart else { return }
        call.run.output.line(
            "New members can be added as usual. To restore several hosts instead, restore all from one file: "
                + "--output FILE, then quorate snapshot restore FILE on each")
    }

    /// The revision that `snapshot restore` bumps. It is below the store's if the last changes were deletions and are compacted.
    private func newestRow(_ path: String) throws(CommandFailure) -> Int64 {
        let file = try StoppedFiles(disk: disk, patience: .seconds(0)).open(path)
        defer { file.close() }
        do {
            let pages = try file.beginRead()
            defer { withExtendedLifetime(pages) {} }
            guard var cursor = try pages.bucket(BucketName.key.name)?.cursor(), try cursor.last() else { return 0 }
            return max(0, RevisionKey.main(cursor.key) ?? 0)
        } catch { throw CommandFailure(reason: error) }
    }

    private func givenBump() throws(CommandFailure) -> Int64? {
        let bump = call.run.words.values["bump-revision"] == nil ? nil : try call.run.number("bump-revision")
        if let bump, bump < 0 { throw .usage("--bump-revision \(bump): must not be negative") }
        if let marks = call.run.words.truth("mark-compacted"), marks != (bump != 0) {
            throw .usage("--mark-compacted required if --revision-bump > 0")
        }
        return bump
    }

    private func memberFlags() throws(CommandFailure) -> [String: String] {
        var values = call.run.words.values
        guard let alias = values["member-name"] else { return values }
        if let name = values.updateValue(alias, forKey: "name"), name != alias {
            throw .usage("--name \(name) and --member-name \(alias) name different members")
        }
        return values
    }
}
