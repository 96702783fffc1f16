import Bytes
import Host
import Raft
import Records

/// Tells a torn tail from a hole, by the valid records that follow the place where a segment stops being readable.
///
/// A crash can leave valid records behind a torn one, because the sectors of unsynced writes reach the disk in any order. A later record
/// therefore proves damage only if it was written after a sync that covered the unreadable place.
struct LaterRecords {
    /// Where the readable records end.
    private let gap: Int
    /// The last entry or snapshot before the gap.
    private let lastIndex: LogIndex
    private let hardState: HardState
    /// An entry was written at or after the gap. Its batch is synced before the next batch is written.
    private var followsEntry = false
    /// The previous record ended a batch that was synced before anything else was written.
    private var followsSync = false

    init(gap: Int, lastIndex: LogIndex, hardState: HardState) {
        self.gap = gap
        self.lastIndex = lastIndex
        self.hardState = hardState
    }

    /// The offset of a record that proves that the gap had been synced; nil if a crash can explain everything after it.
    mutating func proofOfDamage(in segment: OpenSegment, before limit: Int, badBlocks: BadBlocks = BadBlocks()) throws(WALError)
        -> Int?
    {
        var reader = try SegmentReader(file: segment.file, path: segment.path)
        reader.badBlocks = badBlocks
        var position = try reader.endOfUnreadableRecord(at: gap)
        // A sync may have fallen inside that record, so the limit on unsynced bytes counts from its end.
        let unsyncedEnd = position + WriteAheadLog.unsyncedLimit + WriteAheadLog.pageSize
        // The checksum of the record that ends at `position`. Checksums are chained, so a record is validated by its predecessor's.
        var previous: UInt32?
        while let found = try reader.findRecord(from: position, before: min(limit, reader.size)) {
            let isValid =
                found.offset == position && previous.map { CRC32C.update($0, found.record.data) } == found.record.checksum
            if isValid, followsSync || found.offset > unsyncedEnd { return found.offset }
            note(found.record)
            previous = found.record.checksum
            position = found.end
        }
        return nil
    }

    private mutating func note(_ record: LogRecord) {
        switch record.kind {
        case .entry:
            guard let entry = try? Entry(decoding: record.data) else { return }
            followsEntry = followsEntry || entry.index > hardState.commit
        case .hardState:
            guard let state = try? HardState(decoding: record.data), state.term >= hardState.term else { return }
            let hasNewVote = state.term != hardState.term || state.vote != hardState.vote
            followsSync = followsSync || followsEntry || state.commit > lastIndex || hasNewVote
        case .snapshotMarker:
            guard let marker = try? SnapshotMarker(decoding: record.data), marker.index > 0 else { return }
            followsSync = true
        case .checksum, .metadata: break
        }
    }
}
