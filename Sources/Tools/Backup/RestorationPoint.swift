import ClusterAccess
import CommandLine

/// A state that can be gone back to: the full backup to begin with, and the revision to go on to.
struct RestorationPoint {
    enum Goal: Equatable {
        case newest
        /// The full backup alone.
        case backup
        case revision(Int64)
        case time(Int64)
    }

    let collection: BackupCollection
    let timeline: BackupTimeline
    let full: BackupManifest
    private(set) var revision: Int64
    private(set) var goal = Goal.backup
    let files: ChangeFiles

    init(_ collection: BackupCollection, _ timeline: BackupTimeline, _ full: BackupManifest) {
        (self.collection, self.timeline, self.full, revision) = (collection, timeline, full, full.revision)
        files = ChangeFiles(of: timeline.id, in: collection)
    }

    /// The newest state, unless another one has an equal claim to that.
    static func newest(in catalog: BackupCatalog) throws(CommandFailure) -> RestorationPoint {
        let point = try find(.newest, from: nil, in: catalog)
        // Among clusters that are backed up at the same time, the last write is chance.
        let beginning = point.timeline.fulls.first?.time ?? 0
        let rivals = catalog.entries.filter { collection, contents in
            collection !== point.collection
                && contents.timelines.contains { timeline in
                    timeline.end > beginning
                        && (!timeline.fulls.isEmpty || contents.unreadable.contains { $0.mayBelong(to: timeline) })
                }
        }
        guard rivals.isEmpty else {
            let clusters = ([point.collection] + rivals.map(\.collection)).map(\.cluster).sorted().joined(separator: ", ")
            throw catalog.refusal("several clusters have concurrent backups here: set --cluster-id to one of \(clusters)")
        }
        return point
    }

    static func find(_ goal: Goal, from id: String?, in collections: [BackupCollection]) throws(CommandFailure)
        -> RestorationPoint
    {
        try find(goal, from: id, in: try BackupCatalog(collections))
    }

    static func find(_ goal: Goal, from id: String?, in catalog: BackupCatalog) throws(CommandFailure) -> RestorationPoint {
        let point = try findAmongReadable(goal, from: id, in: catalog)
        if id == nil, let file = point.unreadableRival(in: catalog) {
            let doubt =
                if case .revision = goal { "belong to a newer timeline with that revision" } else { "be the newest backup" }
            throw catalog.refusal("\(file.name) may \(doubt), but is unreadable: select another by ID")
        }
        return point
    }

    /// An unreadable manifest that might have been chosen instead. A time needs no such care: a timeline that covers it shows what the
    /// cluster held then.
    private func unreadableRival(in catalog: BackupCatalog) -> UnreadableFile? {
        for (owner, contents) in catalog.entries {
            let later = contents.timelines.filter { ($0.end, $0.id) > (timeline.end, timeline.id) }
            let rival = contents.unreadable.last { file in
                guard let time = file.backupTime else { return false }
                // The names of backups in quick succession run ahead of the clock, but keep their order within a cluster.
                let isSuperseded: Bool = owner === collection && !timeline.fulls.allSatisfy(file.isNewer)
                let mayBeOfLaterHistory = time > timeline.end && !isSuperseded || later.contains(where: file.mayBelong)
                switch goal {
                case .newest, .backup: return file.isNewer(than: full) || mayBeOfLaterHistory
                case .revision: return mayBeOfLaterHistory
                case .time: return false
                }
            }
            if let rival { return rival }
        }
        return nil
    }

