/// Decides which of the histories under a cluster's ID are that cluster's.
///
/// Both the addresses and the data count. A clone's data matches every backup from before the cloning, and a compaction leaves no data
/// to compare.
struct HistoryOwnership {
    private static let mostLinks: Int = 64
    /// Each comparison makes a member read its database.
    private static let mostComparisons: Int = 8

    /// The cluster may extend and prune these.
    private(set) var own: [BackupHistory] = []
    /// Its past, at other addresses or before a restore by hand. Another cluster may share it, so it is restored but never pruned.
    private(set) var past: [BackupHistory] = []
    /// All but its own.
    private(set) var others: [BackupHistory] = []
    /// For the cluster's next backup.
    private(set) var source: BackupSource

    /// - Parameters:
    ///   - isPrivate: only this host writes to the destination, so addresses do not matter.
    ///   - newID: for a cluster that continues no history.
    ///   - compare: checks the end of a history against the cluster's data.
    init(
        of cluster: BackupSource, among histories: [BackupHistory], isPrivate: Bool, newID: Int64,
        compare: (BackupHistory) -> HistoryMark.Evidence
    ) {
        func placement(_ history: BackupHistory) -> BackupSource.Placement {
            guard !isPrivate, let source = history.source(like: cluster) else { return .same }
            switch cluster.placement(of: source) {
            case .same where cluster.hasAnotherName(than: source): return .unknown
            // All members have been replaced, and nothing suggests a second cluster.
            case .unknown where histories.count == 1 && !cluster.name.isEmpty && cluster.name == source.name: return .same
            case let placement: return placement
            }
        }
        var evidence: [Int64: HistoryMark.Evidence] = [:]
        func check(_ history: BackupHistory) -> HistoryMark.Evidence {
            if evidence[history.id] == nil, evidence.count < Self.mostComparisons { evidence[history.id] = compare(history) }
            return evidence[history.id] ?? .unknown
        }
        func isCandidate(_ history: BackupHistory) -> Bool {
            switch placement(history) {
            case .same: check(history) != .different
            case .unknown: check(history) == .same
            case .elsewhere: false
            }
        }
        let newestFirst: [BackupHistory] = histories.reversed()
        let best: BackupHistory? =
            newestFirst.first { isCandidate($0) && check($0) == .same }
            ?? newestFirst.first { isCandidate($0) && $0.source?.writer == cluster.writer }
            ?? newestFirst.first(where: isCandidate)
        // Two hosts of one cluster may each have begun a history.
        let own: [BackupHistory] = histories.filter { $0 == best || best?.isContradicted(by: $0) == false && isCandidate($0) }
        (self.own, others, source) = (own, histories.filter { !own.contains($0) }, cluster)
        source.history = best?.id ?? newID
        source.unrelated = others.map(\.id).suffix(Self.mostLinks)
        let parent: BackupHistory? = best == nil ? newestFirst.first { check($0) == .same } : nil
        source.parents = (((best ?? parent)?.source?.parents ?? []) + (parent.map { [$0.id] } ?? [])).suffix(Self.mostLinks)
        past = others.filter { [source] history in
            let wasHere: Bool = placement(history) == .same && (isPrivate || history.source?.writer == cluster.writer)
            return history.end <= best?.beginning ?? .max && (wasHere || source.parents.contains(history.id))
        }
    }

    /// Whether the cluster may extend or prune it. A timeline without a full backup names no owner.
    func owns(_ timeline: BackupTimeline) -> Bool {
        others.isEmpty || own.contains { $0.timelines.contains { $0.id == timeline.id } }
    }

    /// nil if all backups are the cluster's own.
    var warning: String? {
        others.last.map { other in
            "some backups with this cluster's ID may be another cluster's, or from before a move, a new name or a restore by hand, and are kept; "
                + "the newest is \(other.newest.id) of \(other.newest.clusterLabel). Give a clone its own destination. "
                + "If there is none, run quorate backup prune --trust-cluster-id"
        }
    }
}
