import EtcdAPI

/// What a scan has found, and which restores it suggests.
struct HistoryFindings {
    enum Suggestion {
        case deletion(Deletion, isRecreated: Bool)
        case overwrite(HistorySpan)
        /// No backup shows what happened after this state.
        case gap(HistoryPosition)

        var before: HistoryPosition {
            switch self {
            case .deletion(let deletion, _): deletion.span.before
            case .overwrite(let span): span.before
            case .gap(let position): position
            }
        }

        /// The directory of all deleted keys. Keys outside it may have been deleted later, and on purpose.
        var directory: [UInt8] {
            guard case .deletion(let deletion, _) = self, let slash = deletion.prefix.lastIndex(of: UInt8(ascii: "/")) else {
                return []
            }
            return Array(deletion.prefix[...slash])
        }

        /// A command that would replace existing data, or could make a lock permanent, is only a preview.
        var flags: [String] {
            switch self {
            case .deletion(let deletion, let isRecreated):
                (deletion.leased > 0 ? ["--with-leased"] : []) + (isRecreated ? [] : ["--only-missing"])
                    + (isRecreated || deletion.leased > 0 ? ["--dry-run"] : [])
            case .overwrite: ["--dry-run"]
            case .gap: ["--only-missing"]
            }
        }
    }

    private var unleased = DeletionFinder()
    /// Kept apart, because an expiry looks like any other deletion.
    private var leased = DeletionFinder()
    private var lastOverwrite: HistorySpan?
    private var endsWithOverwrite: Bool = false
    private(set) var hasKeys: Bool = false
    private(set) var gapCount: Int = 0
    private(set) var lastGap: ClosedRange<Int64>?

    static let mostDeletions: Int = 5

    private var deletions: DeletionFinder { unleased.total > 0 ? unleased : leased }
    var deletionCount: Int { deletions.total }

    mutating func add(_ event: HistoryEvent) {
        switch event {
        case .backup(_, let keys): hasKeys = hasKeys || keys > 0
        case .gap(let revisions): (gapCount, lastGap) = (gapCount + 1, revisions)
        case .deleted(let keys, let span):
            (hasKeys, endsWithOverwrite) = (true, false)
            unleased.add(keys.filter { !$0.version.isLeased }, span)
            leased.add(keys.filter(\.version.isLeased), span)
        case .put(let pair, let span):
            hasKeys = true
            if pair.version == 1 || span.isInferred {
                unleased.noteCreation(of: pair.key)
                leased.noteCreation(of: pair.key)
            }
            if pair.lease == 0, pair.createRevision <= span.before.revision, pair.modRevision > span.before.revision {
                (lastOverwrite, endsWithOverwrite) = (span, true)
            }
        }
    }

    /// The likeliest one comes last, where a long output ends.
    func suggestions(isPrefix: Bool, beforeGap: HistoryPosition?) -> [Suggestion] {
        var found: [Suggestion] = deletions.largest(Self.mostDeletions).map {
            .deletion($0.deletion, isRecreated: $0.isRecreated)
        }
        if let lastOverwrite, isPrefix ? unleased.total == 0 : found.isEmpty || endsWithOverwrite {
            found.append(.overwrite(lastOverwrite))
        }
        if let beforeGap, hasKeys { found.insert(.gap(beforeGap), at: unleased.total == 0 ? found.count : 0) }
        return found
    }
}
