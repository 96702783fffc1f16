import Bytes
import Host
import Raft
import Records

extension WriteAheadLog {
    /// Opens a log for appending after reading it from a snapshot on; ``takeReplay()`` hands out what it held.
    ///
    /// Segments are locked from the one that holds the snapshot's record. A last record that a crash cut off is removed, and
    /// the segment as it was stays behind as `SEGMENT.broken`; whatever else is wrong is an error, and nothing is changed.
    ///
    /// - Parameters:
    ///   - start: the snapshot whose state the caller has, or the empty marker for none. See ``snapshotMarkers(_:_:)``.
    ///   - contradiction: returns a reason if other files prove that the log has lost entries. Called before anything is changed.
    ///   - recordDoubt: has to make ``Replay/doubt`` durable, because the evidence is removed next.
    ///   - progress: called about every MiB and at each segment's end.
    public static func open(
        _ disk: any Disk, _ directory: String, from start: SnapshotMarker, options: Options = Options(),
        contradiction: (Replay) -> String? = { _ in nil }, recordDoubt: (Doubt) throws(DiskError) -> Void = { _ in },
        progress: @escaping (ReplayProgress) -> Void = { _ in }
    ) throws(WALError) -> WriteAheadLog {
        let opened = try openSegments(disk, directory, from: start, writable: true)
        do throws(WALError) {
            let built = try build(directory, opened, from: start, progress)
            if let reason = contradiction(built.replay) { throw .entriesLost(directory: directory, reason: reason) }
            if let doubt = built.replay.doubt { try onDisk { () throws(DiskError) in try recordDoubt(doubt) } }
            return try resume(disk, directory, opened, built, options)
        } catch {
            for segment in opened { segment.file.close() }
            throw error
        }
    }

    /// Reads a log that another process may be writing: no locks, no repair, a torn tail is only reported.
    public static func read(
        _ disk: any Disk, _ directory: String, from start: SnapshotMarker,
        progress: @escaping (ReplayProgress) -> Void = { _ in }
    ) throws(WALError) -> Replay {
        let opened = try openSegments(disk, directory, from: start, writable: false)
        defer { for segment in opened { segment.file.close() } }
        return try build(directory, opened, from: start, progress).replay
    }

    /// All snapshots the log knows of, oldest first, that are not ahead of its last commit index: those that may be started
    /// from. A `.snap` file without its record here was saved just before a crash and does not count.
    ///
    /// - Parameter index: segments that end before this entry are not read.
    public static func snapshotMarkers(_ disk: any Disk, _ directory: String, from index: LogIndex = 0) throws(WALError)
        -> [SnapshotMarker]
    {
        let names = try consecutive(try SegmentName.list(disk, directory), directory)
        guard !names.isEmpty else { throw .segmentMissing(directory: directory, index: 0) }
        let opened = try open(names[(names.lastIndex { $0.firstIndex < index } ?? 0)...], disk, directory, writable: false)
        defer { for segment in opened { segment.file.close() } }
        var reader = try LogReader(opened, progress: { _ in })
        var markers: [SnapshotMarker] = []
        var commit: LogIndex = 0
        while let located = try reader.next() {
            switch located.record.kind {
            case .snapshotMarker: markers.append(try located.decodeMarker())
            case .hardState: commit = try located.decode(HardState.self).commit
            case .checksum, .metadata, .entry: break
            }
        }
        return markers.filter { $0.index <= commit }
    }

    // MARK: Segments

    /// The segments from the one that holds what follows the snapshot, opened.
    private static func openSegments(
        _ disk: any Disk, _ directory: String, from start: SnapshotMarker, writable: Bool
    ) throws(WALError) -> [OpenSegment] {
        let names = try SegmentName.list(disk, directory)
        guard let position = names.lastIndex(where: { $0.firstIndex <= start.index }) else {
            throw .segmentMissing(directory: directory, index: start.index)
        }
        let selected = try consecutive(Array(names[position...]), directory)
        let opened = try open(selected[...], disk, directory, writable: writable)
        if position == 0 { return opened }
        if startsWithHead(opened[0]), try holds(start, opened) { return opened }
        // etcd names a segment after the last entry it read, which after a received snapshot and a restart lies before the
        // snapshot: then the record stands in an earlier segment than the names say. And a segment without a head tells neither whose
        // log it is nor where its checksums begin.
        for segment in opened { segment.file.close() }
        let all = try consecutive(names, directory)
        return try open(all[...], disk, directory, writable: writable)
    }

