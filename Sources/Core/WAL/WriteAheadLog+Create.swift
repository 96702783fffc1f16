import Bytes
import Glibc
import Host
import Raft
import Records

extension WriteAheadLog {
    static let directoryPermissions: UInt32 = 0o700
    static let filePermissions: UInt32 = 0o600

    /// Whether a directory holds a log.
    public static func exists(_ disk: any Disk, _ directory: String) throws(WALError) -> Bool {
        try !SegmentName.list(disk, directory).isEmpty
    }

    /// Creates a log that is open for appending. It appears at once or not at all: it is made in `DIRECTORY.tmp`, synced, and
    /// renamed. The parent directory must exist.
    ///
    /// - Parameter metadata: an encoded `LogMetadata`, repeated in every segment.
    public static func create(
        _ disk: any Disk, _ directory: String, metadata: [UInt8], options: Options = Options()
    ) throws(WALError) -> WriteAheadLog {
        guard try !exists(disk, directory) else { throw .exists(directory: directory) }
        let name = SegmentName(sequence: 0, firstIndex: 0)
        if try onDisk(nil, { () throws(DiskError) in try disk.exists(directory) }) {
            return try create(name, inside: directory, disk, metadata: metadata, options: options)
        }
        let temporary = directory + ".tmp"
        try onDisk { () throws(DiskError) in
            try disk.removeTree(temporary)
            try disk.createDirectory(temporary, permissions: directoryPermissions)
        }
        do throws(WALError) {
            let file = try onDisk { () throws(DiskError) in
                try disk.open(temporary + "/" + name.description, .createNew(permissions: filePermissions))
            }
            let segment = OpenSegment(name: name, path: directory + "/" + name.description, file: file)
            var log = WriteAheadLog(
                disk: disk, directory: directory, metadata: metadata, options: options, segments: [segment], tailOffset: 0,
                encoder: RecordEncoder(checksum: 0))
            try log.writeFirstSegment()
            try log.moveIntoPlace(from: temporary)
            return log
        } catch {
            // The first error is what counts; what cannot be removed now is removed by the next attempt.
            try? disk.removeTree(temporary)
            throw error
        }
    }

    /// A directory that exists may be a mount point or a link to another disk, so it stays, and only the segment is renamed.
    private static func create(
        _ name: SegmentName, inside directory: String, _ disk: any Disk, metadata: [UInt8], options: Options
    )
        throws(WALError) -> WriteAheadLog
    {
        let prepared: PreparedSegment = try SegmentPreparation(
            disk: disk, path: directory + "/first.tmp", size: options.segmentSize
        ).run()
        let segment = OpenSegment(name: name, path: "\(directory)/\(name)", file: prepared.file)
        var log = WriteAheadLog(
            disk: disk, directory: directory, metadata: metadata, options: options, segments: [segment], tailOffset: 0,
            encoder: RecordEncoder(checksum: 0))
        try log.writeFirstSegment()
        try onDisk { () throws(DiskError) in
            try disk.rename(prepared.path, to: segment.path)
            try disk.syncDirectory(directory)
            try disk.syncDirectory(parentDirectory(of: directory))
        }
        return log
    }

    private mutating func writeFirstSegment() throws(WALError) {
        let size = options.segmentSize
        let path = segments[0].path
        try onTail { (file) throws(DiskError) in try file.preallocate(size) }
        let isLocked = try onDisk(path) { [file = segments[0].file] () throws(DiskError) in
            try file.tryLock(.openFileDescription)
        }
        guard isLocked else { throw .locked(file: path) }
        try beginTrailer(holding: 0)
        encoder.appendChecksum(to: &buffer)
        encoder.append(.metadata, metadata, to: &buffer)
        encoder.append(.snapshotMarker, SnapshotMarker(), to: &buffer)
        try syncTail()
    }

    /// The lock stays held through the rename where the file system allows that. If the rename cannot be made durable, the log goes
    /// away again.
    private mutating func moveIntoPlace(from temporary: String) throws(WALError) {
        let disk = disk
        let directory = directory
        let parent = parentDirectory(of: directory)
        let isRenamed = try onDisk { () throws(DiskError) in
            try disk.syncDirectory(temporary)
            do throws(DiskError) { try disk.rename(temporary, to: directory) } catch {
                guard [EACCES, EPERM, EBUSY].contains(error.code) else { throw error }
                return false
            }
            return true
        }
        if !isRenamed { try renameClosed(from: temporary) }
        do throws(WALError) {
            try onDisk { () throws(DiskError) in try disk.syncDirectory(parent) }
        } catch {
            try? disk.removeTree(directory)
            throw error
        }
    }

    /// SMB shares refuse to rename a directory while a file in it is open.
    private mutating func renameClosed(from temporary: String) throws(WALError) {
        let (disk, directory, path) = (disk, directory, segments[0].path)
        segments[0].file.close()
        let file = try onDisk { () throws(DiskError) in
            try disk.rename(temporary, to: directory)
            return try disk.open(path, .readWrite)
        }
        segments[0].file = file
        guard try onDisk(path, { () throws(DiskError) in try file.tryLock(.openFileDescription) }) else {
            throw .locked(file: path)
        }
    }
}

/// The directory that holds `path`.
func parentDirectory(of path: String) -> String {
    guard let slash = path.lastIndex(of: "/") else { return "." }
    return slash == path.startIndex ? "/" : String(path[..<slash])
}
