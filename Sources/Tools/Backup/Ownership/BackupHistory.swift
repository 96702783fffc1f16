import Records

/// The timelines that one cluster has stored under its ID. Another cluster with that ID has a history of its own.
struct BackupHistory: Equatable {
    /// Chosen with its first backup; 0 for a history that an earlier release began.
    let id: Int64
    let newest: BackupManifest
    /// In the order of their ends. Each has a full backup.
    let timelines: [BackupTimeline]

    /// In the order of their ends.
    static func all(in timelines: [BackupTimeline]) -> [BackupHistory] {
        Dictionary(grouping: timelines.filter { !$0.fulls.isEmpty }) { $0.source?.history ?? 0 }.compactMap { id, timelines in
            timelines.last?.fulls.last.map { BackupHistory(id: id, newest: $0, timelines: timelines) }
        }.sorted { ($0.end, $0.id) < ($1.end, $1.id) }
    }

    /// nil if earlier releases took all of its backups.
    var source: BackupSource? { timelines.compactMap(\.source).last }
    var cluster: UInt64 { MemberIdentity.parse(newest.cluster) ?? 0 }
    /// In seconds of the Unix epoch.
    var beginning: Int64 { timelines.compactMap(\.fulls.first?.time).reduce(id == 0 ? .max : id / 1_000_000, min) }
    var end: Int64 { timelines.last?.end ?? 0 }

    /// The newest source whose addresses can be compared with that cluster's, or else the newest.
    func source(like cluster: BackupSource) -> BackupSource? {
        timelines.flatMap(\.fulls).compactMap(\.source).last { $0.listsProxies == cluster.listsProxies } ?? source
    }

    func contains(_ full: BackupManifest) -> Bool { timelines.contains { $0.fulls.contains(full) } }

    /// Whether the manifests alone show that both belong to one cluster, or to a cluster and its successor.
    func isRelated(to other: BackupHistory) -> Bool { self == other || continues(other) || other.continues(self) }

    func continues(_ earlier: BackupHistory) -> Bool {
        if let source, source.predecessors.contains(earlier.cluster) {
            return earlier.source.map(source.formerPlacement) != .elsewhere
        }
        let (isLater, hasSameID): (Bool, Bool) = (earlier.end <= beginning, newest.cluster == earlier.newest.cluster)
        if !hasSameID, mayHaveBegunEmpty(after: earlier) { return false }
        guard let source, let old = earlier.source else {
            return hasSameID ? !isContradicted(by: earlier) : isLater && source?.name.isEmpty != false
        }
        guard hasSameID else {
            // Without a cluster record, as with etcd, a restore shows only in the addresses, the host and the revision.
            return source.name.isEmpty && source.sharesAddresses(with: old)
                && (source.host == old.host || isLater && newest.revision >= earlier.newest.revision)
        }
        // Only the cluster itself knows whether it has moved, or has a clone.
        guard source.placement(of: old) == .same else { return false }
        guard isContradicted(by: earlier) else { return true }
        // Restores by hand. One of them may have gone back to an earlier history.
        let overlaps: Bool = timelines.contains { earlier.timelines.contains(where: $0.isConcurrent) }
        return !overlaps && source.host == old.host && !source.hasAnotherName(than: old)
    }

    /// A cluster that was bootstrapped after a loss of all data has the addresses of a successor, but must not pass for the latest state.
    private func mayHaveBegunEmpty(after earlier: BackupHistory) -> Bool {
        if timelines.contains(where: { $0.fulls.contains { $0.revision <= 1 } }) { return true }
        // Clients may have written before the first backup. The chart's restores raise the revision, unlike some by hand.
        return !newest.bootstrapRequest.isEmpty && newest.revision - earlier.newest.revision < BackupRestoration.bump / 2
    }

    /// It went on from `earlier` at other addresses, and nothing was added to that since.
    func descends(from earlier: BackupHistory) -> Bool {
        earlier.end <= beginning && source?.parents.contains(earlier.id) == true
    }

    func isContradicted(by other: BackupHistory) -> Bool {
        source?.unrelated.contains(other.id) == true || other.source?.unrelated.contains(id) == true
    }
}

extension BackupTimeline {
    var source: BackupSource? { fulls.compactMap(\.source).last }
}
