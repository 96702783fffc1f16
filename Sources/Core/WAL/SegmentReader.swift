import Bytes
import Glibc
import Host
import Records

/// Reads one segment's records in order through a buffer of bounded size.
struct SegmentReader: ~Copyable {
    /// Disk sectors are written whole or not at all; etcd's rule for torn writes rests on it.
    static let sectorSize = 512
    static let chunkSize = 1 << 20

    /// What the next bytes of a segment are.
    enum Step {
        /// A record whose shape is right; its checksum is the caller's to compare. The data is borrowed until the next step.
        case record(LogRecord)
        /// Nothing more: the end of the file or space set aside and never written.
        case end
        /// The writer was killed inside this record, if it was the last one.
        case torn(reason: String)
    }

    let path: String
    let size: Int
    private let file: any DiskFile
    /// Where the next record starts: the end of the last good one.
    private(set) var offset = 0
    /// Bytes of the record last handed out, with its frame.
    private var frameLength = 0
    private var buffer: UnsafeMutableRawBufferPointer
    /// The part of the file that `buffer` holds.
    private var buffered = 0..<0

    /// These read as bytes of 0xff, which look neither like a record nor like unwritten space.
    var badBlocks: BadBlocks

    typealias Patch = (offset: Int, bytes: [UInt8])
    /// These are read in place of the file's bytes. A later one covers an earlier one.
    private(set) var patches: [Patch]

    /// - Parameter limit: the file counts as ending here.
    init(file: any DiskFile, path: String, limit: Int = .max, chunkSize: Int = Self.chunkSize) throws(WALError) {
        // First, because Swift 6.2 fails to compile a throw after some of a noncopyable struct's references are set,
        // also by a default value.
        size = try onDisk(path) { () throws(DiskError) in min(try file.size(), limit) }
        self.file = file
        self.path = path
        badBlocks = BadBlocks()
        patches = []
        buffer = .allocate(byteCount: min(chunkSize, max(size, 16)), alignment: 16)
    }

    deinit { buffer.deallocate() }

    func corrupt(_ reason: String) -> WALError { .corrupt(file: path, offset: offset, reason: reason) }

    /// Accepts the record that ``next()`` gave last.
    mutating func advance() {
        offset += frameLength
        frameLength = 0
    }

    /// `position` is the start of a record.
    mutating func seek(to position: Int) { (offset, frameLength) = (position, 0) }

    mutating func overlay(_ patches: [Patch]) {
        self.patches = patches
        buffered = 0..<0
    }

    mutating func next() throws(WALError) -> Step {
        guard offset < size else { return .end }
        guard size - offset >= 8 else {
            return try load(offset..<size).allSatisfy { $0 == 0 } ? .end : .torn(reason: "file ends inside a length field")
        }
        let lengthField = try load(offset..<offset + 8).loadUnaligned(as: UInt64.self).littleEndian
        if lengthField == 0 { return try endOfRecords() }
        let length = Int(lengthField & 0xff_ffff_ffff_ffff)
        let padding = -length & 7
        guard lengthField >> 56 == (padding == 0 ? 0 : UInt64(0x80 | padding)) else {
            if lengthField >> 56 == 0, try isUnwritten(from: offset + 8) { return .torn(reason: "truncated length field") }
            throw corrupt("invalid length field \(String(lengthField, radix: 16))")
        }
        guard length + padding <= size - offset - 8 else {
            // It goes on past the end of the file: cut off there, or its length is wrong.
            return try refuse(UnsafeRawBufferPointer(rebasing: try load(offset..<size)[8...]), frameLength: length)
        }
        frameLength = 8 + length + padding
        let frame = try load(offset..<offset + frameLength)
        guard UnsafeRawBufferPointer(rebasing: frame[(8 + length)...]).allSatisfy({ $0 == 0 }) else {
            throw corrupt("nonzero padding")
        }
        return try decode(UnsafeRawBufferPointer(rebasing: frame[8..<8 + length]))
    }

