import Host
import Raft

/// Keeps the last pages of the segment that is being written. They hold a second record of the term and the vote, and can restore a
/// damaged block. They are in the same file as the records, so one sync covers both.
struct SegmentTrailer: Sendable {
    static let size: Int = 8 * WriteAheadLog.pageSize

    let offset: Int
    private var whole = BlockParity(from: 0)
    /// The records since the last slot with the whole parity, as long as they fit into one page.
    private var recent = BlockParity(from: 0)
    private var written: SyncState?
    private var syncedIndex: LogIndex
    private var copies: UInt64 = 0
    private var parities: UInt64 = 0
    /// Written with the first slot.
    private var previousSegment: TrailerSlot?

    init(fileSize: Int, lastIndex: LogIndex, previousSegment: TrailerSlot?) {
        offset = fileSize - Self.size
        syncedIndex = lastIndex
        self.previousSegment = previousSegment
    }

    /// Takes in the records that a segment already has.
    mutating func addRecords(of segment: OpenSegment, before end: Int) throws(WALError) {
        var reader = try SegmentReader(file: segment.file, path: segment.path, limit: end)
        try whole.add(0..<end, from: &reader)
        recent = whole
    }

    mutating func add(_ records: UnsafeRawBufferPointer, at position: Int) {
        whole.add(records, at: position)
        if position + records.count - recent.start <= TrailerSlot.largestCopy { recent.add(records, at: position) }
    }

    /// To be called before each sync. Unless the state is complete, it writes only when that has changed.
    mutating func write(_ state: SyncState, end: Int, lastIndex: LogIndex, to file: any DiskFile) throws(DiskError) {
        let lastIndexes: ClosedRange<LogIndex> = min(exchange(&syncedIndex, with: lastIndex), lastIndex)...lastIndex
        guard state.isComplete || state != written else { return }
        written = state
        try previousSegment.take()?.write(to: file, trailerOffset: offset)
        let isCopy: Bool = end - recent.start <= TrailerSlot.largestCopy
        let place: TrailerSlot.Place =
            isCopy ? (copies % 2 == 0 ? .firstCopy : .secondCopy) : (parities % 2 == 0 ? .firstParity : .secondParity)
        let slot = TrailerSlot(
            place: place, serial: copies + parities, state: state, lastIndexes: lastIndexes, end: end,
            parity: isCopy ? recent : whole)
        try slot.write(to: file, trailerOffset: offset)
        if isCopy {
            copies += 1
        } else {
            parities += 1
            recent = BlockParity(from: end)
        }
    }

    /// For the trailer of the next segment, because a finished one is truncated to its records.
    func finalSlot(end: Int) -> TrailerSlot {
        TrailerSlot(place: .previousSegment, serial: 0, state: SyncState(), lastIndexes: 0...0, end: end, parity: whole)
    }
}

/// The intact slots of a segment's trailer. etcd and earlier releases erase it when they open the log, so it is never outdated.
struct StoredTrailer {
    let offset: Int
    /// For the segment's own records, the newest first.
    let slots: [TrailerSlot]
    let previousSegment: TrailerSlot?

    var newest: TrailerSlot { slots[0] }

    /// The last entry that was acknowledged lies in this range; nil if that is unknown.
    var lastAcknowledged: ClosedRange<LogIndex>? { newest.state.isComplete ? newest.lastIndexes : nil }

    /// nil if the segment has none.
    init?(of segment: OpenSegment) throws(WALError) {
        let offset: Int = try onDisk(segment.path) { () throws(DiskError) in try segment.file.size() } - SegmentTrailer.size
        guard offset > 0, offset % WriteAheadLog.pageSize == 0 else { return nil }
        var found: [TrailerSlot] = []
        for place in TrailerSlot.Place.allCases {
            let slot: TrailerSlot? = try onDisk(segment.path) { () throws(DiskError) in
                try TrailerSlot(place, in: segment.file, trailerOffset: offset)
            }
            if let slot { found.append(slot) }
        }
        self.offset = offset
        slots = found.filter { $0.place != .previousSegment && $0.end < offset }.sorted { $0.serial > $1.serial }
        previousSegment = found.first { $0.place == .previousSegment }
        if slots.isEmpty { return nil }
    }
}
