import Bytes
import Host
import Raft
import Records

/// One record and where it stands.
struct LocatedRecord {
    /// Its data is borrowed until the next record is asked for.
    let record: LogRecord
    let path: String
    let offset: Int

    func corrupt(_ reason: String) -> WALError { .corrupt(file: path, offset: offset, reason: reason) }

    /// Decodes the data, naming the place when it is malformed.
    func decode<Value: WireRecord>(_: Value.Type) throws(WALError) -> Value {
        do {
            return try Value(decoding: record.data)
        } catch {
            throw corrupt("\(record.kind): \(error)")
        }
    }

    func decodeMarker() throws(WALError) -> SnapshotMarker {
        let marker = try decode(SnapshotMarker.self)
        guard marker.index < LogIndex.unreachable else { throw corrupt("snapshot at index \(marker.index)") }
        return marker
    }
}

/// A segment to be read, opened by whoever owns the log.
struct OpenSegment: Sendable {
    var name: SegmentName
    var path: String
    var file: any DiskFile
}

/// Reads the records of consecutive segments and checks the chain of checksums through all of them.
///
/// A segment starts with its checksum and metadata records, which were synced before the segment got its name; neither occurs anywhere
/// else. Only a file system that forgot what it had synced leaves a newest segment without them. etcd writes on in it all the same, so
/// a segment may go on where the one before it ended, without a head.
struct LogReader: ~Copyable {
    /// How the last segment ends.
    enum Tail: Equatable {
        case clean
        case torn(reason: String)
    }

    private let segments: [OpenSegment]
    private var current: SegmentReader
    private var position = 0
    private var recordsInSegment = 0
    /// The segment being read has no head.
    private var isHeadless = false
    /// The checksum of all data read.
    private(set) var checksum: UInt32 = 0
    /// False until the first record: segments before it may have been purged.
    private var knowsChecksum = false
    /// Set once the last record has been read.
    private(set) var tail: Tail?
    private let progress: (ReplayProgress) -> Void
    private var progressed: ReplayProgress
    private var reportAt = LogReader.reportInterval
    private static let reportInterval = 1 << 20

    /// Where the last good record of the last segment ends; 0 where not even its head is whole.
    private(set) var endOffset = 0
    /// The last segment's size when it was opened.
    var lastSegmentSize: Int { current.size }

    /// - Parameter segments: at least one, with consecutive numbers.
    init(_ segments: [OpenSegment], progress: @escaping (ReplayProgress) -> Void) throws(WALError) {
        // Swift 6.2 fails to compile the throw in an initializer that sets the properties itself.
        self.init(segments, first: try SegmentReader(file: segments[0].file, path: segments[0].path), progress: progress)
    }

    private init(_ segments: [OpenSegment], first: consuming SegmentReader, progress: @escaping (ReplayProgress) -> Void) {
        current = first
        self.segments = segments
        self.progress = progress
        progressed = ReplayProgress(segments: segments.count)
    }

    mutating func next() throws(WALError) -> LocatedRecord? {
        while tail == nil {
            switch try step() {
            case .record(let record):
                let located = LocatedRecord(record: record, path: current.path, offset: current.offset)
                current.advance()
                recordsInSegment += 1
                report()
                return located
            case .end: try endSegment(.clean)
            case .torn(let reason): try endSegment(.torn(reason: reason))
            }
        }
        return nil
    }

    /// The next record with its checksum and place checked.
    private mutating func step() throws(WALError) -> SegmentReader.Step {
        let step = try current.next()
        guard case .record(let record) = step else { return step }
        if recordsInSegment == 0 { isHeadless = record.kind != .checksum }
        guard (record.kind == .checksum) == (recordsInSegment == 0 && !isHeadless),
            (record.kind == .metadata) == (recordsInSegment == 1 && !isHeadless)
        else { throw current.corrupt("record \(record.kind) at position \(recordsInSegment) of its segment") }
        if record.kind == .checksum || !knowsChecksum {
            // What nothing comes before cannot be compared: it is taken, and the next record proves it.
            guard !knowsChecksum || record.checksum == checksum else {
                throw current.corrupt("checksum does not match the previous segment")
            }
            checksum = record.checksum
            knowsChecksum = true
            return step
        }
        let updated = CRC32C.update(checksum, record.data)
        guard updated == record.checksum else { return try current.refuse(record) }
        checksum = updated
        return step
    }

    private mutating func endSegment(_ tail: Tail) throws(WALError) {
        let isLast = position + 1 == segments.count
        let isBare = recordsInSegment == 0 || (recordsInSegment == 1 && !isHeadless)
        if isBare {
            guard isLast, segments.count > 1 else { throw current.corrupt("segment without a header") }
            guard try current.isUnused() else { throw current.corrupt("the start of the segment is missing, but data follows") }
        }
        if isLast {
            endOffset = isBare ? 0 : current.offset
            self.tail = isBare ? .torn(reason: "segment without a header") : tail
        } else {
            if case .torn(let reason) = tail { throw current.corrupt("\(reason), but more segments follow") }
            position += 1
            recordsInSegment = 0
            reportAt = LogReader.reportInterval
            current = try SegmentReader(file: segments[position].file, path: segments[position].path)
        }
        progressed.segment = min(position + 1, segments.count)
        progress(progressed)
    }

    private mutating func report() {
        progressed.segment = position + 1
        progressed.offset = current.offset
        guard current.offset >= reportAt else { return }
        reportAt = current.offset + LogReader.reportInterval
        progress(progressed)
    }
}

/// How far reading has come.
public struct ReplayProgress: Equatable, Sendable {
    /// The segment being read, from 1.
    public var segment = 1
    public let segments: Int
    /// Bytes of it read so far.
    public var offset = 0

    init(segments: Int) { self.segments = segments }
}
