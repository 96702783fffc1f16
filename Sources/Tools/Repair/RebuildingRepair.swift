import Bytes
import ClusterAccess
import CommandLine
import Configuration
import DataFiles
import Host
import Lifecycle
import LinuxHost
import Member
import OfflineMember
import PageStore
import Records
import StoredCluster

/// Repairs a stopped member's page file without another member: from its WAL, and a backup or a snapshot if that is needed.
struct RebuildingRepair {
    private struct Plan {
        let database: ArrivedDatabase
        /// Completes "The page file is rebuilt".
        let method: String
        var caveat: String?
    }

    private let run: Invocation
    private let directory: DataDirectory
    private let held: DamagedDirectory
    private let rebuild: PageFileRebuild
    /// Why each way has failed.
    private var obstacles: [String] = []

    /// nil if a start would find no damage. Holds the file's lock.
    init?(_ run: Invocation, _ directory: DataDirectory) throws(CommandFailure) {
        let disk = LinuxDisk()
        guard try DirectoryCheck(directory, on: disk).advice != nil else { return nil }
        self.run = run
        self.directory = directory
        do {
            // A start creates the same.
            if try !disk.exists(directory.pageFilePath), try directory.hasLog(on: disk) {
                try disk.open(directory.pageFilePath, .createNew(permissions: 0o600)).close()
                try FileOwner.give(directory.pageFilePath, like: directory.snapshotPath, permissions: 0o600)
            }
            guard let found = try DamagedDirectory(disk, directory, options: PageFileOptions()) else {
                throw CommandFailure(
                    "\(directory.walPath) contains no WAL: check --wal-dir. If the WAL is lost, --member NAME replaces the member"
                )
            }
            held = found
        } catch { throw CommandFailure(reason: error) }
        var settings = MemberSettings(
            memberID: held.log.memberID, clusterID: held.log.clusterID, name: "", clientURLs: [], seed: 1)
        // It decides the shortest TTL of a lease.
        if let configured = MemberConfiguration.owning(dataDirectory: directory.path)?.electionMilliseconds {
            settings.electionTimeout = .milliseconds(Int64(configured))
        }
        rebuild = PageFileRebuild(held, settings)
    }

    mutating func carryOut() throws(CommandFailure) {
        defer { rebuild.discard() }
        let plan: Plan = if let lossless = withoutLoss() { lossless } else { try withoutDamagedRows() }
        if let caveat = plan.caveat { run.output.line(caveat) }
        let change: String = "\(directory.pageFilePath) will be rebuilt \(plan.method). The old file will be kept."
        guard !run.isOn("dry-run") else { return RepairCommand.showPlan(change, run) }
        try RepairCommand.confirm(change, run)
        try FileOwner.give(plan.database.path, like: directory.pageFilePath)
        if try LockWaiters.wait(for: directory.pageFilePath) {
            throw CommandFailure("another process is waiting to lock \(directory.pageFilePath): stop it first")
        }
        let kept: String?
        do { kept = try held.files.install(plan.database.path, keeping: .numbered) } catch { throw CommandFailure("\(error)") }
        CommandReport.markChanged()
        CommandReport.merge(.fields(["source": .string(plan.method), "kept": kept.map(JSON.string)]))
        run.output.line("\(directory.pageFilePath) has been rebuilt \(plan.method). Start the member, and check its disk.")
        if let kept { run.output.line("The old file is \(kept). When it is no longer needed: quorate repair --delete-old-data") }
    }

    private mutating func attempt<Value>(_ what: String, _ body: (RebuildingRepair) throws -> Value?) -> Value? {
        do { return try body(self) } catch {
            obstacles.append("\(what): \(error)")
            return nil
        }
    }