    /// True as well for a segment that cannot be read: whoever reads it next says why.
    private static func startsWithHead(_ segment: OpenSegment) -> Bool {
        do throws(WALError) {
            var reader = try SegmentReader(file: segment.file, path: segment.path)
            guard case .record(let record) = try reader.next() else { return false }
            return record.kind == .checksum
        } catch {
            return true
        }
    }

    private static func holds(_ marker: SnapshotMarker, _ segments: [OpenSegment]) throws(WALError) -> Bool {
        do throws(WALError) {
            var reader = try LogReader(segments, progress: { _ in })
            while let located = try reader.next() {
                guard located.record.kind == .snapshotMarker else { continue }
                if try located.decodeMarker().index == marker.index { return true }
            }
            return false
        } catch {
            for segment in segments { segment.file.close() }
            throw error
        }
    }

    static func consecutive(_ names: [SegmentName], _ directory: String) throws(WALError) -> [SegmentName] {
        for (previous, next) in zip(names, names.dropFirst()) where next.sequence != previous.sequence &+ 1 {
            throw .sequenceGap(file: "\(directory)/\(next)", expected: previous.sequence &+ 1)
        }
        return names
    }

    static func open(
        _ names: ArraySlice<SegmentName>, _ disk: any Disk, _ directory: String, writable: Bool
    ) throws(WALError) -> [OpenSegment] {
        var opened: [OpenSegment] = []
        do throws(WALError) {
            for name in names {
                let path = "\(directory)/\(name)"
                let file = try onDisk { () throws(DiskError) in try disk.open(path, writable ? .readWrite : .readOnly) }
                opened.append(OpenSegment(name: name, path: path, file: file))
                if writable, try !onDisk(path, { () throws(DiskError) in try file.tryLock(.openFileDescription) }) {
                    throw .locked(file: path)
                }
            }
            return opened
        } catch {
            for segment in opened { segment.file.close() }
            throw error
        }
    }

    // MARK: Reading

    private struct Built {
        var builder: ReplayBuilder
        /// The builder's, with what the trailer adds.
        var replay: Replay
        var trailer: StoredTrailer?
        var checksum: UInt32
        var endOffset: Int
        var lastSegmentSize: Int
        var untruncatedEnd: Int?
    }

    private static func build(
        _ directory: String, _ segments: [OpenSegment], from start: SnapshotMarker,
        _ progress: @escaping (ReplayProgress) -> Void
    ) throws(WALError) -> Built {
        var reader = try LogReader(segments, progress: progress)
        var builder = ReplayBuilder(from: start)
        while let located = try reader.next() { try builder.take(located) }
        let path = segments[segments.count - 1].path
        guard builder.hasMetadata else {
            throw .corrupt(file: segments[0].path, offset: 0, reason: "no metadata record in this or any later segment")
        }
        let ending = try LogEnding(of: segments[segments.count - 1], at: reader.endOffset)
        var later = LaterRecords(gap: reader.endOffset, lastIndex: builder.lastIndex, hardState: builder.replay.hardState)
        if let proof = try later.proofOfDamage(in: segments[segments.count - 1], before: ending.endOfData) {
            let reason = "a synced record is corrupt: valid records follow at offset \(proof)"
            throw .corrupt(file: path, offset: reader.endOffset, reason: reason)
        }
        try builder.finish(file: path, offset: reader.endOffset)
        guard builder.foundStart else {
            throw .snapshotNotFound(directory: directory, index: start.index, term: start.term)
        }
        if case .torn(let reason) = reader.tail {
            builder.markTorn(Replay.TornTail(file: path, offset: reader.endOffset, reason: reason))
        }
        var replay: Replay = builder.replay
        replay.hardState = ending.completing(replay.hardState, highestEntryTerm: builder.highestEntryTerm)
        replay.doubt = try ending.doubt(isTorn: replay.tornTail != nil, term: replay.hardState.term)
        replay.lastAcknowledged = ending.trailer?.lastAcknowledged
        return Built(
            builder: builder, replay: replay, trailer: ending.trailer, checksum: reader.checksum, endOffset: reader.endOffset,
            lastSegmentSize: reader.lastSegmentSize, untruncatedEnd: reader.untruncatedEnd)
    }

