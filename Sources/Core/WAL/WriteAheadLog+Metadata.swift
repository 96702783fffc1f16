import Host
import Records

extension WriteAheadLog {
    /// The owner of a damaged log, from the newest segment whose metadata record passes its checksum. nil if there is none.
    public static func salvageMetadata(_ disk: any Disk, _ directory: String) -> LogMetadata? {
        let names = (try? SegmentName.list(disk, directory)) ?? []
        for name in names.reversed() {
            let path = "\(directory)/\(name)"
            guard let file = try? disk.open(path, .readOnly) else { continue }
            defer { file.close() }
            if let metadata = try? metadata(of: OpenSegment(name: name, path: path, file: file)) { return metadata }
        }
        return nil
    }

    /// The second record of a segment.
    private static func metadata(of segment: OpenSegment) throws(WALError) -> LogMetadata? {
        // A longer read could fail on a bad block further on.
        segment.file.adviseRandomAccess()
        var reader = try SegmentReader(file: segment.file, path: segment.path, limit: SegmentReader.sectorSize)
        var chain = RecordChain()
        guard case .record = try chain.next(&reader) else { return nil }
        reader.advance()
        guard case .record(let second) = try chain.next(&reader), second.kind == .metadata else { return nil }
        return try? LogMetadata(decoding: second.data)
    }
}
