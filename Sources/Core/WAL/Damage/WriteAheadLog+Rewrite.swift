import Host
import Raft
import Records

/// Replaces all segments with one that holds a snapshot's marker, the entries after it, and the hard state.
///
/// The new segment skips a sequence number. If a crash leaves old segments beside it, the log therefore does not open, and the
/// ``DamageScan`` that follows finds the new one complete.
extension WriteAheadLog {
    /// Unattended repairs must not fill the disk.
    private static let keptBrokenSegments: Int = 3

    /// For a log that is not open. The snapshot's file must be durable.
    public static func rewrite(
        _ disk: any Disk, _ directory: String, from marker: SnapshotMarker, _ replay: Replay, damage: [FileDamage],
        segmentSize: Int
    ) throws(WALError) {
        var options = Options(segmentSize: segmentSize)
        options.keepsTrailer = replay.doubt != nil
        var log = WriteAheadLog(
            disk: disk, directory: directory, metadata: replay.metadata, options: options, segments: [],
            tailOffset: 0, encoder: RecordEncoder(checksum: 0), hardState: replay.hardState)
        if case .entries(let leader)? = replay.doubt { log.note(leader: leader, of: replay.hardState.term) }
        let prepared: PreparedSegment = try log.takeNextSegment()
        try log.replaceSegments(with: prepared, marker, replay.entries, damage)
    }

    /// False if the directory was deleted or replaced: the last segment's path does not lead to the file that this log has locked.
    public var isInPlace: Bool {
        guard let path = segments.last?.path, let file = try? disk.open(path, .readWrite) else { return false }
        defer { file.close() }
        return (try? file.tryLock(.openFileDescription)) == false
    }

    /// Returns false, and changes nothing, if no segment can be allocated. The snapshot's file must be durable.
    public mutating func rewrite(from marker: SnapshotMarker, _ entries: [Entry], damage: [FileDamage]) throws(WALError) -> Bool {
        try sync()
        guard let prepared = try? takeNextSegment() else { return false }
        do { try replaceSegments(with: prepared, marker, entries, damage) } catch {
            failure = failure ?? error
            throw error
        }
        return true
    }

    private mutating func replaceSegments(
        with prepared: PreparedSegment, _ marker: SnapshotMarker, _ entries: [Entry], _ damage: [FileDamage]
    ) throws(WALError) {
        let old: [SegmentName] = try SegmentName.list(disk, directory)
        let name = SegmentName(sequence: (old.last?.sequence ?? 0) + 2, firstIndex: marker.index)
        segments.append(OpenSegment(name: name, path: "\(directory)/\(name)", file: prepared.file))
        try writeWholeLog(marker, entries)
        while segments.count > 1 { segments.removeFirst().file.close() }
        try onDisk { [disk, directory] () throws(DiskError) in
            // Even with --unsafe-no-fsync, because the old segments go away.
            try prepared.file.syncData()
            try disk.rename(prepared.path, to: "\(directory)/\(name)")
            try disk.syncDirectory(directory)
            let earlier: [String] = try disk.list(directory).filter { $0.hasSuffix(".wal.broken") }
            for name in earlier.dropLast(Self.keptBrokenSegments) { try disk.remove("\(directory)/\(name)") }
            for path in old.map({ "\(directory)/\($0)" }) {
                try damage.contains { $0.path == path } ? disk.rename(path, to: path + ".broken") : disk.remove(path)
            }
            try disk.syncDirectory(directory)
        }
    }

    private mutating func writeWholeLog(_ marker: SnapshotMarker, _ entries: [Entry]) throws(WALError) {
        trailer = nil
        encoder = RecordEncoder(checksum: 0)
        lastIndex = entries.last?.index ?? marker.index
        try beginTrailer(holding: marker.encoded().count + entries.spaceInLog)
        // A crash may have torn off the hard state that followed the entries of a new term.
        if case let term = entries.last?.term ?? marker.term, term > hardState.term {
            (hardState.term, hardState.vote) = (term, 0)
        }
        hardState.commit = max(hardState.commit, marker.index)
        encoder.appendChecksum(to: &buffer)
        encoder.append(.metadata, metadata, to: &buffer)
        encoder.append(.snapshotMarker, marker, to: &buffer)
        for entry in entries {
            encoder.append(entry, to: &buffer)
            if buffer.count >= Self.bufferLimit { try flush(upToPage: true) }
        }
        // The second one follows a sync, so that later damage to the entries cannot pass for a torn write.
        for _ in 0..<2 {
            encoder.append(.hardState, hardState, to: &buffer)
            try syncTail()
        }
    }
}
