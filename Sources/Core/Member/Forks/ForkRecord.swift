import Host
import Records

/// `member/snap/forked.json`: the report of the cluster that this member has yielded to. While the file exists, the member does not
/// start. It lies beside the page file, so that it moves with the data that it condemns.
public enum ForkRecord {
    private static let largestFile: Int = 16 << 20

    public static func path(in directory: DataDirectory) -> String { directory.snapshotPath + "/forked.json" }

    static func write(_ cluster: HistoryReport, _ disk: any Disk, _ directory: DataDirectory) throws(MemberFailure) {
        do { try disk.replace(path(in: directory), with: cluster.json, in: directory.snapshotPath) } catch { throw .disk(error) }
    }

    /// The members of the cluster at the time; nil if there is no readable record.
    static func members(_ disk: any Disk, _ directory: DataDirectory) -> [MemberRecord]? {
        (try? disk.contents(of: path(in: directory), limit: largestFile)).flatMap(HistoryReport.init(decodingJSON:))?.members
    }

    /// Why the member must not start; nil if it has not yielded. Other errors are left to the opening of the data.
    public static func failure(_ disk: any Disk, _ directory: DataDirectory) -> MemberFailure? {
        (try? disk.exists(path(in: directory))) == true ? .forked : nil
    }
}
