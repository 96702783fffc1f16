import Host
import MVCC

/// Decides when the oldest history is compacted so that the database stays below its quota (`nospace-auto-compact`).
///
/// Every member measures its history, so that a new leader can go on at once. All shares are percentages of the quota.
struct QuotaCompaction {
    /// What the member knows of its database in one turn.
    struct Usage {
        let inUse: Int
        /// Applied, but not in the page file yet.
        let uncommitted: Int
        let revision: Int64
        let isCompacting: Bool

        var total: Int { inUse + uncommitted }
    }

    private enum Share: Int {
        /// Less history than this is not what fills the database.
        case leastHistory = 5
        case target = 60
        case measured = 65
        /// Below the 80 % at which the alert fires.
        case compacted = 70
        /// Beyond this, the compaction does not wait for a scan that writes are outrunning.
        case hurried = 80
        /// Beyond this, writes wait for the compaction.
        case held = 85
        /// The rest is left for the writes in flight.
        case full = 90
    }

    /// How long writes wait for space, and a proposal for its effect. The leader may be one that does not compact.
    private static let patience: Instant.Span = .seconds(2)

    private let quota: Int
    private(set) var history: ObsoleteHistory
    private var proposed: (revision: Int64, at: Instant)?
    /// Of the last compaction that has finished.
    private var compactRevision: Int64 = -1
    /// Since when writes have waited without the database shrinking, or the scan coming closer to a compaction.
    private var hold: (since: Instant, inUse: Int, found: Int)?

    /// nil unless the setting is on. A configured retention is a promise to clients, and overrides it.
    init?(_ settings: MemberSettings) {
        guard settings.compactsNearQuota, settings.autoCompaction == .off, let quota = settings.quota else { return nil }
        self.quota = Int(clamping: quota)
        history = ObsoleteHistory(precision: self.quota / 200)
    }

    private func bytes(_ share: Share) -> Int { quota / 100 * share.rawValue }

    /// History is compacted once it exceeds the space that is still free.
    private func worthwhile(_ usage: Usage) -> Int { max(bytes(.leastHistory), bytes(.full) - usage.total, 1) }

    /// With this much history, a quarter of it is left after the target has been reached.
    private func enough(_ usage: Usage) -> Int { max(worthwhile(usage), (usage.total - bytes(.target)) / 3 * 4) }

    private func needsScan(_ usage: Usage) -> Bool {
        usage.total >= bytes(.measured) && !usage.isCompacting && history.revision < usage.revision
            && history.bytes < enough(usage)
    }

    /// Otherwise scans wait for the commits that writes cause.
    func needsCommit(_ usage: Usage) -> Bool {
        isUrgent(usage) && (history.isBehind || hold != nil) && needsScan(usage)
    }

    func isUrgent(_ usage: Usage) -> Bool { usage.total >= bytes(.compacted) }

    /// For the commit that starts now.
    func scan(_ store: Store, _ usage: Usage, diskOperations: Int) -> ObsoleteHistory.Scan? {
        guard diskOperations > 0, needsScan(usage) else { return nil }
        return ObsoleteHistory.Scan(history, store, enough: enough(usage), diskOperations: diskOperations)
    }

    mutating func scanned(_ history: ObsoleteHistory) { self.history = history }

    mutating func follow(_ store: Store) {
        history.follow(store)
        if let revision = proposed?.revision, revision <= store.compactRevision { proposed = nil }
        if !store.isCompacting, store.compactRevision != compactRevision {
            (hold, compactRevision) = (nil, store.compactRevision)
        }
    }

    /// For the leader: the revision to compact at now, if any.
    mutating func dueRevision(_ usage: Usage, now: Instant) -> Int64? {
        guard isUrgent(usage), !usage.isCompacting, history.bytes >= worthwhile(usage),
            !history.isBehind || history.bytes >= enough(usage) || usage.total >= bytes(.hurried),
            proposed.map({ now - $0.at >= Self.patience }) ?? true
        else { return nil }
        // A bulk delete may hold most of the history, and is worth keeping for as long as it fits.
        let usual: Int = history.bytes / 4 * 3
        let most: Int = usage.total < bytes(.held) ? usual : .max
        guard let revision = history.revision(freeing: min(usage.total - bytes(.target), usual), atMost: most) else { return nil }
        proposed = (revision, now)
        return revision
    }

    /// How many bytes of proposals may be in flight. A writer that is faster than the compaction waits, and is not refused.
    mutating func space(_ usage: Usage, now: Instant) -> Int {
        // In the page file, a value may take twice its length.
        let left: Int = (bytes(.held) - usage.inUse) / 2 - usage.uncommitted
        let mayCompact: Bool = usage.isCompacting || history.isBehind || history.bytes + usage.uncommitted >= bytes(.leastHistory)
        guard mayCompact, left <= 0 else {
            hold = nil
            return mayCompact ? left : .max
        }
        let found: Int = min(history.bytes, bytes(.leastHistory))
        let since: Instant = hold.flatMap { usage.inUse >= $0.inUse && found <= $0.found ? $0.since : nil } ?? now
        hold = (since, usage.inUse, found)
        return now - since < Self.patience ? 0 : .max
    }

    /// When writes stop waiting.
    var holdEnd: Instant? { hold.map { $0.since + Self.patience } }
}
