import Bytes
import Host
import Raft
import Records

/// Records that the page file is a copy from another member, until the copy has been verified. It is stored beside the page file, and
/// written before the copy takes the page file's place.
public struct PageFileOrigin: Equatable, Sendable {
    /// The member that the copy shares its vote with (see ``DataVote``); 0 if an operator vouches for the copy.
    public var source: MemberID
    /// A repair brought the entries up to this index. They may be ahead of this member's log, and differ from its uncommitted end.
    public var repairedThrough: LogIndex
    /// The member repaired itself, so it also lifts a CORRUPT alarm against itself.
    public var isAutomatic: Bool

    public init(source: MemberID = 0, repairedThrough: LogIndex = 0, isAutomatic: Bool = false) {
        self.source = source
        self.repairedThrough = repairedThrough
        self.isAutomatic = isAutomatic
    }

    private static let largestSize = 1024

    /// nil if the page file is this member's own. A record that cannot be parsed yields a copy of which nothing is known.
    static func read(_ disk: any Disk, _ directory: DataDirectory) throws(DiskError) -> PageFileOrigin? {
        guard let bytes = try disk.contents(of: directory.originPath, limit: largestSize) else { return nil }
        let json = try? JSON(parsing: bytes)
        return PageFileOrigin(
            source: json?["source"]?.uint64 ?? 0, repairedThrough: json?["repairedThrough"]?.uint64 ?? 0,
            isAutomatic: json?["automatic"]?.bool ?? false)
    }

    /// Atomic and durable.
    public func write(_ disk: any Disk, _ directory: DataDirectory) throws(DiskError) {
        let fields = [
            JSON.Field("source", .integer(source)), JSON.Field("repairedThrough", .integer(repairedThrough)),
            JSON.Field("automatic", .bool(isAutomatic)),
        ]
        try disk.replace(directory.originPath, with: JSON.object(fields).bytes(), in: directory.memberPath)
    }
}
