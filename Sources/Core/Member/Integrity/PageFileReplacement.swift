import Host
import PageStore
import Raft
import Records
import StoredCluster
import WAL

/// A copy of another member's page file that is complete, checked and durable, in the page file's directory.
public struct ArrivedDatabase: Equatable, Sendable {
    public let path: String
    /// The last entry that it has applied.
    public let index: LogIndex
}

/// Why a copy could not be obtained.
public struct RepairProblem: Error, Equatable, Sendable, CustomStringConvertible {
    public let reason: String
    /// Trying again would not help.
    public let isLasting: Bool
    /// It lasts because the other member runs etcd or an earlier release.
    public var isUnsupported: Bool = false

    public init(reason: String, isLasting: Bool = false) { (self.reason, self.isLasting) = (reason, isLasting) }

    public var description: String { reason }
}

/// Receives a copy of another member's page file and puts it in the place of this member's.
///
/// At every moment, and after every crash, the page file's name leads to the old file or to the new one.
public struct PageFileReplacement: Sendable {
    /// The name under which the old file is kept.
    public enum KeptName: Sendable {
        /// The first free `db.replaced-N`.
        case numbered
        /// `db.damaged`, replacing an earlier one: unattended repairs must not fill the disk.
        case damaged
    }

    let disk: any Disk
    let directory: DataDirectory
    let options: PageFileOptions

    public init(_ disk: any Disk, _ directory: DataDirectory, options: PageFileOptions = PageFileOptions()) {
        self.disk = disk
        self.directory = directory
        self.options = options
    }

    /// Stores a copy and checks all its pages. Leaves no file behind if it fails.
    ///
    /// - Parameters:
    ///   - number: distinguishes copies that are received at the same time.
    ///   - mustBeSealed: checksums have to cover all of it.
    ///   - next: returns the chunk at an offset, or nil after the last one.
    public func receive(number: UInt64, mustBeSealed: Bool = false, next: (_ offset: Int) throws -> [UInt8]?) throws
        -> ArrivedDatabase
    {
        // The databases of the leader's snapshots are numbered upwards.
        var file = try SnapshotDirectory(disk, path: directory.snapshotPath).receiveDatabase(at: 0, number: .max - number)
        while let chunk = try next(file.size) { try chunk.withUnsafeBytes { try file.append($0) } }
        let path: String = try file.finishUnnamed()
        do { return ArrivedDatabase(path: path, index: try checkedIndex(of: path, mustBeSealed: mustBeSealed)) } catch {
            discard(path)
            throw error
        }
    }

    private func checkedIndex(of path: String, mustBeSealed: Bool) throws -> LogIndex {
        var options: PageFileOptions = options
        options.isReadOnly = true
        let file = try PageFile.open(disk: disk, path: path, options: options)
        defer { file.close() }
        let pages = try file.beginRead()
        let report = try pages.check()
        guard report.isSound else { throw RepairProblem(reason: "the received database is corrupt: \(report)") }
        guard report.isSealed || !mustBeSealed else { throw RepairProblem(reason: "the received database lacks checksums") }
        return try SmallBuckets.consistentIndex(pages)
    }

    /// A copy that remains is removed at the next start.
    func discard(_ path: String) { try? disk.remove(path) }

    /// Returns the path of the old file; nil if there was none.
    ///
    /// - Parameter path: of the copy, in the page file's directory.
    public func install(_ path: String, keeping name: KeptName) throws(DiskError) -> String? {
        let file = try disk.open(path, .readWrite)
        defer { file.close() }
        try file.sync()
        guard try disk.exists(directory.pageFilePath) else {
            try overwrite(with: path)
            return nil
        }
        let kept: String = try freePath(name)
        try disk.link(directory.pageFilePath, as: kept)
        do throws(DiskError) {
            try disk.syncDirectory(directory.snapshotPath)
            try disk.rename(path, to: directory.pageFilePath)
        } catch {
            // The old file is still the page file.
            try? disk.remove(kept)
            throw error
        }
        try disk.syncDirectory(directory.snapshotPath)
        return kept
    }

    /// Installs a durable copy without keeping the old file.
    func overwrite(with path: String) throws(DiskError) {
        try disk.rename(path, to: directory.pageFilePath)
        try disk.syncDirectory(directory.snapshotPath)
    }

    private func freePath(_ name: KeptName) throws(DiskError) -> String {
        if name == .damaged {
            let path: String = OldData.damagedPageFile.path(beside: directory.pageFilePath)
            if try disk.exists(path) { try disk.remove(path) }
            return path
        }
        var number: Int = 1
        var path: String { OldData.replacedPageFile(number).path(beside: directory.pageFilePath) }
        while try disk.exists(path) { number += 1 }
        return path
    }
}
