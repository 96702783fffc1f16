import CommandLine
import Glibc
import Host
import LinuxHost
import PageStore

/// Opens page files of members that are stopped, or are about to be.
public struct StoppedFiles {
    public let disk: any Disk
    /// How long another process may take to close a file; nil for ever.
    public let patience: Instant.Span?
    /// Called once for a file that another process has open.
    let tellWaiting: (String) -> Void

    public init(disk: any Disk, patience: Instant.Span?, tellWaiting: @escaping (String) -> Void = { _ in }) {
        (self.disk, self.patience, self.tellWaiting) = (disk, patience, tellWaiting)
    }

    /// Nobody else can open the file for writing until it is closed, and with `forWriting` nobody at all.
    public func open(_ path: String, forWriting: Bool = false) throws(CommandFailure) -> PageFile {
        // For writing a missing file would be made.
        try require(path, "stat")
        var options = PageFileOptions()
        options.isReadOnly = !forWriting
        options.growthStep = 0
        options.readAheadLimit = MemoryLimit.bytes() / 2
        let start = SystemClock.now()
        var isTold = false
        while true {
            do throws(PageFileError) { return try PageFile.open(disk: disk, path: path, options: options) } catch {
                guard error.reason == .lockedByAnotherProcess else { throw CommandFailure(reason: error) }
                if let patience, SystemClock.now() - start >= patience {
                    throw CommandFailure("\(path) is in use by another process: stop the member first")
                }
            }
            if !isTold { tellWaiting(path) }
            isTold = true
            usleep(50_000)
        }
    }

    /// Refuses what is missing in the words of etcd's tools.
    public func require(_ path: String, _ operation: String) throws(CommandFailure) {
        let exists: Bool
        do throws(DiskError) { exists = try disk.exists(path) } catch { throw CommandFailure(reason: error) }
        guard exists else { throw CommandFailure("\(operation) \(path): no such file or directory") }
    }
}