    /// Without an id, a revision means the one in a cluster's newest timeline that has it. Anything else must match exactly one state.
    private static func findAmongReadable(_ goal: Goal, from id: String?, in catalog: BackupCatalog) throws(CommandFailure)
        -> RestorationPoint
    {
        let starts = try starts(goal, from: id, in: catalog)
        if goal == .newest || goal == .backup && id == nil, let newest = starts.first { return try newest.advanced(to: goal) }
        let isRevision = if case .revision = goal { true } else { false }
        var found: [RestorationPoint] = []
        var refusal: CommandFailure?
        for start in starts {
            if isRevision, id == nil, found.contains(where: { $0.collection === start.collection }) { continue }
            do throws(CommandFailure) { found.append(try start.advanced(to: goal)) } catch {
                // An older history must not stand in for one that has lost a file, or that cannot be read now.
                if isRevision && start.timeline.missing(after: start.full) != nil { throw error }
                if error.exitCode != 1 {
                    // The files of a history that ended before that time may be archived.
                    guard case .time(let time) = goal, time > start.timeline.end else { throw error }
                    try start.checkStorage()
                }
                refusal = refusal ?? error
            }
        }
        guard let point = found.first else {
            throw catalog.refusal(
                refusal?.description ?? "\(id.map { "backup \($0)" } ?? "the first backup") is newer than the recovery target")
        }
        guard found.count > 1 else { return point }
        let clusters = Set(found.map(\.collection.cluster)).sorted()
        throw catalog.refusal(
            clusters.count > 1
                ? "backups of several clusters match: set --cluster-id to one of \(clusters.joined(separator: ", "))"
                : "several backups match: select one by ID", choices: found)
    }

    /// The backups with that id or name, or else the last one of each timeline, that precede the goal. The newest first.
    private static func starts(_ goal: Goal, from id: String?, in catalog: BackupCatalog) throws(CommandFailure)
        -> [RestorationPoint]
    {
        let named = catalog.points.filter { id == nil || $0.full.id == id || $0.full.name == id && id != "" }
        guard !named.isEmpty else {
            if id == nil { try catalog.requireFullBackup() }
            throw catalog.refusal(
                id.map { "there is no backup \($0.isEmpty ? "with an empty name" : $0)" }
                    ?? "there are no \(catalog.unreadableFiles.isEmpty ? "" : "readable ")backups in \(catalog.entries.first?.collection.storage.place ?? "this location")"
            )
        }
        var starts: [RestorationPoint] = []
        for point in named {
            if case .revision(let revision) = goal, point.full.revision > revision { continue }
            if case .time(let time) = goal, point.full.taken > time { continue }
            if id == nil, let last = starts.last, last.collection === point.collection, last.timeline.id == point.timeline.id {
                starts.removeLast()
            }
            starts.append(point)
        }
        func rank(_ start: RestorationPoint) -> (Int64, Int64) {
            (id == nil ? start.timeline.end : start.full.time, start.timeline.id)
        }
        return starts.sorted { rank($0) > rank($1) }
    }

    private func advanced(to goal: Goal) throws(CommandFailure) -> RestorationPoint {
        var point = self
        point.goal = goal
        let last = timeline.chain(after: full).last
        switch goal {
        case .backup: break
        case .newest:
            try refuseMissingChanges()
            point.revision = last
        case .revision(let wanted):
            guard wanted <= last else {
                try refuseMissingChanges()
                throw CommandFailure(
                    "revision \(wanted) was not stored: \(last) is the latest revision after backup \(full.id). "
                        + "If it was written seconds ago, wait and try again")
            }
            point.revision = wanted
        case .time(let time): point.revision = try revision(at: time)
        }
        return point
    }

    /// After a failed read: throws if the storage has failed, rather than that one file.
    func checkStorage() throws(CommandFailure) {
        _ = try collection.storage.contains(full.manifestName, of: collection.cluster)
    }

    private func refuseMissingChanges() throws(CommandFailure) {
        guard let missing = timeline.missing(after: full) else { return }
        throw CommandFailure(
            "the changes from revision \(missing.lowerBound) to \(missing.upperBound) are missing: \(advice(missing.lowerBound - 1))"
        )
    }

    private func advice(_ revision: Int64) -> String {
        "for the last state before that, run the same command with \(full.id) --revision \(revision), and without --at"
    }

