import Bytes
import ClusterAccess
import CommandLine
import Configuration
import Glibc
import Host
import LinuxHost
import Member
import Rebuild
import Records

/// `quorate repair --delete-old-data`. The member may be running.
struct OldDataDeletion {
    let run: Invocation
    let directory: DataDirectory
    private let disk: LinuxDisk = LinuxDisk()

    func carryOut() throws(CommandFailure) {
        for path in [directory.path, directory.memberPath, directory.walPath]
        where access(path, R_OK | X_OK) != 0 && errno != ENOENT {
            throw CommandFailure("\(path): \(String(cString: strerror(errno)))")
        }
        let paths: [String] = OldData.paths(of: directory, on: disk)
        CommandReport.set("old_data", .array(paths.map(JSON.string)))
        guard !paths.isEmpty else {
            guard access(directory.snapshotPath, F_OK) == 0 else {
                throw CommandFailure("\(directory.path) is not a member's data directory: check --data-dir")
            }
            return run.output.line("\(directory.path) has no old data.")
        }
        for path in paths { run.output.line("\(path) (\(ByteSize.binary(disk.allocatedBytes(under: path))))") }
        try requireThatNothingNeedsIt()
        // Somebody may be running a member or a tool on a copy.
        for path in paths where (try? disk.list(path)) != nil { try StoppedRepair.lockPageFile(of: DataDirectory(path))?.close() }
        let change: String = "This old data will be deleted for good."
        guard !run.isOn("dry-run") else { return RepairCommand.showPlan(change, run) }
        try RepairCommand.confirm(change, run)
        do throws(DiskError) {
            for path in paths {
                CommandReport.markChanged()
                try disk.removeTree(path)
                try disk.syncDirectory(disk.parent(of: path))
            }
        } catch { throw CommandFailure("\(error)") }
        run.output.line("The old data was deleted.")
    }

    private func requireThatNothingNeedsIt() throws(CommandFailure) {
        let files: RebuildFiles = RebuildFiles(disk, directory)
        let isRebuilding: Bool
        do { isRebuilding = try files.suspension() != nil || files.record()?.pendingArguments != nil } catch {
            throw CommandFailure("\(error)")
        }
        guard !isRebuilding else {
            throw CommandFailure("a recovery or restore has not finished, and may need the old data. Nothing was changed")
        }
        // Until a successor has caught up, the cluster has one copy fewer.
        let isReplacing: Bool = try ReplacementFiles(directory: directory).record() != nil
        guard isReplacing || !hasUsableData, !run.isOn("yes") else { return }
        throw CommandFailure(
            "the member in \(directory.path) has no complete and intact data of its own, so the old data may be the only copy. "
                + "Nothing was changed. To delete it anyway, pass --yes")
    }

    /// A running member holds the lock. A stopped one has to pass a dry run of its start.
    private var hasUsableData: Bool {
        do { try StoppedRepair.lockPageFile(of: directory)?.close() } catch { return error.exitCode == CommandFailure.inUse }
        return (try? directory.hasLog(on: disk)) == true && LogDamage.canStart(directory)
    }
}
