import Bytes
import ClusterAccess
import CommandLine
import LinuxHost
import Telemetry

/// Which state to restore, for all commands that restore one.
public struct RestoreRequest: Sendable {
    /// A backup's ID or name; nil for any.
    private(set) var backup: String?
    private(set) var goal: RestorationPoint.Goal
    /// A cluster's ID or name; empty for the default.
    private(set) var cluster: String

    /// From the operand, `--at`, `--revision` and `--cluster-id`.
    public init(_ words: CommandWords) throws(CommandFailure) {
        guard words.others.count <= 1 else { throw .usage("expected at most one backup") }
        (backup, cluster) = (words.others.first.flatMap { $0 == "latest" ? nil : $0 }, words.values["cluster-id"] ?? "")
        switch (words.values["at"], words.values["revision"]) {
        case (nil, nil): goal = backup == nil ? .newest : .backup
        case (nil, _?): goal = .revision(try words.number("revision"))
        case (let text?, nil):
            guard let time = TimeText.parse(text, now: SystemClock.wallSeconds()) else {
                throw .usage(
                    "--at \(text): expected a time with its zone, such as 2026-12-18T03:40Z or 2026-12-18T04:40:00+01:00, "
                        + "or a relative one, such as '15m ago'")
            }
            goal = .time(time)
        case (_?, _?): throw .usage("--at and --revision are mutually exclusive")
        }
    }

    /// Exactly the state that a ``SelectedBackup/pin`` names.
    public init?(pin: String) {
        let parts: [String] = pin.split(separator: " ").map(String.init)
        guard parts.count == 3, let revision = Int64(parts[2]) else { return nil }
        (cluster, backup, goal) = (parts[0], parts[1], .revision(revision))
    }

    /// It selects nothing in particular, as it must for a source that holds one state.
    public var isLatest: Bool { goal == .newest && cluster.isEmpty }

    /// Uses the backups of the owner and its predecessors, unless the request names a cluster or a backup's ID.
    /// - Parameter configured: the `cluster-id` of the settings.
    func select(in all: BackupCatalog, configured: String, for owner: BackupOwner?) throws(CommandFailure) -> RestorationPoint {
        let named: String = cluster.isEmpty ? configured : cluster
        var catalog: BackupCatalog = try all.only(named)
        var isOwned: Bool = false
        if let owner, !catalog.points.contains(where: { $0.full.id == backup }) {
            let own: BackupCatalog = catalog.owned(by: owner)
            if !own.points.isEmpty || !own.unreadableFiles.isEmpty {
                isOwned = true
                catalog = goal == .newest ? own.newestCluster(of: owner) : own
            } else if named.isEmpty {
                try all.requireFullBackup()
                throw all.refusal(
                    "connected to cluster \(owner.cluster), but none of these backups is known to be its own or a predecessor's: "
                        + "to restore another cluster's data, name it with --cluster-id")
            }
        }
        let point: RestorationPoint
        do { point = goal == .newest ? try .newest(in: catalog) : try .find(goal, from: backup, in: catalog) } catch {
            guard isOwned, all.points.count > catalog.points.count else { throw error }
            throw CommandFailure(
                "\(error)\nBackups that are not known to be this cluster's were left out. To use one, give its ID from quorate backup list",
                exitCode: error.exitCode)
        }
        guard backup == nil, let own = catalog.histories.first(where: { $0.contains(point.full) }) else { return point }
        // A cluster whose backups have a gap at the recovery point must not get the data of one that has none.
        let rivals: [BackupHistory] = catalog.histories.filter { other in
            if case .time(let time) = goal, other.beginning > time { return false }
            // The owner has settled all but the clones of a predecessor at unknown addresses.
            if isOwned, other.cluster != own.cluster || own.newest.cluster == owner?.cluster { return false }
            return !other.isRelated(to: own)
        }
        guard !rivals.isEmpty else { return point }
        let clusters: [String] = Set((rivals + [own]).map(\.newest.cluster)).sorted()
        throw catalog.refusal(
            clusters.count > 1
                ? "backups of several clusters match: set --cluster-id to one of \(clusters.joined(separator: ", "))"
                : "several clusters have the ID \(own.newest.cluster): select a backup by ID, with --at or --revision for a later state"
        )
    }
}
