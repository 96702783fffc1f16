import Bytes
import Host
import Raft
import Records

/// Connects the log with its ``SegmentTrailer``.
extension WriteAheadLog {
    /// For hard states, and the zeros that must precede the trailer.
    private static let spareBytes: Int = 1 << 10

    /// Whether every sync has to bring the trailer up to date, which costs a second write. A change is durable when this returns.
    public mutating func setCopiesTail(_ isOn: Bool) throws(WALError) {
        guard isOn != copiesTail, trailer != nil else { return }
        copiesTail = isOn
        hasUnsynced = true
        try sync()
    }

    /// The next sync records it.
    public mutating func note(leader: MemberID, of term: Term) {
        if leader != 0 { lastLeader = (leader, term) }
    }

    /// 0 if it is unknown.
    public func leader(of term: Term) -> MemberID { lastLeader.term == term ? lastLeader.id : 0 }

    /// For a new last segment, which is to hold at least `bytes` after its head.
    mutating func beginTrailer(holding bytes: Int) throws(WALError) {
        let previous: TrailerSlot? = tailOffset > 0 ? trailer?.finalSlot(end: tailOffset) : nil
        let size: Int = options.fileSize(holding: bytes + metadata.count)
        tailOffset = 0
        zeroedEnd = 0
        guard options.keepsTrailer else { return }
        try onTail { (file) throws(DiskError) in try file.preallocate(size) }
        trailer = SegmentTrailer(fileSize: size, lastIndex: lastIndex, previousSegment: previous)
    }

    mutating func writeTrailer() throws(WALError) {
        let state = SyncState(
            term: hardState.term, vote: hardState.vote, leader: leader(of: hardState.term), isComplete: copiesTail)
        let tail: OpenSegment = segments[segments.count - 1]
        do throws(DiskError) { try trailer?.write(state, end: tailOffset, lastIndex: lastIndex, to: tail.file) } catch {
            try onTail { (_) throws(DiskError) in throw error }
        }
    }

    /// Begins the next segment early if records of this size could reach the trailer.
    mutating func makeSpace(for bytes: Int) throws(WALError) {
        guard let limit = trailer?.offset, tailOffset + buffer.count + bytes + Self.spareBytes > limit else { return }
        try cut(holding: bytes)
    }

    /// Only damage may leave a log with a trailer like that. Before the first hard state, there is none to repeat.
    var endsOnSectorBoundary: Bool {
        (tailOffset + buffer.count) % SegmentReader.sectorSize == 0 && hardState.term > 0 && options.keepsTrailer
    }

    /// Buffers the records so that they do not end on a sector boundary. The filler is the previous hard state. It has to come first,
    /// because ``LaterRecords`` takes any record after a batch as proof of a sync.
    mutating func encodeBatch(_ records: (inout RecordEncoder, inout ByteWriter) -> Void) {
        while true {
            let start: Int = buffer.count
            let chain: RecordEncoder = encoder
            records(&encoder, &buffer)
            guard endsOnSectorBoundary, !hasUnsyncedEntries else { return }
            buffer.truncate(to: start)
            encoder = chain
            encoder.append(.hardState, hardState, to: &buffer)
        }
    }
}

extension [Entry] {
    /// An upper bound, with the longest frame around each entry.
    var spaceInLog: Int { reduce(0) { $0 + $1.data.count + 72 } }
}
