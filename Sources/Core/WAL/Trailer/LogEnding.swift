import Host
import Raft

/// Decides what the end of a log that has been read means: whether records may be lost, and which term and vote the member had.
struct LogEnding {
    let trailer: StoredTrailer?
    /// An offset from which the last segment holds only zeros, apart from its trailer.
    let endOfData: Int
    private let segment: OpenSegment
    private let offset: Int

    /// - Parameter offset: the end of the readable records in the last segment.
    init(of segment: OpenSegment, at offset: Int) throws(WALError) {
        // Another writer's records may reach that far, and a value may look like a trailer.
        let trailer: StoredTrailer? = try StoredTrailer(of: segment).flatMap { $0.offset > offset ? $0 : nil }
        endOfData = try onDisk(segment.path) { () throws(DiskError) in try segment.file.endOfData(before: trailer?.offset ?? .max)
        }
        self.trailer = trailer
        self.segment = segment
        self.offset = offset
    }

    /// The log's hard state, with a later term or vote that the trailer or the entries prove.
    func completing(_ logged: HardState, highestEntryTerm: Term) -> HardState {
        var state: HardState = logged
        let recorded: SyncState = trailer?.newest.state ?? SyncState()
        // Term 1 has no votes, and a log without a hard state may have to be bootstrapped again.
        if case let term = max(recorded.term, highestEntryTerm), term > max(state.term, 1) {
            state.term = term
            state.vote = 0
        }
        if state.term == recorded.term, state.vote == 0 { state.vote = recorded.vote }
        return state
    }

    /// Zeros begin at a sector boundary. They therefore leave a torn record, or an end on that boundary, which a writer with a trailer
    /// avoids. An earlier version of a block leaves later records.
    func doubt(isTorn: Bool, term: Term) throws(WALError) -> Doubt? {
        guard let recorded = trailer?.newest.state else { return isTorn ? .everything(voters: []) : nil }
        guard !recorded.isComplete else { return nil }
        if isTorn, try wasNeverWritten() { return nil }
        var reader = try SegmentReader(file: segment.file, path: segment.path, limit: endOfData)
        if !isTorn, offset % SegmentReader.sectorSize != 0, try reader.holdsNothing(from: offset, before: endOfData) {
            return nil
        }
        return .entries(leader: recorded.term == term ? recorded.leader : 0)
    }

    /// Whether the torn record reaches into space that the file system has only allocated, as it does after most interrupted writes of
    /// large values. A sync would have made that space data. One block does not count, because a copy may have turned its zeros into a hole.
    private func wasNeverWritten() throws(WALError) -> Bool {
        var reader = try SegmentReader(file: segment.file, path: segment.path, chunkSize: WriteAheadLog.pageSize)
        let end: Int = try reader.endOfUnreadableRecord(at: offset)
        guard end - offset > WriteAheadLog.pageSize, let limit = trailer?.offset else { return false }
        // Allocated pages count as data while they are cached.
        segment.file.letGo(of: 0..<reader.size)
        return try onDisk(segment.path) { () throws(DiskError) in try segment.file.endOfData(before: limit) }
            + WriteAheadLog.pageSize < end
    }
}
