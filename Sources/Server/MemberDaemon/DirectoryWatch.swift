import Host
import LinuxHost
import Member
import Records

/// Notices that the data directory was deleted or replaced under the running member.
///
/// The member's files stay open, so nothing fails: what it writes from then on goes into files that no start will find.
struct DirectoryWatch {
    private let disk: any Disk
    private let directory: DataDirectory
    private let folders: [HeldPath]
    private var pageFile: HeldPath?
    /// Only the oldest segments of the log are removed in good order.
    private var newestSegment = ""

    init(_ disk: any Disk, _ directory: DataDirectory) {
        self.disk = disk
        self.directory = directory
        folders = [directory.snapshotPath, directory.walPath].compactMap { HeldPath($0) }
        pageFile = HeldPath(directory.pageFilePath)
    }

    /// Another member's database has taken the page file's place.
    mutating func pageFileWasReplaced() { pageFile = HeldPath(directory.pageFilePath) }

    /// A path that no longer leads to what the member writes; nil while all is well.
    mutating func lostPath() -> String? {
        if let folder = folders.first(where: \.isGone) { return folder.path }
        if let pageFile, pageFile.isGone { return pageFile.path }
        guard let names = try? disk.list(directory.walPath) else { return nil }
        let newest = names.last { $0.hasSuffix(".wal") } ?? ""
        guard newest >= newestSegment else { return "\(directory.walPath)/\(newestSegment)" }
        newestSegment = newest
        return nil
    }
}
