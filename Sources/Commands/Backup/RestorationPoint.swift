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

    /// What the words of `restore` ask for.
    static func wanted(_ run: Invocation, in collections: [BackupCollection]) throws(CommandFailure) -> RestorationPoint {
        let id = try named(run)
        switch (run.words.values["at"], run.words.values["revision"]) {
        case (nil, nil): return try find(id == nil ? .newest : .backup, from: id, in: collections)
        case (nil, _?): return try find(.revision(try run.number("revision")), from: id, in: collections)
        case (let text?, nil):
            guard let time = TimeText.parse(text) else {
                throw .usage("--at \(text): a time in UTC is wanted, as 2026-12-18T03:40Z")
            }
            return try find(.time(time), from: id, in: collections)
        case (_?, _?): throw .usage("--at and --revision do not go together")
        }
    }

    /// The id or name among a command's words; nil for the newest.
    static func named(_ run: Invocation) throws(CommandFailure) -> String? {
        try run.operands(0...1, "one backup at most is wanted").first.flatMap { $0 == "latest" ? nil : $0 }
    }

    /// Where several timelines of a cluster have what is wanted, the newest one counts.
    static func find(_ goal: Goal, from id: String?, in collections: [BackupCollection]) throws(CommandFailure)
        -> RestorationPoint
    {
        let starts = try starts(goal, from: id, in: collections)
        if goal == .newest || goal == .backup, let newest = starts.first { return try newest.advanced(to: goal) }
        var found: [RestorationPoint] = []
        var refusal: CommandFailure?
        for start in starts where !found.contains(where: { $0.collection === start.collection }) {
            do throws(CommandFailure) { found.append(try start.advanced(to: goal)) } catch {
                // An older history must not stand in for one that has lost a file.
                if case .revision = goal, start.timeline.missing(after: start.full) != nil { throw error }
                refusal = refusal ?? error
            }
        }
        guard let point = found.first else {
            throw refusal ?? CommandFailure("\(id.map { "backup \($0)" } ?? "the first backup") is younger than that")
        }
        guard found.count == 1 else {
            let clusters = found.map(\.collection.cluster).joined(separator: ", ")
            throw CommandFailure("that is stored of several clusters: --cluster-id names one of \(clusters)")
        }
        return point
    }

    /// Of each timeline the last backup before the goal; the newest first.
    private static func starts(_ goal: Goal, from id: String?, in collections: [BackupCollection]) throws(CommandFailure)
        -> [RestorationPoint]
    {
        var (starts, isAny) = ([RestorationPoint](), false)
        for collection in collections {
            for timeline in try collection.contents().timelines {
                let fulls = timeline.fulls.filter { id == nil || $0.id == id || $0.name == id }
                isAny = isAny || !fulls.isEmpty
                let before = fulls.last { full in
                    switch goal {
                    case .newest, .backup: true
                    case .revision(let revision): full.revision <= revision
                    case .time(let time): full.taken <= time
                    }
                }
                if let before {
                    starts.append(.init(collection: collection, timeline: timeline, full: before, revision: before.revision))
                }
            }
        }
        guard isAny else {
            throw CommandFailure(
                id.map { "there is no backup \($0): quorate backup list shows those there are" }
                    ?? "there are no backups in \(collections.first?.storage.place ?? "this place")")
        }
        func rank(_ start: RestorationPoint) -> (Int64, Int64) {
            (id == nil ? start.timeline.end : start.full.time, start.timeline.id)
        }
        return starts.sorted { rank($0) > rank($1) }
    }

    private func advanced(to goal: Goal) throws(CommandFailure) -> RestorationPoint {
        var point = self
        let last = timeline.chain(after: full).last
        switch goal {
        case .backup: break
        case .newest:
            try refuseMissingChanges()
            point.revision = last
        case .revision(let wanted):
            guard wanted <= last else {
                try refuseMissingChanges()
                throw CommandFailure("revision \(wanted) was not stored: \(last) is the newest one behind backup \(full.id)")
            }
            point.revision = wanted
        case .time(let time): point.revision = try revision(at: time)
        }
        return point
    }

    private func refuseMissingChanges() throws(CommandFailure) {
        guard let missing = timeline.missing(after: full) else { return }
        throw CommandFailure(
            "the changes from revision \(missing.lowerBound) to \(missing.upperBound) are missing: \(advice(missing.lowerBound - 1))"
        )
    }

    private func advice(_ revision: Int64) -> String { "restore \(full.id) --revision \(revision) gives the last state before" }

    /// The newest revision at the end of that second.
    private func revision(at time: Int64) throws(CommandFailure) -> Int64 {
        var (revision, known) = (full.revision, full.time)
        for range in timeline.chain(after: full).ranges {
            for moment in try collection.segment(range, of: timeline.id, withRows: false).moments where moment.revision > revision
            {
                guard moment.time <= time else {
                    guard let since = moment.since, since <= time else { return revision }
                    throw CommandFailure(
                        "changes between \(TimeText.text(since)) and \(TimeText.text(moment.time)) were fetched afterwards, "
                            + "and their times are not known: \(advice(revision))")
                }
                (revision, known) = (moment.revision, max(known, moment.time))
            }
        }
        try refuseMissingChanges()
        known = max(known, lastSeen(revision))
        guard time <= known else {
            throw CommandFailure(
                "changes are stored up to \(TimeText.text(known)), and not for \(TimeText.text(time)): \(advice(revision))")
        }
        return revision
    }

    /// Until when a full backup or the head has found nothing newer than this revision.
    private func lastSeen(_ revision: Int64) -> Int64 {
        let byHead = timeline.head.map { $0.revision <= revision ? $0.time : 0 } ?? 0
        return max(byHead, timeline.fulls.last { $0.revision == revision }?.time ?? 0)
    }

    /// The revision, and when the cluster was seen at it.
    func text() throws(CommandFailure) -> String {
        var time = lastSeen(revision)
        if revision > full.revision, let range = timeline.changes.first(where: { $0.contains(revision) }) {
            let moments = try collection.segment(range, of: timeline.id, withRows: false).moments
            time = max(time, moments.first { $0.revision >= revision }?.time ?? 0)
        }
        return "revision \(revision) of \(TimeText.text(time))"
    }
}
