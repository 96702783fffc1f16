import ClusterAccess
import CommandLine
import Records

/// The backups of several clusters, listed once.
struct BackupCatalog {
    let entries: [(collection: BackupCollection, contents: BackupCollection.Contents)]

    private static let mostChoices = 20
    private static let mostUnreadable = 3

    init(_ collections: [BackupCollection]) throws(CommandFailure) {
        entries = try collections.map { (collection) throws(CommandFailure) in (collection, try collection.contents()) }
    }

    /// Of every cluster in the destination, whatever `--cluster-id` says.
    init(_ call: BackupCall) throws(CommandFailure) {
        try self.init(try call.storage.clusters().map(call.collection))
        guard !isEmpty else { throw call.noBackups() }
    }

    /// Any subdirectory counts as a cluster, so a wrong location has entries too.
    var isEmpty: Bool { entries.allSatisfy { $0.contents.timelines.isEmpty && $0.contents.unreadable.isEmpty } }

    /// Changes alone cannot be restored.
    func requireFullBackup() throws(CommandFailure) {
        guard !isEmpty, let first = entries.first, points.isEmpty, unreadableFiles.isEmpty else { return }
        throw CommandFailure(
            "there are no backups in \(first.collection.storage.place), only changes: the full backup was deleted, or is still being made"
        )
    }

    private init(entries: [(collection: BackupCollection, contents: BackupCollection.Contents)]) { self.entries = entries }

    /// - Parameter cluster: an ID or a name; empty for all.
    func only(_ cluster: String) throws(CommandFailure) -> BackupCatalog {
        var named = entries.filter { cluster.isEmpty || $0.collection.cluster == cluster }
        if named.isEmpty {
            named = entries.map { ($0.collection, $0.contents.keeping { $0.fulls.contains { $0.source?.name == cluster } }) }
                .filter { !$1.timelines.isEmpty }
        }
        guard !named.isEmpty else { throw refusal("there are no backups of cluster \(cluster)") }
        return BackupCatalog(entries: named)
    }

    func owned(by owner: BackupOwner) -> BackupCatalog {
        BackupCatalog(
            entries: entries.filter { owner.isOwnOrPredecessor($0.collection.cluster) }.map { collection, contents in
                let foreign: Set<Int64> = Set(owner.foreign(collection, contents).flatMap(\.timelines).map(\.id))
                return (collection, contents.keeping { !foreign.contains($0.id) })
            })
    }

    /// The old members of a predecessor may have gone on taking backups after it was replaced.
    func newestCluster(of owner: BackupOwner) -> BackupCatalog {
        let lineage: [String] = owner.source.predecessors.map(MemberIdentity.text) + [owner.cluster]
        return lineage.compactMap { id in entries.first { $0.collection.cluster == id } }
            .last { $0.contents.newest != nil || !$0.contents.unreadable.isEmpty }.map { BackupCatalog(entries: [$0]) } ?? self
    }

    var histories: [BackupHistory] { entries.flatMap { BackupHistory.all(in: $0.contents.timelines) } }

    /// Every full backup.
    var points: [RestorationPoint] {
        entries.flatMap { collection, contents in
            contents.timelines.flatMap { timeline in timeline.fulls.map { RestorationPoint(collection, timeline, $0) } }
        }
    }

    /// The highest revision that any timeline has reached, whether or not it can be restored.
    var highestRevision: Int64 {
        entries.flatMap(\.contents.timelines).flatMap { (timeline: BackupTimeline) -> [Int64] in
            let stored: [Int64] = timeline.fulls.map(\.revision) + timeline.changes.map(\.upperBound)
            return stored + [timeline.head?.revision ?? 0]
        }.max() ?? 0
    }

    /// Describes the newest few. A lifecycle rule may have archived hundreds.
    var unreadableFiles: [String] {
        let files = entries.flatMap(\.contents.unreadable).sorted { $0.backupTime ?? 0 < $1.backupTime ?? 0 }
        let others = files.count - Self.mostUnreadable
        return files.suffix(Self.mostUnreadable).map(\.description)
            + (others > 0 ? ["\(others) more files are unreadable: see quorate backup list"] : [])
    }

    /// Prints which cluster a restore has chosen, and what else there is.
    func announce(_ point: RestorationPoint, _ run: Invocation) {
        for line in unreadableFiles { run.warn(line) }
        let timelines = entries.filter { $0.collection === point.collection }.flatMap(\.contents.timelines)
        if let other = timelines.last(where: point.timeline.isConcurrent)?.fulls.last {
            run.warn(
                "backup \(other.id) belongs to another timeline that was recorded at the same time: "
                    + "if two clusters have the ID \(point.collection.cluster), select a backup by ID")
        } else if let last = BackupHistory.all(in: timelines).last, !last.contains(point.full) {
            run.warn(
                "backup \(last.newest.id) of \(last.newest.clusterLabel) is newer, but may be of another cluster with the same ID"
            )
        }
        run.output.line("Using backup \(point.full.id) of cluster \(point.collection.cluster)")
        let others = entries.map(\.collection.cluster).filter { $0 != point.collection.cluster }
        if !others.isEmpty {
            run.output.line(
                "Other clusters in \(point.collection.storage.place) (see --cluster-id): \(others.joined(separator: ", "))")
        }
        let lineage: [String] = (point.full.source?.predecessors ?? []).map(MemberIdentity.text) + [point.collection.cluster]
        let unrelated: [BackupManifest] = entries.filter { !lineage.contains($0.collection.cluster) }.compactMap(
            \.contents.fulls.last)
        for full in unrelated.isEmpty ? [] : [point.full] + unrelated {
            run.output.line("  \(full.cluster): " + full.details.joined(separator: ", "))
        }
        run.output.flush()
    }

    /// An error that lists backups to choose from: all of them by default.
    func refusal(_ reason: String, choices: [RestorationPoint]? = nil) -> CommandFailure {
        let sorted = (choices ?? points).sorted { $0.full.isOlder(than: $1.full) }
        let reason = ([reason] + unreadableFiles).joined(separator: "\n")
        guard !sorted.isEmpty else { return CommandFailure(reason) }
        var lines = sorted.suffix(Self.mostChoices).map { point in
            let (full, last) = (point.full, point.timeline.chain(after: point.full).last)
            return "\(full.id)  cluster \(full.cluster)  \(TimeText.text(full.taken))  revision \(full.revision)"
                + (last > full.revision ? " to \(last)" : "") + (full.name.isEmpty ? "" : "  \(full.name)")
                + "  " + full.details.joined(separator: "  ")
        }
        if sorted.count > lines.count { lines.append("and \(sorted.count - lines.count) older backups: see quorate backup list") }
        return CommandFailure(([reason + "\nAvailable backups:"] + lines).joined(separator: "\n  "))
    }
}
