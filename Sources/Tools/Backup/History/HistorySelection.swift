import CommandLine

/// The timelines of one cluster and its predecessors, oldest first.
struct HistorySelection {
    private(set) var timelines: [BackupTimeline] = []
    private(set) var warnings: [String]

    /// - Parameters:
    ///   - named: the value of `--cluster-id`.
    ///   - since: backups before the last one that precedes this time are left out.
    init(_ all: BackupCatalog, named: String, owner: BackupOwner?, since: Int64) throws(CommandFailure) {
        var catalog: BackupCatalog = try all.only(named)
        var isOwned: Bool = false
        if let owner {
            let own: BackupCatalog = catalog.owned(by: owner)
            isOwned = !own.points.isEmpty
            guard isOwned || !named.isEmpty else {
                throw all.refusal(
                    "no readable backup is known to be of cluster \(owner.cluster) or a predecessor: "
                        + "to search another cluster's backups, name it with --cluster-id")
            }
            if isOwned { catalog = own }
        }
        let histories: [BackupHistory] = catalog.histories
        guard let newest = histories.max(by: { ($0.end, $0.id) < ($1.end, $1.id) }) else {
            throw catalog.refusal("there are no readable full backups")
        }
        let others: [BackupHistory] = histories.filter { !isOwned && !newest.isRelated(to: $0) && !newest.descends(from: $0) }
        guard others.allSatisfy({ $0.newest.cluster == newest.newest.cluster }) else {
            let clusters: String = Set(histories.map(\.newest.cluster)).sorted().joined(separator: ", ")
            throw catalog.refusal("backups of several clusters match: set --cluster-id to one of \(clusters)")
        }
        warnings = catalog.unreadableFiles
        let skipped: [String] = Set(all.entries.map(\.collection.cluster)).subtracting(histories.map(\.newest.cluster)).sorted()
        if named.isEmpty, !skipped.isEmpty {
            warnings.append("skipped the backups of other clusters (see --cluster-id): \(skipped.joined(separator: ", "))")
        }
        warnings += others.map {
            "skipped the backups of \($0.newest.clusterLabel), which may be another cluster with this ID: select it with --endpoints"
        }
        for timeline in catalog.entries.flatMap(\.contents.timelines) where timeline.fulls.isEmpty {
            guard let first = timeline.changes.first, let last = timeline.changes.last else { continue }
            warnings.append("skipped revisions \(first.lowerBound) to \(last.upperBound), whose timeline has no full backup")
        }
        timelines = Self.ordered(histories.filter { !others.contains($0) }.flatMap(\.timelines), since: since)
    }

    static func ordered(_ all: [BackupTimeline], since: Int64) -> [BackupTimeline] {
        var timelines: [BackupTimeline] = []
        for timeline in all.sorted(by: { ($0.fulls.first?.time ?? 0, $0.id) < ($1.fulls.first?.time ?? 0, $1.id) }) {
            // A backup on demand may have a timeline of its own, in the middle of the service's.
            if timeline.changes.isEmpty, let last = timelines.last, last.head != nil, last.end > timeline.end { continue }
            var needed: BackupTimeline = timeline
            if let start = timeline.fulls.lastIndex(where: { $0.taken < since }) {
                needed.fulls.removeFirst(start)
                timelines.removeAll { $0.end < since }
            }
            timelines.append(needed)
        }
        return timelines
    }
}
