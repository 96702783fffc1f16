import Host
import MVCC
import PageStore
import WAL

/// One pass over a running member's WAL and snapshot files, and then over its page file. It may run on any thread.
public struct Scrub: Sendable {
    public private(set) var files: FileScrub
    private(set) var pages = PageScrub()
    /// Damage to the page file that it could not repair.
    public private(set) var failure: PageFileError?
    private var hasReadFiles: Bool = false
    private let disk: any Disk

    init(_ files: FileScrub, on disk: any Disk) {
        self.files = files
        self.disk = disk
    }

    var bytesRead: Int { files.bytesRead + pages.bytesRead }

    /// Returns true when the pass is over. An error that is not damage ends it early.
    /// - Parameter view: the member's newest.
    public mutating func step(_ view: ReadView, bytes: Int) -> Bool {
        guard hasReadFiles else {
            hasReadFiles = files.step(bytes: bytes)
            return false
        }
        do { try view.advance(&pages, diskOperations: DiskOperations.count(bytes: bytes)) } catch {
            if error.isDamage { failure = error }
            if case .disk(let cause) = error.reason, disk.confirmsDamage(cause) { failure = error }
            return true
        }
        return pages.isOver
    }
}
