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

    func decodeEntry() throws(WALError) -> Entry {
        let entry: Entry = try decode(Entry.self)
        guard entry.term > 0, entry.index > 0 else { throw corrupt("entry at index 0 or of term 0") }
        guard entry.index < LogIndex.unreachable else { throw corrupt("entry at index \(entry.index)") }
        guard entry.kind != .configurationChange || !entry.data.isEmpty else {
            throw corrupt("configuration change without data")
        }
        return entry
    }

    /// Requires its three fields, each once, and nothing else.
    func decodeHardState() throws(WALError) -> HardState {
        let state: HardState = try decode(HardState.self)
        guard state.encoded().elementsEqual(record.data) else { throw corrupt("malformed hard state") }
        return state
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
    private var chain = RecordChain()
    /// The checksum of all data read.
    var checksum: UInt32 { chain.checksum ?? 0 }
    /// Set once the last record has been read.
    private(set) var tail: Tail?
    private let progress: (ReplayProgress) -> Void
    private var progressed: ReplayProgress
    private var reportAt = LogReader.reportInterval
    private static let reportInterval = 1 << 20

    /// Where the last good record of the last segment ends; 0 where not even its head is whole.
    private(set) var endOffset = 0
    /// The end of the records in the segment before the last one, if a crash has kept that from being truncated.
    private(set) var untruncatedEnd: Int?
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
            switch try chain.next(&current) {
            case .record(let record):
                let located = LocatedRecord(record: record, path: current.path, offset: current.offset)
                current.advance()
                report()
                return located
            case .end: try endSegment(.clean)
            case .torn(let reason): try endSegment(.torn(reason: reason))
            }
        }
        return nil
    }

    private mutating func endSegment(_ tail: Tail) throws(WALError) {
        let isLast = position + 1 == segments.count
        let isBare = chain.isBare
        if isBare {
            guard isLast, segments.count > 1 else { throw current.corrupt("segment without a header") }
            guard try current.isUnused() else { throw current.corrupt("the start of the segment is missing, but data follows") }
        }
        if isLast {
            endOffset = isBare ? 0 : current.offset
            self.tail = isBare ? .torn(reason: "segment without a header") : tail
        } else {
            if case .torn(let reason) = tail { throw current.corrupt("\(reason), but more segments follow") }
            untruncatedEnd = current.offset < current.size ? current.offset : nil
            position += 1
            chain.beginSegment()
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