    private func decode(_ bytes: UnsafeRawBufferPointer) throws(WALError) -> Step {
        do {
            let record = try LogRecord(decoding: bytes)
            if record.length == bytes.count { return .record(record) }
        } catch {
            // The length that the record gives itself tells below what is wrong.
        }
        return try refuse(bytes, frameLength: bytes.count)
    }

    /// A frame that does not hold its record: torn or corrupt.
    ///
    /// When the record's own head can be read and wants another length, one of the two lengths is corrupt, unless the head
    /// goes over into a sector that was not written.
    private func refuse(_ bytes: UnsafeRawBufferPointer, frameLength: Int) throws(WALError) -> Step {
        let reason = "record of \(frameLength) bytes, but the file has only \(size - offset - 8) left"
        let extent: (record: Int, head: Int)
        do {
            extent = try LogRecord.extent(startingWith: bytes)
        } catch .truncated where bytes.count < frameLength {
            return .torn(reason: reason)
        } catch {
            return try tornOrCorrupt(bytes, "\(error)")
        }
        if extent.record == frameLength { return .torn(reason: reason) }
        // Cut off inside the head's own length, which then reads as another one: nothing follows it.
        if bytes[extent.head...].allSatisfy({ $0 == 0 }) { return try tornOrCorrupt(bytes, "truncated header") }
        let head = UnsafeRawBufferPointer(rebasing: bytes[..<extent.head])
        return try tornOrCorrupt(head, "record of \(extent.record) bytes in a frame of \(frameLength)")
    }

    /// A record whose checksum is wrong: torn or corrupt.
    func refuse(_ record: LogRecord) throws(WALError) -> Step {
        let start = offset - buffered.lowerBound + 8
        let bytes = UnsafeRawBufferPointer(rebasing: buffer[start..<start + record.length])
        return try tornOrCorrupt(bytes, "checksum mismatch")
    }

    /// A write was torn when a sector that the record covers holds nothing but zeros, as space set aside does.
    private func tornOrCorrupt(_ record: UnsafeRawBufferPointer, _ reason: String) throws(WALError) -> Step {
        var position = 0
        while position < record.count {
            let sectorRest = SegmentReader.sectorSize - (offset + 8 + position) % SegmentReader.sectorSize
            let part = record[position..<min(position + sectorRest, record.count)]
            if part.allSatisfy({ $0 == 0 }) { return .torn(reason: reason) }
            position += part.count
        }
        throw corrupt(reason)
    }

    /// Nothing but zeros up to the end of the sector: a write that was cut off before here left them.
    private mutating func isUnwritten(from position: Int) throws(WALError) -> Bool {
        guard position < size else { return true }
        let sectorEnd = (position / SegmentReader.sectorSize + 1) * SegmentReader.sectorSize
        return try load(offset..<min(sectorEnd, size))[(position - offset)...].allSatisfy { $0 == 0 }
    }

    /// A length of zero ends the records, unless its own sector goes on: sectors are never written in part.
    private mutating func endOfRecords() throws(WALError) -> Step {
        let sectorEnd = (offset / SegmentReader.sectorSize + 1) * SegmentReader.sectorSize
        let rest = try load(offset..<min(sectorEnd, size))
        guard rest.allSatisfy({ $0 == 0 }) else { throw corrupt("length of zero before more data in the same sector") }
        return .end
    }

    /// Whether nothing was ever written behind the first sector, which the head of a segment fits into.
    mutating func isUnused() throws(WALError) -> Bool { try holdsNothing(from: SegmentReader.sectorSize, before: size) }

    mutating func holdsNothing(from start: Int, before limit: Int) throws(WALError) -> Bool {
        for position in stride(from: start, to: limit, by: SegmentReader.chunkSize) {
            guard try isZero(position..<min(position + SegmentReader.chunkSize, limit)) else { return false }
        }
        return true
    }

    /// Where the record after an unreadable one may start. Its value is skipped if its length is known, because it may look like records.
    mutating func endOfUnreadableRecord(at start: Int) throws(WALError) -> Int { try frame(at: start)?.end ?? start + 8 }

