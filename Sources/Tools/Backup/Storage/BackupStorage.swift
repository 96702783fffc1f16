import Bytes
import CommandLine
import DataFiles
import Host

/// Where the files of backups are: a directory, or a bucket of an object store. Each cluster has files of its own. A file stands under its
/// name only when all of it is there, and is still there after a power cut.
protocol BackupStorage: AnyObject {
    /// For messages.
    var place: String { get }
    func clusters() throws(CommandFailure) -> [String]
    func names(of cluster: String) throws(CommandFailure) -> [String]
    /// Asks the listing, so it also answers for a file that cannot be read.
    func contains(_ name: String, of cluster: String) throws(CommandFailure) -> Bool
    /// nil if the file is not there.
    func size(of name: String, of cluster: String) throws(CommandFailure) -> Int?
    /// Hands out the content in pieces.
    func read(
        _ name: String, of cluster: String, _ take: (UnsafeRawBufferPointer) throws(CommandFailure) -> Void
    ) throws(CommandFailure)
    func write(_ bytes: [UInt8], as name: String, of cluster: String) throws(CommandFailure)
    /// For the files whose content changes. False if the file exists and the storage forbids overwriting it.
    func replace(_ bytes: [UInt8], as name: String, of cluster: String) throws(CommandFailure) -> Bool
    /// Takes over a finished file, which is gone from its path afterwards.
    func take(_ path: String, as name: String, of cluster: String) throws(CommandFailure)
    /// Returns when none of them can come back. Those that are gone already are passed over.
    func remove(_ names: [String], of cluster: String) throws(CommandFailure)
    /// Announces the next reads in their order, so that remote files can be fetched concurrently. Replaces the previous announcement.
    func prefetch(_ names: [String], of cluster: String)
}

extension BackupStorage {
    func prefetch(_ names: [String], of cluster: String) {}

    func contains(_ name: String, of cluster: String) throws(CommandFailure) -> Bool { try names(of: cluster).contains(name) }

    func replace(_ bytes: [UInt8], as name: String, of cluster: String) throws(CommandFailure) -> Bool {
        try write(bytes, as: name, of: cluster)
        return true
    }
}

/// A directory, with one for each cluster in it.
final class DirectoryStorage: BackupStorage {
    private let disk: any Disk
    private let root: String

    /// What a file is called until all of it is there.
    static let unfinished = ScratchDirectory.unfinished

    init(_ root: String, on disk: any Disk) {
        self.root = root
        self.disk = disk
    }

    var place: String { root }

    func directory(of cluster: String) -> String { root + "/" + cluster }

    func clusters() throws(CommandFailure) -> [String] {
        do throws(DiskError) {
            guard try disk.exists(root) else { return [] }
            // What cannot be listed is no directory.
            return try disk.list(root).filter { !$0.hasPrefix(".") && (try? disk.list(directory(of: $0)))?.isEmpty == false }
        } catch { throw CommandFailure(storage: error) }
    }

    func names(of cluster: String) throws(CommandFailure) -> [String] {
        do throws(DiskError) {
            return try disk.exists(directory(of: cluster)) ? disk.list(directory(of: cluster)) : []
        } catch { throw CommandFailure(storage: error) }
    }

    func size(of name: String, of cluster: String) throws(CommandFailure) -> Int? {
        let path: String = directory(of: cluster) + "/" + name
        do throws(DiskError) {
            guard try disk.exists(path) else { return nil }
            let file: any DiskFile = try disk.open(path, .readOnly)
            defer { file.close() }
            return try file.size()
        } catch { throw CommandFailure(storage: error) }
    }

    func read(
        _ name: String, of cluster: String, _ take: (UnsafeRawBufferPointer) throws(CommandFailure) -> Void
    ) throws(CommandFailure) {
        try FilePieces.read(directory(of: cluster) + "/" + name, on: disk, take)
    }

    func write(_ bytes: [UInt8], as name: String, of cluster: String) throws(CommandFailure) {
        let path = directory(of: cluster) + "/" + name
        do throws(DiskError) { try disk.createDirectory(directory(of: cluster), permissions: 0o700) } catch {
            throw CommandFailure(storage: error)
        }
        do throws(CommandFailure) {
            var file = try GrowingFile(path + Self.unfinished, on: disk, .inSteps)
            defer { file.close() }
            try bytes.withBytes { (bytes) throws(CommandFailure) in try file.append(bytes) }
            try file.finish()
        } catch {
            try? disk.remove(path + Self.unfinished)
            throw error
        }
        try take(path + Self.unfinished, as: name, of: cluster)
    }

    func take(_ path: String, as name: String, of cluster: String) throws(CommandFailure) {
        do throws(DiskError) {
            try disk.rename(path, to: directory(of: cluster) + "/" + name)
            try disk.syncDirectory(directory(of: cluster))
        } catch { throw CommandFailure(storage: error) }
    }

    func remove(_ names: [String], of cluster: String) throws(CommandFailure) {
        guard !names.isEmpty else { return }
        do throws(DiskError) {
            for name in names where try disk.exists(directory(of: cluster) + "/" + name) {
                try disk.remove(directory(of: cluster) + "/" + name)
            }
            try disk.syncDirectory(directory(of: cluster))
        } catch { throw CommandFailure(storage: error) }
    }
}

/// Files from beginning to end, in pieces that fit into memory.
enum FilePieces {
    /// Small enough that compressing one keeps a processor for less than a millisecond.
    private static let size = 128 << 10

    static func read(
        _ path: String, on disk: any Disk, _ take: (UnsafeRawBufferPointer) throws(CommandFailure) -> Void
    ) throws(CommandFailure) {
        let file: any DiskFile
        do throws(DiskError) { file = try disk.open(path, .readOnly) } catch { throw CommandFailure(storage: error) }
        defer { file.close() }
        try read(file, take)
    }

    static func read(_ file: any DiskFile, _ take: (UnsafeRawBufferPointer) throws(CommandFailure) -> Void) throws(CommandFailure)
    {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 16)
        defer { buffer.deallocate() }
        var offset = 0
        while true {
            let count: Int
            do throws(DiskError) { count = try file.read(at: offset, into: buffer) } catch {
                throw CommandFailure(storage: error)
            }
            guard count > 0 else { return }
            offset += count
            try take(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
        }
    }
}
