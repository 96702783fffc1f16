import Raft
import Records

/// Decides what the intact records of a damaged log prove about the log after a snapshot. It does no I/O.
///
/// A gap may have held any records. Writing an entry replaces all entries from its index on, and a hard state replaces the last one, so
/// records after the gap can prove that those in it no longer count.
public struct IntactRecords {
    private let start: LogIndex
    private var replay = Replay()
    /// `replay.entries` was the whole log after `start` when the last entry was written.
    private var hasAllEntries: Bool = false
    private var hasEntryAfterGap: Bool = false
    private var hasHardStateAfterGap: Bool = false
    private var hasOneOwner: Bool = true
    /// Of the last entry or snapshot.
    public private(set) var lastIndex: LogIndex = 0
    /// The term of the last entry or snapshot up to `start`.
    public private(set) var termBeforeStart: Term = 0

    init(after start: LogIndex) { self.start = start }

    var hardState: HardState { replay.hardState }
    var lastAcknowledged: ClosedRange<LogIndex>? {
        get { replay.lastAcknowledged }
        set { replay.lastAcknowledged = newValue }
    }

    mutating func skipGap() { (hasEntryAfterGap, hasHardStateAfterGap) = (false, false) }

    /// At a segment that was written as a whole log, and so replaces all earlier ones.
    mutating func beginLog(at marker: SnapshotMarker) {
        (replay.entries, lastIndex, hasAllEntries, hasEntryAfterGap) = ([], marker.index, marker.index <= start, true)
    }

    mutating func take(_ record: RecordContent) {
        switch record {
        case .checksum: break
        case .metadata(let bytes):
            hasOneOwner = hasOneOwner && (replay.metadata.isEmpty || replay.metadata == bytes)
            replay.metadata = bytes
        case .hardState(let state): (replay.hardState, hasHardStateAfterGap) = (state, true)
        case .entry(let entry): take(entry)
        case .marker(let marker):
            lastIndex = max(lastIndex, marker.index)
            if marker.index <= start {
                termBeforeStart = max(termBeforeStart, marker.term)
            } else if term(at: marker.index) != marker.term {
                // A leader's snapshot has replaced the log.
                hasAllEntries = false
            }
        }
    }

    private mutating func take(_ entry: Entry) {
        if entry.index - 1 <= start {
            (replay.entries, hasAllEntries) = (entry.index > start ? [entry] : [], true)
            if entry.index <= start { termBeforeStart = entry.term }
        } else if hasAllEntries, let previous = term(at: entry.index - 1), hasEntryAfterGap || previous == entry.term {
            // Neighbours of one term come from one leader's log, so a gap between them has replaced nothing.
            replay.entries.removeSubrange(Int(entry.index - start - 1)...)
            replay.entries.append(entry)
        } else {
            hasAllEntries = false
        }
        (lastIndex, hasEntryAfterGap) = (entry.index, true)
    }

    private func term(at index: LogIndex) -> Term? {
        index > start && index - start <= replay.entries.count ? replay.entries[Int(index - start - 1)].term : nil
    }

    /// The log after the snapshot; nil if a vote or an entry may be lost. Its metadata is empty if no segment's head is intact.
    ///
    /// - Parameter isOnlyMember: no other member relies on its vote, and its log may end before the snapshot.
    public func log(snapshotTerm: Term, isOnlyMember: Bool) -> Replay? {
        let isComplete: Bool = hasAllEntries && hasEntryAfterGap && lastIndex >= start
        guard hasOneOwner, isOnlyMember ? isComplete || lastIndex < start : isComplete && hasHardStateAfterGap else { return nil }
        var result: Replay = replay
        // Entries from before a leader's snapshot, which belong to another history.
        if let first = result.entries.first, first.term < snapshotTerm { result.entries = [] }
        return result.hardState.commit - min(result.hardState.commit, start) <= result.entries.count ? result : nil
    }
}