    /// The first well-formed record at or after `start` and before `limit`, borrowed until the next call. Its checksum is not compared.
    mutating func findRecord(from start: Int, before limit: Int) throws(WALError) -> (record: LogRecord, offset: Int, end: Int)? {
        var position = start
        while position + 8 <= limit {
            let sectorEnd = min((position / SegmentReader.sectorSize + 1) * SegmentReader.sectorSize, size)
            if try isZero(position..<sectorEnd) {
                position = sectorEnd
            } else if let (length, end) = try frame(at: position) {
                let bytes = try load(position + 8..<position + 8 + length)
                if let record = try? LogRecord(decoding: bytes) { return (record, position, end) }
                position += 8
            } else {
                position += 8
            }
        }
        return nil
    }

    /// The frame at `start`, if it fits the file and its length equals the one in its record's head.
    private mutating func frame(at start: Int) throws(WALError) -> (length: Int, end: Int)? {
        guard size - start > 8 else { return nil }
        let head = try load(start..<min(start + 40, size))
        let length = Int(head.loadUnaligned(as: UInt64.self).littleEndian & 0xff_ffff_ffff_ffff)
        let end = start + 8 + length + (-length & 7)
        guard length > 0, end <= size,
            (try? LogRecord.extent(startingWith: UnsafeRawBufferPointer(rebasing: head[8...])))?.record == length
        else { return nil }
        return (length, end)
    }

    private mutating func isZero(_ range: Range<Int>) throws(WALError) -> Bool {
        let bytes = try load(range)
        // The first byte is zero and every byte equals the next one; both operands lie inside `bytes`.
        guard let base = bytes.baseAddress, !bytes.isEmpty else { return true }
        return bytes[0] == 0 && memcmp(base, base + 1, bytes.count - 1) == 0
    }

    /// A part of the file, borrowed until the next load. The buffer grows to the longest record, which no file exceeds.
    mutating func load(_ range: Range<Int>) throws(WALError) -> UnsafeRawBufferPointer {
        if range.lowerBound < buffered.lowerBound || range.upperBound > buffered.upperBound {
            try fill(from: range.lowerBound, count: range.count)
        }
        let start = range.lowerBound - buffered.lowerBound
        return UnsafeRawBufferPointer(rebasing: buffer[start..<start + range.count])
    }

    private mutating func fill(from start: Int, count: Int) throws(WALError) {
        if buffer.count < count {
            buffer.deallocate()
            buffer = .allocate(byteCount: count, alignment: 16)
        }
        let target = UnsafeMutableRawBufferPointer(rebasing: buffer[0..<min(buffer.count, size - start)])
        let range: Range<Int> = start..<start + target.count
        var position: Int = start
        for bad in badBlocks.ranges.map({ $0.clamped(to: range) }) where !bad.isEmpty {
            try read(at: position, into: target[position - start..<bad.lowerBound - start])
            target[bad.lowerBound - start..<bad.upperBound - start].initializeMemory(as: UInt8.self, repeating: 0xff)
            position = bad.upperBound
        }
        try read(at: position, into: target[(position - start)...])
        for (offset, bytes) in patches {
            let part: Range<Int> = (offset..<offset + bytes.count).clamped(to: range)
            guard !part.isEmpty else { continue }
            target[part.lowerBound - start..<part.upperBound - start].copyBytes(
                from: bytes[part.lowerBound - offset..<part.upperBound - offset])
        }
        buffered = range
    }

    /// `part` is of ``buffer``.
    private func read(at start: Int, into part: Slice<UnsafeMutableRawBufferPointer>) throws(WALError) {
        let file: any DiskFile = file
        let count: Int = try onDisk(path) { () throws(DiskError) in try file.read(at: start, into: .init(rebasing: part)) }
        guard count == part.count else {
            throw .corrupt(file: path, offset: start + count, reason: "file is shorter than its size of \(size) bytes")
        }
    }
}