    private static func resume(
        _ disk: any Disk, _ directory: String, _ segments: [OpenSegment], _ built: Built, _ options: Options
    ) throws(WALError) -> WriteAheadLog {
        let replay = built.replay
        let last = segments[segments.count - 1]
        // Of a segment that does not even have its head there is nothing to keep.
        let isBare = built.endOffset == 0
        if replay.tornTail != nil, !isBare { try keepBrokenCopy(disk, directory, of: last, size: built.lastSegmentSize) }
        if let end = built.untruncatedEnd { try segments[segments.count - 2].finish(at: end) }
        let size: Int = isBare || options.keepsTrailer ? options.fileSize(holding: built.endOffset) : built.lastSegmentSize
        var trailer: SegmentTrailer?
        var state = SyncState(term: replay.hardState.term, vote: replay.hardState.vote)
        if let recorded = built.trailer?.newest.state {
            state.leader = recorded.term == state.term ? recorded.leader : 0
            state.isComplete = recorded.isComplete
        }
        if options.keepsTrailer {
            trailer = SegmentTrailer(
                fileSize: size, lastIndex: built.builder.lastIndex, previousSegment: built.trailer?.previousSegment)
            try trailer?.addRecords(of: last, before: built.endOffset)
        }
        try settle(last, end: built.endOffset, size: size)
        try onDisk(last.path) { () throws(DiskError) in
            try trailer?.write(state, end: built.endOffset, lastIndex: built.builder.lastIndex, to: last.file)
            try last.file.syncData()
        }
        try removeLeftovers(disk, directory)
        // An earlier life may have ended between a new name and the sync of its directory.
        try onDisk { () throws(DiskError) in
            try disk.syncDirectory(directory)
            try disk.syncDirectory(parentDirectory(of: directory))
        }
        var log = WriteAheadLog(
            disk: disk, directory: directory, metadata: replay.metadata, options: options, segments: segments,
            tailOffset: built.endOffset, encoder: RecordEncoder(checksum: built.checksum), hardState: replay.hardState,
            lastIndex: built.builder.lastIndex, replay: replay)
        log.trailer = trailer
        log.copiesTail = state.isComplete
        log.note(leader: state.leader, of: state.term)
        if isBare {
            try log.writeHead()
        } else {
            if replay.hardState != built.builder.replay.hardState { try log.append(replay.hardState, [], sync: false) }
            try log.syncTail()
        }
        return log
    }

    // MARK: Repair

    private static func keepBrokenCopy(
        _ disk: any Disk, _ directory: String, of segment: OpenSegment, size: Int
    ) throws(WALError) {
        try onDisk { () throws(DiskError) in
            let copy = try disk.open(segment.path + ".broken", .readWriteCreating(permissions: filePermissions))
            defer { copy.close() }
            try copy.setSize(0)
            var chunk = [UInt8](repeating: 0, count: 1 << 20)
            var offset = 0
            while offset < size {
                let read = try chunk.withUnsafeMutableBufferPointer { (buffer) throws(DiskError) in
                    try segment.file.read(at: offset, into: UnsafeMutableRawBufferPointer(buffer))
                }
                guard read > 0 else { break }
                try chunk.withBytes { (bytes) throws(DiskError) in
                    try copy.write(UnsafeRawBufferPointer(rebasing: bytes[..<read]), at: offset)
                }
                offset += read
            }
            try copy.syncData()
            try disk.syncDirectory(directory)
        }
    }

    /// Writes the records that were read again, and makes everything behind them zero. The caller syncs.
    ///
    /// What was read need not be on the disk. After a sync that failed the kernel keeps showing what it could not write, and the next
    /// sync succeeds without writing it. So the end of the log is written again, as much as one life leaves unsynced; all before it was
    /// synced, or nothing would have been written behind it. Remains of a torn write may lie behind a length of zero; records written
    /// over a part of them would look corrupt.
    private static func settle(_ segment: OpenSegment, end: Int, size: Int) throws(WALError) {
        let tail = try readTail(segment, end: end)
        try onDisk(segment.path) { () throws(DiskError) in
            if end < size {
                try segment.file.setSize(end)
                try segment.file.preallocate(size)
            }
            try tail.withBytes { (bytes) throws(DiskError) in try segment.file.write(bytes, at: end - bytes.count) }
        }
    }

    private static func readTail(_ segment: OpenSegment, end: Int) throws(WALError) -> [UInt8] {
        let start = max(0, end - unsyncedLimit) / pageSize * pageSize
        var tail = [UInt8](repeating: 0, count: end - start)
        let read = try onDisk(segment.path) { () throws(DiskError) in
            try tail.withUnsafeMutableBufferPointer { (buffer) throws(DiskError) in
                try segment.file.read(at: start, into: UnsafeMutableRawBufferPointer(buffer))
            }
        }
        guard read == tail.count else {
            throw .corrupt(file: segment.path, offset: start + read, reason: "file was truncated while being read")
        }
        return tail
    }

    /// Segments that were prepared and never used.
    private static func removeLeftovers(_ disk: any Disk, _ directory: String) throws(WALError) {
        try onDisk { () throws(DiskError) in
            for name in try disk.list(directory) where name.hasSuffix(".tmp") { try disk.remove("\(directory)/\(name)") }
        }
    }
}
