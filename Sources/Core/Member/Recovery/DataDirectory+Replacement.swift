import Host
import PageStore
import Raft
import Records
import StoredCluster

/// What both `quorate repair` and a ``SelfReplacement`` do with a stopped member's files.
extension DataDirectory {
    /// The members that the page file lists; none if it cannot be read.
    public func storedMembers(on disk: any Disk) -> [MemberRecord] {
        var options = PageFileOptions()
        // A bad block in a mapping would end the process.
        (options.isReadOnly, options.access) = (true, .read)
        guard let file = try? PageFile.open(disk: disk, path: pageFilePath, options: options) else { return [] }
        defer { file.close() }
        return (try? SmallBuckets.members(file.beginRead())) ?? []
    }

    /// Renames the directories of the log and of the page file. The log goes first: no release starts on a page file without one.
    /// - Returns: their new paths, including those of an interrupted run.
    public func setAside(of member: MemberID, on disk: any Disk) throws(DiskError) -> [String] {
        var kept: [String] = []
        for var path in [walPath, snapshotPath] {
            while path.count > 1, path.hasSuffix("/") { path.removeLast() }
            let first: String = "\(path).damaged-\(MemberIdentity.text(member))"
            kept += try SetAside.move(path, to: first, .numbers { "\(first)-\($0)" }, on: disk)
        }
        return kept
    }
}
