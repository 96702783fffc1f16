import Host
import Raft
import Records

/// One pass over a running member's WAL and snapshot files, which reads them from the disk and checks them. It opens the files itself,
/// so it may run on any thread.
public struct FileScrub: Sendable {
    public private(set) var damage: [FileDamage] = []
    public private(set) var bytesRead: Int = 0

    private let disk: any Disk
    private let directory: String
    private let snapshotDirectory: String
    /// The end of the synced records when the pass began.
    private let end: (name: SegmentName, offset: Int)
    /// A snapshot file without a marker may be unfinished.
    private var markedSnapshots: Set<LogIndex>
    /// Those that remain; nil until they have been listed.
    private var segments: [SegmentName]?
    private var offset: Int = 0
    private var chain = RecordChain()

    public init(_ log: borrowing WriteAheadLog, _ snapshots: SnapshotDirectory, newestSnapshot: LogIndex) {
        (disk, directory, snapshotDirectory) = (log.disk, log.directory, snapshots.path)
        end = (log.segments[log.segments.count - 1].name, log.syncedOffset)
        markedSnapshots = [newestSnapshot]
    }

    /// Reads about `bytes` more. Returns true when the pass is over. A file is skipped after an error that is not damage.
    public mutating func step(bytes: Int) -> Bool {
        if segments == nil { segments = (try? SegmentName.list(disk, directory))?.filter { $0.sequence <= end.name.sequence } }
        guard let name = segments?.first else {
            checkSnapshots()
            // A file that is purged shrinks while it is read.
            damage.removeAll { [disk] in (try? disk.exists($0.path)) != true }
            return true
        }
        do throws(WALError) {
            guard try read(name, bytes: bytes) else { return false }
            chain.beginSegment()
        } catch {
            if case .corrupt(let path, let offset, let reason) = error {
                damage.append(FileDamage(path: path, offset: offset, reason: reason))
            }
            if case .disk(let cause) = error { note(cause) }
            chain = RecordChain()
        }
        segments?.removeFirst()
        offset = 0
        return false
    }

    /// Returns true at the end of the segment.
    private mutating func read(_ name: SegmentName, bytes: Int) throws(WALError) -> Bool {
        let (path, start): (String, Int) = ("\(directory)/\(name)", offset)
        let file: any DiskFile = try onDisk { [disk] () throws(DiskError) in try disk.open(path, .readOnly) }
        defer { file.close() }
        file.adviseRandomAccess()
        var reader = try SegmentReader(file: file, path: path, limit: name == end.name ? end.offset : .max, chunkSize: bytes)
        if start == 0 { file.letGo(of: 0..<reader.size) }
        reader.seek(to: start)
        defer {
            bytesRead += offset - start
            // The old segments would displace the page file from the cache.
            if offset > 0 { file.letGo(of: 0..<offset) }
        }
        while offset - start < bytes {
            switch try chain.next(&reader) {
            case .record(let record):
                let content = try RecordContent(LocatedRecord(record: record, path: path, offset: offset))
                if case .marker(let marker) = content { markedSnapshots.insert(marker.index) }
                reader.advance()
                offset = reader.offset
            case .torn(let reason): throw reader.corrupt(reason)
            // A finished segment is truncated to its records.
            case .end where offset == (name == end.name ? end.offset : reader.size): return true
            case .end: throw reader.corrupt("synced records are missing")
            }
        }
        return false
    }

    private mutating func checkSnapshots() {
        for name in (try? disk.list(snapshotDirectory)) ?? [] {
            guard let index = SnapshotFile.parse(name)?.index, markedSnapshots.contains(index) else { continue }
            let path: String = "\(snapshotDirectory)/\(name)"
            do throws(SnapshotError) {
                let bytes: [UInt8] = try SnapshotFile.read(disk, path, bypassesCache: true)
                bytesRead += bytes.count
                _ = try SnapshotDirectory.decode(bytes, file: path)
            } catch {
                switch error {
                case .corrupt(_, let reason): damage.append(FileDamage(path: path, offset: 0, reason: reason))
                case .disk(let cause): note(cause)
                }
            }
        }
    }

    private mutating func note(_ error: DiskError) {
        guard disk.confirmsDamage(error) else { return }
        damage.append(FileDamage(path: error.path, offset: error.offset ?? 0, reason: FileDamage.unreadable))
    }
}
