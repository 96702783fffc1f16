import Host
import PageStore
import Raft
import Records

/// A data directory whose log is sound and whose page file is to be replaced. Holds the page file's lock as long as it exists.
public final class DamagedDirectory {
    public let log: SoundLog
    public let files: PageFileReplacement
    /// The source of the page file, if that is an unverified copy.
    let copiedFrom: MemberID?
    private let lockedFile: any DiskFile

    /// nil without a log. Throws if the log is damaged too, or another process has the directory.
    public init?(_ disk: any Disk, _ directory: DataDirectory, options: PageFileOptions) throws(MemberFailure) {
        guard try directory.hasLog(on: disk) else { return nil }
        files = PageFileReplacement(disk, directory, options: options)
        lockedFile = try directory.lockPageFile(on: disk)
        log = try SoundLog(directory, on: disk)
        copiedFrom = (try? PageFileOrigin.read(disk, directory))?.source
    }

    deinit { lockedFile.close() }

    /// Puts a copy in the page file's place. Returns the path of the damaged file, which replaces that of an earlier repair.
    public func install(_ database: ArrivedDatabase, from source: MemberID) throws(MemberFailure) -> String {
        guard database.index >= log.snapshotIndex else {
            throw .pageFile("the copy has applied entries up to \(database.index), but the WAL starts at \(log.snapshotIndex)")
        }
        do throws(DiskError) {
            try PageFileOrigin(source: source, repairedThrough: database.index, isAutomatic: true).write(
                files.disk, files.directory)
            return try files.install(database.path, keeping: .damaged) ?? ""
        } catch {
            throw .disk(error)
        }
    }
}

extension DataDirectory {
    /// Keeps members and tools out until the file is closed.
    func lockPageFile(on disk: any Disk) throws(MemberFailure) -> any DiskFile {
        do {
            let file: any DiskFile = try disk.open(pageFilePath, .readOnly)
            if try file.tryLock(.flockExclusive) { return file }
        } catch { throw .disk(error) }
        throw .locked("\(pageFilePath) is in use by another process")
    }
}
