import CommandLine
import EtcdAPI

/// The selected keys' rows in the files of one timeline. Only a failure of the whole storage is thrown.
protocol HistoryReader {
    typealias Row = (pair: KeyValue, isDeletion: Bool)
    /// Visits rows in the order of their revisions, and may be called again.
    typealias Rows = ((Row) -> Void) throws(CommandFailure) -> Void

    func prefetch(_ ranges: [ClosedRange<Int64>])
    /// nil if the file is unreadable.
    func changes(_ range: ClosedRange<Int64>) throws(CommandFailure) -> (rows: [Row], moments: [ChangeSegment.Moment])?
    /// Does not call `body` if the backup is unreadable.
    func open(_ full: BackupManifest, _ body: (Rows) throws(CommandFailure) -> Void) throws(CommandFailure)
}

/// Turns timelines into events, reading each file at most once. It opens a full backup only where no change files lead to it.
struct HistoryScan {
    private let keyLimit: Int
    private let emit: (HistoryEvent) -> Void
    private let showsInitialKeys: Bool
    private var keys: TrackedKeys
    private(set) var position = HistoryPosition(timeline: -1, revision: 0)
    /// When the cluster was last seen at ``position``, or before it.
    private(set) var time: Int64 = 0
    /// The state before the first gap that no full backup has followed yet.
    private(set) var beforeGap: (position: HistoryPosition, time: Int64)?
    private(set) var hasOverflowed: Bool = false
    private var hasBaseline: Bool = false
    private var fulls: ArraySlice<BackupManifest> = []

    /// - Parameter showsInitialKeys: emits the keys of the first backup as puts.
    init(showsInitialKeys: Bool, keyLimit: Int = TrackedKeys.defaultLimit, emit: @escaping (HistoryEvent) -> Void) {
        (self.showsInitialKeys, self.keyLimit, self.emit) = (showsInitialKeys, keyLimit, emit)
        keys = TrackedKeys(limit: keyLimit)
    }

    mutating func scan(_ timeline: BackupTimeline, _ reader: some HistoryReader) throws(CommandFailure) {
        position.timeline += 1
        guard let first = timeline.fulls.first else { return }
        // Compared with a later state, every new key would look deleted.
        if first.taken < time { (hasBaseline, beforeGap) = (false, nil) }
        if hasBaseline {
            beforeGap = beforeGap ?? (HistoryPosition(timeline: position.timeline - 1, revision: position.revision), time)
        } else {
            (position.revision, time) = (first.revision, first.time)
        }
        (fulls, position.revision) = (timeline.fulls[...], min(position.revision, first.revision))
        reader.prefetch(timeline.changes.filter { $0.upperBound > first.revision })
        try advance(to: first.revision, isRecorded: false, reader)
        for range in timeline.changes where range.upperBound > position.revision {
            guard let (rows, moments) = try reader.changes(range) else { continue }
            try advance(to: range.lowerBound - 1, isRecorded: false, reader)
            try apply(rows[...], moments[...], reader)
            try advance(to: range.upperBound, isRecorded: true, reader)
            time = max(time, moments.last?.time ?? 0)
        }
        let stored: [Int64] = timeline.changes.map(\.upperBound) + timeline.fulls.map(\.revision)
        try advance(to: stored.reduce(timeline.head?.revision ?? 0, max), isRecorded: false, reader)
        time = max(time, timeline.end)
    }

    private mutating func apply(
        _ rows: ArraySlice<HistoryReader.Row>, _ moments: ArraySlice<ChangeSegment.Moment>, _ reader: some HistoryReader
    ) throws(CommandFailure) {
        var rest: ArraySlice<HistoryReader.Row> = rows
        var moments: ArraySlice<ChangeSegment.Moment> = moments
        while let revision = rest.first?.pair.modRevision {
            let rows: ArraySlice<HistoryReader.Row> = rest.prefix { $0.pair.modRevision == revision }
            rest = rest.dropFirst(rows.count)
            // Files may overlap.
            guard revision > position.revision else { continue }
            try advance(to: revision - 1, isRecorded: true, reader)
            moments = moments.drop { $0.revision < revision }
            time = moments.first?.time ?? time
            let span = HistorySpan(before: position, lastRevision: revision, earliest: moments.first?.since ?? time, latest: time)
            var deleted: [DeletedKey] = []
            for row in rows where row.isDeletion { deleted.append(keys.remove(row.pair.key)) }
            if !deleted.isEmpty { emit(.deleted(deleted, span)) }
            for row in rows where !row.isDeletion {
                keys.put(row.pair)
                emit(.put(row.pair, span))
            }
            position.revision = revision
            hasOverflowed = hasOverflowed || !keys.isComplete
        }
    }

    /// - Parameter isRecorded: a change file shows that no selected key changed up to that revision.
    private mutating func advance(to revision: Int64, isRecorded: Bool, _ reader: some HistoryReader) throws(CommandFailure) {
        while let full = fulls.first, full.revision <= revision {
            fulls.removeFirst()
            move(to: full.revision, isRecorded: isRecorded)
            guard beforeGap != nil || !hasBaseline, full.revision == position.revision else { continue }
            try reader.open(full) { (rows) throws(CommandFailure) in try load(full, rows) }
        }
        move(to: revision, isRecorded: isRecorded)
    }

    private mutating func move(to revision: Int64, isRecorded: Bool) {
        guard revision > position.revision else { return }
        if !isRecorded {
            beforeGap = beforeGap ?? (position, time)
            emit(.gap((position.revision + 1)...revision))
        }
        position.revision = revision
    }

    private mutating func load(_ full: BackupManifest, _ rows: HistoryReader.Rows) throws(CommandFailure) {
        var found = TrackedKeys(limit: keyLimit)
        var vanished: [[UInt8]: TrackedKeys.Version] = beforeGap == nil ? [:] : keys.versions
        try rows { pair, isDeletion in
            if isDeletion { found.remove(pair.key) } else { found.put(pair) }
            // Not derived from `found`, which may be incomplete.
            if beforeGap != nil { vanished[pair.key] = isDeletion ? keys.versions[pair.key] : nil }
        }
        let span = HistorySpan(
            before: beforeGap?.position ?? position, lastRevision: full.revision, earliest: beforeGap?.time ?? 0,
            latest: full.taken, isInferred: true)
        if hasBaseline ? keys.isComplete : showsInitialKeys {
            try rows { pair, isDeletion in
                guard !isDeletion, let version = found.versions[pair.key], version.modified == pair.modRevision else { return }
                if version != keys.versions[pair.key] { emit(.put(pair, span)) }
            }
        }
        let deleted: [DeletedKey] = vanished.map { DeletedKey(key: $0.key, version: $0.value) }
        if !deleted.isEmpty { emit(.deleted(deleted.sorted { $0.key.lexicographicallyPrecedes($1.key) }, span)) }
        emit(.backup(full, keys: found.versions.count))
        (keys, beforeGap, hasBaseline, time) = (found, nil, true, full.time)
        hasOverflowed = hasOverflowed || !found.isComplete
    }
}
