import Glibc
import Host
import PageStore
import Raft
import Records
import StoredCluster

/// What both `quorate repair` and a ``SelfReplacement`` do with a stopped member's files.
extension DataDirectory {
    /// The members that the page file lists, or those of the cluster that it has forked from; none if they cannot be read.
    public func storedMembers(on disk: any Disk) -> [MemberRecord] {
        if let members = ForkRecord.members(disk, self) { return members }
        var options = PageFileOptions()
        // A bad block in a mapping would end the process.
        (options.isReadOnly, options.access) = (true, .read)
        guard let file = try? PageFile.open(disk: disk, path: pageFilePath, options: options) else { return [] }
        defer { file.close() }
        return (try? SmallBuckets.members(file.beginRead())) ?? []
    }

    /// Empties the directories of the log and of the page file. They stay, because either may be a mount point or a link to another disk.
    /// The log goes first: no release starts on a page file without one.
    /// - Returns: the directories that hold the files now, including those of an interrupted run.
    public func setAside(of member: MemberID, on disk: any Disk) throws(DiskError) -> [String] {
        var kept: [String] = []
        for path in [walPath, snapshotPath] {
            let beside: String = OldData.damagedMember(member).path(beside: path)
            let inside: String = OldData.damagedMember(member).path(inside: path)
            do { try Self.moveContents(of: path, to: beside, on: disk) } catch {
                guard [EXDEV, EROFS, EACCES, EPERM].contains(error.code) else { throw error }
                // This fails unless it is empty.
                try? disk.remove(beside)
                try Self.moveContents(of: path, to: inside, on: disk)
            }
            for target in [beside, inside] where try disk.exists(target) { kept.append(target) }
        }
        return kept
    }

    private static func moveContents(of source: String, to target: String, on disk: any Disk) throws(DiskError) {
        guard try disk.exists(source) else { return }
        for name in try disk.list(source)
        where name != "lost+found" && OldData(name: name) == nil && !target.hasSuffix("/" + name) {
            try disk.createDirectory(target, permissions: 0o700)
            try SetAside.move("\(source)/\(name)", to: "\(target)/\(name)", .numbers { "\(target)/\(name)-\($0)" }, on: disk)
        }
        // An interrupted run may have moved the last file without a sync.
        try disk.syncDirectory(source)
    }
}
