import Host
import Records

/// `member/snap/contradicted`: a leader lacks entries that this member has committed. While the empty file exists, the member exchanges
/// no Raft messages, because a later snapshot would overwrite what may be the last copy of those writes.
public enum ContradictionRecord {
    private static func path(in directory: DataDirectory) -> String { directory.snapshotPath + "/contradicted" }

    public static func exists(_ disk: any Disk, _ directory: DataDirectory) throws(DiskError) -> Bool {
        try disk.exists(path(in: directory))
    }

    static func write(_ disk: any Disk, _ directory: DataDirectory) throws(DiskError) {
        try disk.replace(path(in: directory), with: [], in: directory.snapshotPath)
    }

    static func remove(_ disk: any Disk, _ directory: DataDirectory) throws(DiskError) {
        try disk.removeIfPresent(path(in: directory), in: directory.snapshotPath)
    }
}
