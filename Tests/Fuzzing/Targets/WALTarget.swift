import Bytes
import EtcdAPI
import Host
import Raft
import Records
import Simulation

@testable import WAL

/// The input describes log segments and a snapshot file. They are read as the offline commands do, and a member starts from them.
///
/// A part whose tag is a ``LogRecordKind`` is a record's data. It gets a valid frame and checksum, so that the decoders behind the
/// checksum are reached. The other tags are those of ``Tag``.
struct WALTarget: FuzzTarget {
    private enum Tag: UInt8 {
        /// Bytes that go into the segment as they are.
        case raw = 0
        /// The name of the next segment.
        case segment = 6
        /// An encoded snapshot.
        case snapshot = 7
    }

    let maximumLength = 16 << 10
    private static let segmentSize = 4096
    private let directory = SingleMember.directory
    private let history: SampleHistory

    init() throws { history = try SampleHistory(snapshotCount: 30, segmentSize: Self.segmentSize) }

    func seeds() throws -> [[UInt8]] {
        let short = FaultyDisk()
        try SingleMember(on: short, segmentSize: Self.segmentSize).propose(SampleHistory.laterRequests)
        return try [short, SampleHistory().disk, history.disk].map { InputPart.join(try parts(of: $0, raw: false)) }
            + [short, history.disk].map { InputPart.join(try parts(of: $0, raw: true)) }
    }

    func run(_ input: [UInt8]) throws {
        let disk = try makeDirectory(InputPart.split(input))
        if let marker = try? WriteAheadLog.snapshotMarkers(disk, directory.walPath).last {
            _ = try? WriteAheadLog.read(disk, directory.walPath, from: marker)
        }
        try SingleMember(on: disk, segmentSize: Self.segmentSize).propose([.put(PutRequest(key: [1], value: [2]))])
    }

    private func makeDirectory(_ parts: [InputPart]) throws -> FaultyDisk {
        let disk = FaultyDisk()
        try disk.createDirectory(directory.walPath, permissions: 0o700)
        try disk.createDirectory(directory.snapshotPath, permissions: 0o700)
        var name = SegmentName(sequence: 0, firstIndex: 0)
        var encoder = RecordEncoder(checksum: 0)
        var segment = ByteWriter()
        for part in parts {
            switch (Tag(rawValue: part.tag), LogRecordKind(rawValue: UInt64(part.tag))) {
            case (.segment, _):
                guard let next = SegmentName(String(decoding: part.bytes, as: UTF8.self)) else { continue }
                if segment.count > 0 { disk.setContents("\(directory.walPath)/\(name)", segment.array()) }
                name = next
                segment = ByteWriter()
            case (.snapshot, _): addSnapshot(part.bytes, to: disk)
            case (_, .checksum): encoder.appendChecksum(to: &segment)
            case (_, let kind?): encoder.append(kind, part.bytes, to: &segment)
            case (_, nil): segment.append(part.bytes)
            }
        }
        disk.setContents("\(directory.walPath)/\(name)", segment.array())
        return disk
    }

    /// With the page file that a start from a snapshot needs.
    private func addSnapshot(_ encoded: [UInt8], to disk: FaultyDisk) {
        let snapshot = try? Snapshot(decoding: encoded)
        let file = snapshot == nil ? encoded : SnapshotEnvelope(checksum: CRC32C.update(0, encoded), data: encoded).encoded()
        let name = SnapshotFile.name(term: snapshot?.term ?? 0, index: snapshot?.index ?? 0)
        disk.setContents("\(directory.snapshotPath)/\(name)", file)
        disk.setContents(directory.pageFilePath, history.pageFile)
    }

    /// The inverse of ``makeDirectory(_:)``.
    private func parts(of disk: FaultyDisk, raw: Bool) throws -> [InputPart] {
        var parts: [InputPart] = []
        for name in try disk.list(directory.snapshotPath) where SnapshotFile.parse(name) != nil {
            let snapshot = try SnapshotDirectory.read(disk, file: "\(directory.snapshotPath)/\(name)")
            parts.append(InputPart(tag: Tag.snapshot.rawValue, bytes: snapshot.encoded()))
        }
        for name in try SegmentName.list(disk, directory.walPath) {
            let file = disk.contents("\(directory.walPath)/\(name)") ?? []
            // The trailer is longer than an input may be.
            let bytes = Array(file.prefix(WALImage.endOfRecords(in: file) + 8))
            parts.append(InputPart(tag: Tag.segment.rawValue, bytes: Array(name.description.utf8)))
            parts += raw ? [InputPart(tag: Tag.raw.rawValue, bytes: bytes)] : try Self.records(in: bytes)
        }
        return parts
    }

    private static func records(in segment: [UInt8]) throws -> [InputPart] {
        try segment.withUnsafeBytes { bytes in
            var records: [InputPart] = []
            var offset = 0
            while offset + 8 < bytes.count, bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self) != 0 {
                let record = try LogRecord(decoding: UnsafeRawBufferPointer(rebasing: bytes[(offset + 8)...]))
                records.append(InputPart(tag: UInt8(record.kind.rawValue), bytes: Array(record.data)))
                offset += 8 + (record.length + 7) & ~7
            }
            return records
        }
    }
}
