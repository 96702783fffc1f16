import CommandLine
import DataFiles
import Host
import MVCC
import Member
import PageStore
import Records

/// Makes a cluster of one member out of a copy of a stopped member's data, with its whole log applied.
public struct RecoveredData: Sendable {
    /// Turns without progress, after which the replay gives up.
    private static let idleTurns: Int = 10_000

    public private(set) var revision: Int64 = 0
    public private(set) var warnings: [String] = []

    /// Needs a member's stack. The source is only read.
    /// - Parameter revisionBump: positive if clients may have seen writes that this data lacks.
    public init(
        from source: DataDirectory, into target: DataDirectory, on disk: any Disk, as member: MemberRecord, revisionBump: Int64
    )
        throws
    {
        for (from, to) in [(source.snapshotPath, target.snapshotPath), (source.walPath, target.walPath)] {
            try disk.createDirectory(to, permissions: 0o700)
            let names: [String] = try disk.list(from).filter {
                $0 == "db" || [".wal", ".snap", ".snap.db"].contains(where: $0.hasSuffix)
            }
            for name in names { try Self.copy(from + "/" + name, to: to + "/" + name, on: disk) }
        }
        if try disk.exists(source.originPath) { try Self.copy(source.originPath, to: target.originPath, on: disk) }
        try applyLog(of: target, on: disk)
        try disk.removeTree(target.walPath)
        for name in try disk.list(target.snapshotPath) where name != "db" { try disk.remove(target.snapshotPath + "/" + name) }
        try Self.clearAlarms(target.pageFilePath, on: disk)
        let (raised, overflows) = revision.addingReportingOverflow(revisionBump)
        revision = overflows ? .max : raised
        try SnapshotRestoration.adopt(target, on: disk, as: member, revision: revisionBump > 0 ? revision : nil)
    }

    private static func copy(_ path: String, to targetPath: String, on disk: any Disk) throws {
        let source: any DiskFile = try disk.open(path, .readOnly)
        defer { source.close() }
        let target: any DiskFile = try disk.open(targetPath, .createNew(permissions: 0o600))
        defer { target.close() }
        try SnapshotRestoration.forEachPiece(of: source, source.size()) { try target.write($0, at: $1) }
        try target.sync()
    }

    /// Time stands still until the log is applied, so that no lease expires.
    private mutating func applyLog(of directory: DataDirectory, on disk: any Disk) throws {
        var settings: MemberSettings = DirectoryCheck.dryRun(directory, on: disk).settings
        settings.corruption.verifiesAtStart = false
        var opening = MemberOpening(settings: settings, disk: disk, directory: directory, initialMembers: [], salt: 0)
        opening.forcesNewCluster = true
        let opened: OpenedMember = try opening.open()
        let committer = PageCommitter(opened.pageFile)
        defer { committer.file.close() }
        var (now, inbox, idle): (Instant, Inbox, Int) = (Instant(nanoseconds: 0), Inbox(), 0)
        let member = try Member(opened, now: now)
        while idle < Self.idleTurns {
            let before: UInt64 = member.status.appliedIndex
            let output: TurnOutput = try member.turn(inbox, now: now)
            inbox = Inbox()
            if let group = output.commit { inbox.commits.append(try committer.commit(group)) }
            let status: MemberStatus = member.status
            if output.isReadyToStop, let published = output.published {
                revision = published.view.currentRevision
                if status.isKnownCorrupt {
                    warnings.append("the old cluster had raised the CORRUPT alarm against this member's data")
                }
                return try member.close()
            }
            idle = status.appliedIndex > before ? 0 : idle + 1
            guard status.appliedIndex >= status.commitIndex else { continue }
            member.prepareToStop(now: now)
            now = now + .milliseconds(1)
        }
        throw CommandFailure("the log of \(directory.path) could not be applied beyond entry \(member.status.appliedIndex)")
    }

    /// The alarms name the old members.
    private static func clearAlarms(_ path: String, on disk: any Disk) throws {
        let file: PageFile = try PageFile.open(disk: disk, path: path)
        defer { file.close() }
        let transaction = try file.beginWrite()
        try transaction.clearAlarms()
        try transaction.commit()
    }
}
