import Glibc
import Host
import LinuxHost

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
            throw .usage("one of --output, --data-dir and --into-cluster is wanted")
        }
        guard values["prefix"] == nil else { throw .usage("--prefix goes with --into-cluster only") }
        self.call = call
        target = targets[0]
        isSnapshot = values["output"] != nil
    }

    func go() throws(CommandFailure) {
        guard access(target, F_OK) != 0 else { throw CommandFailure("\(target) exists already") }
        let flags = try flagsOfDirectory()
        let collections = try call.collections()
        let point = try RestorationPoint.wanted(call.run, in: collections)
        let state = try point.text()
        guard !call.run.isOn("dry-run") else {
            return call.run.output.line("\(target) would hold \(state), from backup \(point.full.id)")
        }
        let parent = (target.hasPrefix("/") ? "/" : "./") + target.split(separator: "/").dropLast().joined(separator: "/")
        do throws(DiskError) { try disk.createDirectory(parent, permissions: 0o755) } catch {
            throw CommandFailure(storage: error)
        }
        let scratch = try ScratchDirectory(in: parent)
        defer { scratch.remove() }
        try BackupRestoration(point, on: disk).assemble(at: scratch.database, withDigest: true, keepsAlarms: isSnapshot)
        if isSnapshot {
            do throws(DiskError) {
                try disk.rename(scratch.database, to: target)
                try disk.syncDirectory(parent)
            } catch { throw CommandFailure(storage: error) }
            return call.run.output.line("\(target) holds \(state)")
        }
        let code = UtilityCommand.run(["snapshot", "restore", scratch.database] + flags, program: "quorate backup restore")
        guard code == 0 else { throw CommandFailure.alreadyTold(code) }
        // A cluster that was put back has had that revision more than once.
        let isPlain =
            (try? RestorationPoint.find(.revision(point.revision), from: nil, in: collections))?.timeline.id == point.timeline.id
        let words = (isPlain ? "" : "\(point.full.id) ") + "--revision \(point.revision)"
        call.run.output.line("\(target) holds \(state). The other members need \(words) too")
    }

    /// As `snapshot restore` takes them.
    private func flagsOfDirectory() throws(CommandFailure) -> [String] {
        let words = call.run.words
        let bump = words.values["bump-revision"] == nil ? Int64(BackupRestoration.bump) : try call.run.number("bump-revision")
        guard bump >= 0 else { throw .usage("--bump-revision \(bump): revisions only go up") }
        var flags = ["--data-dir", target, "--bump-revision", "\(bump)"]
        if words.truth("mark-compacted") ?? (bump > 0) { flags.append("--mark-compacted") }
        if let name = words.values["member-name"] { flags += ["--name", name] }
        for name in ["name", "wal-dir", "initial-cluster", "initial-cluster-token", "initial-advertise-peer-urls"] {
            if let value = words.values[name] { flags += ["--" + name, value] }
        }
        return flags
    }
}
