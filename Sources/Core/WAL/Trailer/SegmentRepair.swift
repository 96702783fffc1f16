import Bytes
import Host

/// Restores a damaged block of a segment from a trailer. The chain of checksums finds the block, and confirms the result.
struct SegmentRepair: ~Copyable {
    /// The start of a record, with all records before it intact.
    private struct Position {
        var offset: Int = 0
        var chain = RecordChain()
    }

    /// A damaged head of a record may reach so far.
    private static let longestHead: Int = 48
    private static let blockSize: Int = WriteAheadLog.pageSize

    private let segment: OpenSegment
    private let slots: [TrailerSlot]
    private var reader: SegmentReader

    /// Returns the place of the damage if it has restored records.
    /// - Parameter slots: the newest first.
    static func run(on segment: OpenSegment, _ slots: [TrailerSlot], _ disk: any Disk) throws(WALError) -> FileDamage? {
        func attempt(_ bad: BadBlocks) throws(WALError) -> FileDamage? {
            var reader = try SegmentReader(file: segment.file, path: segment.path)
            reader.badBlocks = bad
            let size: Int = reader.size
            var repair = SegmentRepair(segment: segment, slots: slots.filter { $0.end <= size }, reader: reader)
            return try repair.isIntact() ? nil : try repair.restore()
        }
        do { return try attempt(BadBlocks()) } catch {
            guard case .disk(let cause) = error, cause.isFailedRead else { throw error }
        }
        segment.file.adviseRandomAccess()
        return try attempt(try onDisk { () throws(DiskError) in try BadBlocks(of: segment.path, on: disk) })
    }

    /// Much faster than reading the records.
    private mutating func isIntact() throws(WALError) -> Bool {
        let newestParity: TrailerSlot? = slots.first { !$0.place.isCopy }
        for slot in slots where slot.place.isCopy || slot.place == newestParity?.place {
            if try difference(from: slot).contains(where: { $0 != 0 }) { return false }
        }
        return true
    }

    /// The bits that have changed, if all of them lie in one block.
    private mutating func difference(from slot: TrailerSlot) throws(WALError) -> [UInt8] {
        var parity: BlockParity = slot.parity
        try parity.add(parity.start..<slot.end, from: &reader)
        return parity.bytes
    }

    private mutating func restore() throws(WALError) -> FileDamage? {
        let damage: Int = try endOfRecords(from: Position()).offset
        guard slots.contains(where: { $0.end > damage }) else { return nil }
        let zeros: [SegmentReader.Patch] = reader.badBlocks.ranges.map { ($0.lowerBound, Array(repeating: 0, count: $0.count)) }
        let copies: [SegmentReader.Patch] = slots.filter(\.place.isCopy).map {
            ($0.parity.start, Array($0.parity.bytes.prefix($0.end - $0.parity.start)))
        }
        reader.overlay(zeros + copies)
        var end: Position = try endOfRecords(from: Position())
        // The newest slot may belong to a sync that has not finished.
        for slot in slots where !slot.place.isCopy && slot.end > end.offset {
            end = try restoreBlock(after: end, from: slot) ?? end
        }
        guard end.offset > damage else { return nil }
        try writePatches(before: end.offset)
        return FileDamage(path: segment.path, offset: damage, reason: "records were missing or damaged")
    }

    /// Tries each block of the first unreadable record. Returns the new end of the records.
    private mutating func restoreBlock(after intact: Position, from slot: TrailerSlot) throws(WALError) -> Position? {
        let changes: [UInt8] = try difference(from: slot)
        let earlier: [SegmentReader.Patch] = reader.patches
        let recordEnd: Int = max(try reader.endOfUnreadableRecord(at: intact.offset), intact.offset + Self.longestHead)
        // Only the second record shows that the checksum at the head of the segment is wrong.
        let start: Position = intact.offset < Self.blockSize ? Position() : intact
        for block in stride(from: Self.block(at: intact.offset), to: min(recordEnd, slot.end), by: Self.blockSize) {
            let present: [UInt8] = Array(try reader.load(block..<min(block + Self.blockSize, slot.end)))
            reader.overlay(earlier + [(block, zip(present, changes).map(^))])
            let end: Position = try endOfRecords(from: start)
            if end.offset >= slot.end { return end }
            reader.overlay(earlier)
        }
        return nil
    }

    private mutating func endOfRecords(from start: Position) throws(WALError) -> Position {
        var intact: Position = start
        var chain: RecordChain = start.chain
        reader.seek(to: start.offset)
        do throws(WALError) {
            while case .record(let record) = try chain.next(&reader) {
                _ = try RecordContent(LocatedRecord(record: record, path: segment.path, offset: reader.offset))
                reader.advance()
                intact = Position(offset: reader.offset, chain: chain)
            }
        } catch {
            guard case .corrupt = error else { throw error }
        }
        return intact
    }

    /// It writes whole blocks, because writing a part of an unreadable one would fail.
    private mutating func writePatches(before end: Int) throws(WALError) {
        let file: any DiskFile = segment.file
        for patch in reader.patches where patch.offset <= end {
            let start: Int = Self.block(at: patch.offset)
            let limit: Int = min(Self.block(at: patch.offset + patch.bytes.count + Self.blockSize - 1), reader.size)
            // It is borrowed until the next load.
            let bytes: UnsafeRawBufferPointer = try reader.load(start..<limit)
            try onDisk(segment.path) { () throws(DiskError) in try file.write(bytes, at: start) }
        }
        try onDisk(segment.path) { () throws(DiskError) in try file.syncData() }
    }

    private static func block(at offset: Int) -> Int { offset / blockSize * blockSize }
}

extension WriteAheadLog {
    public enum RepairableSegment {
        /// It is repaired only if its trailer covers all that was acknowledged, because a partial repair would hide the damage.
        case last
        /// It is worth reading only after an error.
        case previous
    }

    /// Restores a damaged block, and returns the place of the damage. The log must not be open.
    public static func repair(_ segment: RepairableSegment, _ disk: any Disk, _ directory: String) throws(WALError) -> FileDamage?
    {
        let count: Int = segment == .last ? 1 : 2
        let segments: [OpenSegment] = try open(SegmentName.list(disk, directory).suffix(count), disk, directory, writable: true)
        defer { for segment in segments { segment.file.close() } }
        guard segments.count == count, let trailer = try StoredTrailer(of: segments[count - 1]) else { return nil }
        let slots: [TrailerSlot] =
            switch segment {
            case .last: trailer.newest.state.isComplete ? trailer.slots : []
            case .previous: [trailer.previousSegment].compactMap(\.self)
            }
        return try SegmentRepair.run(on: segments[0], slots, disk)
    }
}