    /// The newest revision at the end of that second.
    private func revision(at time: Int64) throws(CommandFailure) -> Int64 {
        var (revision, known) = (full.revision, full.time)
        let ranges = timeline.chain(after: full).ranges
        for range in ranges.dropFirst(try lastFile(endingBy: time, in: ranges)) {
            for moment in try files.moments(range) where moment.revision > revision {
                guard moment.time <= time else {
                    guard let since = moment.since, since <= time else { return revision }
                    throw CommandFailure(
                        "changes between \(TimeText.text(since)) and \(TimeText.text(moment.time)) were fetched later, "
                            + "so their times are unknown: \(advice(revision))")
                }
                (revision, known) = (moment.revision, max(known, moment.time))
            }
        }
        try refuseMissingChanges()
        known = max(known, lastSeen(revision))
        guard time <= known else {
            throw CommandFailure(
                "changes are stored up to \(TimeText.text(known)), not up to \(TimeText.text(time)). "
                    + "If that was seconds ago, wait and try again. Otherwise, \(advice(revision))")
        }
        return revision
    }

    /// Binary search for the last file whose changes had all happened by then; 0 if there is none.
    private func lastFile(endingBy time: Int64, in ranges: [ClosedRange<Int64>]) throws(CommandFailure) -> Int {
        func hasEnded(_ index: Int) throws(CommandFailure) -> Bool {
            do throws(CommandFailure) {
                return try files.moments(ranges[index]).map(\.time).max().map { $0 <= time } ?? false
            } catch {
                // A damaged or unreadable file counts as later: it is an error only if the restore needs it.
                if error.exitCode != 1 { try checkStorage() }
                return false
            }
        }
        if time > timeline.end, let last = ranges.indices.last, try hasEnded(last) { return last }
        var (low, high) = (0, ranges.count)
        while high - low > 1 {
            let middle = (low + high) / 2
            if try hasEnded(middle) { low = middle } else { high = middle }
        }
        return low
    }

    /// The change files between the full backup and the revision.
    var neededFiles: [ClosedRange<Int64>] {
        var reached = full.revision
        return timeline.chain(after: full).ranges.prefix { range in
            defer { reached = range.upperBound }
            return reached < revision
        }
    }

    /// Until when a full backup or the head has found nothing newer than this revision.
    private func lastSeen(_ revision: Int64) -> Int64 {
        let byHead = timeline.head.map { $0.revision <= revision ? $0.time : 0 } ?? 0
        return max(byHead, timeline.fulls.last { $0.revision == revision }?.time ?? 0)
    }

    /// When the cluster was seen at the revision.
    func time() throws(CommandFailure) -> Int64 {
        guard revision > full.revision, let range = timeline.changes.first(where: { $0.contains(revision) }) else {
            return lastSeen(revision)
        }
        return max(lastSeen(revision), try files.moments(range).first { $0.revision >= revision }?.time ?? 0)
    }

    func text() throws(CommandFailure) -> String { "revision \(revision) of \(TimeText.text(try time()))" }

    /// Users and roles come from the full backup. nil unless the service saw them change between that and the recovery point.
    func authWarning() throws(CommandFailure) -> String? {
        let moment: Int64
        switch goal {
        case .backup: return nil
        case .newest: moment = .max
        case .revision: moment = try time()
        case .time(let time): moment = time
        }
        let missing = (timeline.head?.authChanges ?? []).filter { $0.isMissing(from: full, at: moment) }
        guard let first = missing.first, let last = missing.last else { return nil }
        return
            "users, roles or the authentication setting changed between \(TimeText.text(first.after)) and \(TimeText.text(last.seen)), "
            + "but are restored as they were in backup \(full.id)"
            + (AuthState.isEnabled(full.authState) == false ? ": authentication will be DISABLED" : "")
            + ". Repeat those changes before clients connect"
    }
}
