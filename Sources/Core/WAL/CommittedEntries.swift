import Host
import Raft
import Records

/// Why a log cannot bring a state forward.
public enum LogGap: Error, Equatable, CustomStringConvertible {
    case missing(LogIndex)
    case otherTerm(LogIndex)
    case restored

    public var description: String {
        switch self {
        case .missing(let index): "the WAL does not have entry \(index)"
        case .otherTerm(let index): "its entry \(index) is not the one in the WAL, so it belongs to another history"
        case .restored: "the WAL began with a restore or a recovery"
        }
    }
}

extension WriteAheadLog {
    /// Visits the entries that lead from a state to the entry `end`, which must be committed. It holds only uncommitted ones in memory.
    /// Throws a ``LogGap`` if the log does not connect the two, possibly after it has visited entries.
    ///
    /// - Parameter start: the state's last entry; index 0 for an empty store, and term 0 if that is unknown.
    public static func forEachEntry(
        _ disk: any Disk, _ directory: String, after start: SnapshotMarker, through end: LogIndex, _ body: (Entry) throws -> Void
    ) throws {
        let names: [SegmentName] = try SegmentName.list(disk, directory)
        guard let first = names.lastIndex(where: { $0.firstIndex <= start.index }) else { throw LogGap.missing(start.index + 1) }
        let segments: [OpenSegment] = try open(
            consecutive(Array(names[first...]), directory)[...], disk, directory, writable: false)
        defer { for segment in segments { segment.file.close() } }
        var reader = try LogReader(segments, progress: { _ in })
        var entries = CommittedEntries(after: start, through: end)
        while let located = try reader.next() {
            switch try RecordContent(located) {
            case .entry(let entry): try entries.take(entry)
            case .marker(let marker): try entries.take(marker)
            case .hardState(let state): try entries.release(through: state.commit).forEach(body)
            case .checksum, .metadata: break
            }
        }
        try entries.finish().forEach(body)
    }
}

/// Holds entries back until no later record can replace them.
private struct CommittedEntries {
    private let start: SnapshotMarker
    private let end: LogIndex
    private var released: LogIndex
    /// Consecutive, from the entry after `released`.
    private var pending: [Entry] = []
    private var termAtStart: Term = 0
    private var hasOnlyFoundingEntries: Bool = true

    init(after start: SnapshotMarker, through end: LogIndex) {
        self.start = start
        self.end = end
        released = start.index
    }

    private var last: LogIndex { released + LogIndex(pending.count) }

    mutating func take(_ entry: Entry) throws(LogGap) {
        if entry.kind == .normal { hasOnlyFoundingEntries = false }
        if entry.index == start.index { termAtStart = entry.term }
        guard entry.index > released else { return pending.removeAll() }
        guard entry.index <= end else { return }
        guard entry.index <= last + 1 else { throw .missing(last + 1) }
        pending.removeLast(Int(last + 1 - entry.index))
        pending.append(entry)
    }

    mutating func take(_ marker: SnapshotMarker) throws(LogGap) {
        if marker.index == start.index { termAtStart = marker.term }
        // A restore writes the founding entries, and a snapshot that stands for all the data.
        if start.index == 0, marker.index > 0, marker.index <= last, hasOnlyFoundingEntries { throw .restored }
        guard marker.index > released, marker.index <= end else { return }
        // Otherwise a leader has sent the snapshot, in place of entries.
        guard marker.index <= last, pending[Int(marker.index - released - 1)].term == marker.term else {
            throw .missing(min(marker.index, last + 1))
        }
    }

    mutating func release(through commit: LogIndex) throws(LogGap) -> [Entry] {
        let due: [Entry] = Array(pending.prefix { $0.index <= commit })
        if !due.isEmpty { try checkStart() }
        pending.removeFirst(due.count)
        released += LogIndex(due.count)
        return due
    }

    mutating func finish() throws(LogGap) -> [Entry] {
        guard last >= end else { throw .missing(last + 1) }
        try checkStart()
        return try release(through: end)
    }

    private func checkStart() throws(LogGap) {
        if start.term != 0, termAtStart != start.term { throw .otherTerm(start.index) }
    }
}
