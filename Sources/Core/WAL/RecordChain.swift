import Bytes
import Raft
import Records

/// Checks each record's place in its segment, and the chain of checksums through consecutive segments.
struct RecordChain: Sendable {
    /// Of all data read. nil until the first record, because earlier segments may have been purged.
    private(set) var checksum: UInt32?
    private(set) var recordsInSegment: Int = 0
    private var isHeadless: Bool = false

    /// Not even the segment's head has been read.
    var isBare: Bool { recordsInSegment == 0 || (recordsInSegment == 1 && !isHeadless) }

    mutating func beginSegment() { recordsInSegment = 0 }

    /// Continues after a record that could not be checked. The next record shows whether its checksum field is right.
    mutating func resume(after record: LogRecord, at offset: Int) {
        (checksum, recordsInSegment, isHeadless) = (record.checksum, offset == 0 && record.kind == .checksum ? 1 : 3, false)
    }

    /// The caller advances the reader after a record.
    mutating func next(_ reader: inout SegmentReader) throws(WALError) -> SegmentReader.Step {
        let step: SegmentReader.Step = try reader.next()
        guard case .record(let record) = step else { return step }
        if recordsInSegment == 0 { isHeadless = record.kind != .checksum }
        guard (record.kind == .checksum) == (recordsInSegment == 0 && !isHeadless),
            (record.kind == .metadata) == (recordsInSegment == 1 && !isHeadless)
        else { throw reader.corrupt("record \(record.kind) at position \(recordsInSegment) of its segment") }
        if let checksum, record.kind == .checksum {
            guard record.checksum == checksum else { throw reader.corrupt("checksum does not match the previous segment") }
        } else if let checksum, CRC32C.update(checksum, record.data) != record.checksum {
            return try reader.refuse(record)
        }
        checksum = record.checksum
        recordsInSegment += 1
        return step
    }
}

/// A record that is valid by itself. No checksum covers a record's type, so its content has to confirm that.
enum RecordContent {
    case checksum
    case metadata([UInt8])
    case entry(Entry)
    case hardState(HardState)
    case marker(SnapshotMarker)

    init(_ located: LocatedRecord) throws(WALError) {
        switch located.record.kind {
        case .checksum: self = .checksum
        case .metadata: self = .metadata(Array(located.record.data))
        case .snapshotMarker: self = .marker(try located.decodeMarker())
        case .entry:
            let entry: Entry = try located.decodeEntry()
            // This is how a hard state of term 2 reads. No release writes such an entry.
            guard entry.kind == .normal || !entry.data.isEmpty else { throw located.corrupt("configuration change without data") }
            self = .entry(entry)
        case .hardState:
            let state: HardState = try located.decodeHardState()
            // This is how an empty entry reads.
            guard state.term > 0 else { throw located.corrupt("hard state of term 0") }
            self = .hardState(state)
        }
    }
}
