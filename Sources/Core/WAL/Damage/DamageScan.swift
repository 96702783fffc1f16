import Host
import Raft
import Records

/// Reads all segments of a log past their damage, and changes none.
public struct DamageScan {
    public private(set) var records: IntactRecords
    public private(set) var damage: [FileDamage] = []
    /// Segments are missing, or a rewrite was interrupted before it had removed the old ones.
    public private(set) var hasSequenceGap: Bool = false
    private let syncedThrough: LogIndex
    private var chain = RecordChain()

    /// - Parameter syncedThrough: a log that stops before this entry is damaged there, even if it looks torn.
    public init(
        _ disk: any Disk, _ directory: String, after start: LogIndex, syncedThrough: LogIndex, progress: (Int) -> Void
    ) throws(WALError) {
        (records, self.syncedThrough) = (IntactRecords(after: start), syncedThrough)
        let names: [SegmentName] = try SegmentName.list(disk, directory)
        for (position, name) in names.enumerated() {
            if position > 0, name.sequence != names[position - 1].sequence + 1 {
                (hasSequenceGap, chain) = (true, RecordChain())
                records.skipGap()
            }
            let path: String = "\(directory)/\(name)"
            let bad: BadBlocks = try onDisk { () throws(DiskError) in try BadBlocks(of: path, on: disk, progress: progress) }
            if let first = bad.ranges.first { note(path, first.lowerBound, FileDamage.unreadable) }
            let file: any DiskFile = try onDisk { () throws(DiskError) in try disk.open(path, .readOnly) }
            defer { file.close() }
            file.adviseRandomAccess()
            let segment = OpenSegment(name: name, path: path, file: file)
            try read(segment, bad, isLast: name == names.last)
            if name == names.last { records.lastAcknowledged = try StoredTrailer(of: segment)?.lastAcknowledged }
        }
    }

    private mutating func read(_ segment: OpenSegment, _ bad: BadBlocks, isLast: Bool) throws(WALError) {
        var reader = try SegmentReader(file: segment.file, path: segment.path)
        reader.badBlocks = bad
        chain.beginSegment()
        while true {
            do throws(WALError) { return try readToEnd(segment, &reader, isLast: isLast) } catch {
                guard case .corrupt(_, let offset, let reason) = error else { throw error }
                note(segment.path, offset, reason)
                records.skipGap()
            }
            guard let found = try reader.findRecord(from: reader.offset, before: reader.size) else {
                chain = RecordChain()
                return
            }
            chain.resume(after: found.record, at: found.offset)
            reader.seek(to: found.end)
        }
    }

    /// Throws at the next damage, with the reader at that place.
    private mutating func readToEnd(_ segment: OpenSegment, _ reader: inout SegmentReader, isLast: Bool) throws(WALError) {
        let isChained: Bool = chain.checksum != nil
        var step: SegmentReader.Step = try chain.next(&reader)
        if case .record(let first) = step, !isChained, first.kind != .checksum {
            throw reader.corrupt("segment without a header")
        }
        while case .record(let record) = step {
            let content = try RecordContent(LocatedRecord(record: record, path: segment.path, offset: reader.offset))
            if case .marker(let marker) = content, chain.recordsInSegment == 3, marker.index == segment.name.firstIndex {
                records.beginLog(at: marker)
            }
            records.take(content)
            reader.advance()
            step = try chain.next(&reader)
        }
        if case .torn(let reason) = step, !isLast || reader.badBlocks.overlap(reader.offset..<reader.size) {
            throw reader.corrupt(reason)
        }
        if chain.isBare, try !reader.isUnused() { throw reader.corrupt("the start of the segment is missing") }
        var later = LaterRecords(gap: reader.offset, lastIndex: records.lastIndex, hardState: records.hardState)
        let next: Int? =
            try isLast
            ? later.proofOfDamage(in: segment, before: reader.size, badBlocks: reader.badBlocks)
            : reader.findRecord(from: reader.offset, before: reader.size)?.offset
        if next != nil || isLast && records.lastIndex < syncedThrough { throw reader.corrupt("synced records are missing") }
    }

    private mutating func note(_ path: String, _ offset: Int, _ reason: String) {
        if damage.last?.path != path { damage.append(FileDamage(path: path, offset: offset, reason: reason)) }
    }
}
