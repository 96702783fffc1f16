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

    /// The other members are a majority without this one.
    var hasVoteOfOthers: Bool { log.others.count >= 2 }

    /// Whether ``rebuild(_:progress:)`` is tried first.
    /// - Parameter canRun: the page file may still open, which is then tried before anything but a majority's copy.
    public func triesRebuilding(canRun: Bool) -> Bool { !hasVoteOfOthers && !canRun }

    /// Whether a ``PageFileRecovery`` has a chance.
    public func triesCopying(canRun: Bool) -> Bool { hasVoteOfOthers || !canRun && !log.others.isEmpty }

    /// Puts a copy in the page file's place. Returns the path of the damaged file, which replaces that of an earlier repair.
    public func install(_ received: ArrivedDatabase, from source: MemberID, _ settings: MemberSettings) throws(MemberFailure)
        -> String
    {
        var database: ArrivedDatabase = received
        // Without a quorum, the source may lag behind this member's newest snapshot.
        if database.index < log.snapshotIndex {
            do throws(RepairProblem) {
                database = try PageFileRebuild(self, settings).advance(through: log.snapshotIndex) {
                    try files.disk.rename(received.path, to: $0)
                }
            } catch { throw .pageFile("the copy has applied entries up to \(received.index), and \(error)") }
        }
        do throws(DiskError) {
            try PageFileOrigin(source: source, repairedThrough: database.index, isAutomatic: true).write(
                files.disk, files.directory)
            return try files.install(database.path, keeping: .damaged) ?? ""
        } catch {
            throw .disk(error)
        }
    }

    /// Rebuilds the page file from the member's own files, if that provably loses nothing. Returns the path of the damaged file.
    public func rebuild(_ settings: MemberSettings, progress: @escaping (LogIndex) -> Void = { _ in }) throws(RepairProblem)
        -> String
    {
        let rebuild = PageFileRebuild(self, settings, progress: progress)
        guard !rebuild.damaged.states.isEmpty else {
            throw RepairProblem(reason: "nothing in the page file is readable, so a rebuilt one cannot be compared with it")
        }
        let database: ArrivedDatabase = try rebuild.fromOwnFiles().database
        do { return try files.install(database.path, keeping: .damaged) ?? "" } catch { throw RepairProblem(reason: "\(error)") }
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