    private mutating func withoutLoss() -> Plan? {
        let unproven: String = "Too little of the page file is readable to compare the result with it."
        if let rebuilt = attempt("the WAL alone", { try $0.rebuild.fromOwnFiles() }) {
            let caveat: String = unproven + " Changes that were made to that file by hand are not in the WAL."
            return Plan(database: rebuilt.database, method: "from the WAL", caveat: rebuilt.isProven ? nil : caveat)
        }
        guard let source = attempt("a backup", { try RepairSource($0.run.words, $0.directory, cluster: $0.held.log.clusterID) })
        else { return nil }
        let combined: Plan? = attempt("\(source.name) and the WAL") { repair in
            let rebuilt: PageFileRebuild.Rebuilt = try repair.rebuild.from { try source.write(to: $0, withChanges: false) }
            guard rebuilt.isProven || repair.run.isOn("yes") else {
                throw CommandFailure(unproven + " If it was taken after the cluster's last restore, add --yes")
            }
            return Plan(database: rebuilt.database, method: "from \(source.name) and the WAL")
        }
        if let combined { return combined }
        return attempt("\(source.name) and the intact rows") { repair in
            try repair.completed(from: source).map { Plan(database: $0, method: "from its intact rows and \(source.name)") }
        }
    }

    private func completed(from source: RepairSource) throws -> ArrivedDatabase? {
        guard let state = rebuild.damaged.states.first else { return nil }
        let path: String = rebuild.path + "-source"
        try? LinuxDisk().remove(path)
        defer { try? LinuxDisk().remove(path) }
        try source.write(to: path, withChanges: true)
        let spare = SpareRows(
            try PageFile.openReadOnly(path, on: LinuxDisk()).beginRead(), compacted: try SmallBuckets.compactRevision(state.pages)
        )
        defer { withExtendedLifetime(spare) {} }
        return try rebuild.advance(through: max(state.index, held.log.snapshotIndex)) {
            try SalvagedCopy(pages: state.pages).write(to: $0, completedBy: spare)
        }
    }

    /// Throws the list of what is damaged, unless the operator has asked to go on without it.
    private func withoutDamagedRows() throws(CommandFailure) -> Plan {
        let pages: ReadTransaction? = rebuild.damaged.states.first?.pages
        let damage: PageDamage? = pages.map(PageDamage.init)
        let damaged: [String] = damage?.lines ?? ["the pages that lead to all data"]
        CommandReport.set("damaged", .array(damaged.map(JSON.string)))
        let findings: String = [
            ["Damaged in \(directory.pageFilePath):"] + damaged, ["The file cannot be rebuilt without a loss from"] + obstacles,
        ].map { $0.joined(separator: "\n  ") }.joined(separator: "\n")
        let canDrop: Bool = held.log.others.isEmpty && damage?.buckets.isEmpty == true
        guard canDrop, run.isOn("drop-damaged"), let pages, let damage else {
            throw CommandFailure(findings + "\n" + advice(canDrop: canDrop))
        }
        do {
            let database: ArrivedDatabase = try rebuild.advance(through: held.log.lastIndex) {
                try SalvagedCopy(pages: pages).write(to: $0, without: damage)
            }
            let file: PageFile = try PageFile.open(disk: LinuxDisk(), path: database.path)
            defer { file.close() }
            let transaction: WriteTransaction = try file.beginWrite()
            try transaction.raiseRevision(by: WriteTransaction.revisionsAfterLoss, from: SmallBuckets.compactRevision(pages))
            try transaction.commit()
            let effects: String =
                (damage.keys.isEmpty ? "" : "The keys that are named are deleted. ")
                + (damage.gaps.isEmpty ? "If the damage has changed a name, that key may" : "Keys that a lost write changed may")
                + " be missing, have an earlier value, or be back after a deletion. "
                + "The revision is raised and the history compacted, so that watchers list again."
            return Plan(database: database, method: "without its damaged rows", caveat: findings + "\n" + effects)
        } catch { throw CommandFailure(reason: error) }
    }

    private func advice(canDrop: Bool) -> String {
        var ways: [String] = []
        if !held.log.others.isEmpty { ways.append("copy a running member's data: --from MEMBER-URL") }
        ways.append("use another snapshot or other backups: --from FILE|DIRECTORY|s3://URL")
        ways.append("restore a backup, which loses all writes after it: see restore.md")
        if canDrop { ways.append("go on without what is damaged: --drop-damaged, without --from") }
        return (["Nothing was changed. You can"] + ways).joined(separator: "\n  ")
    }
}
