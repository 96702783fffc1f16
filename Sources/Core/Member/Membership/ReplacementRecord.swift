import Bytes
import Host
import Raft
import Records

/// `member/replacement.json`: the progress of replacing a member whose log is damaged.
///
/// `quorate repair` or a ``SelfReplacement`` writes it before it changes anything, and resumes from it. The member then joins under the new id whatever its
/// `--initial-cluster` flags say, and removes the file once it has been promoted.
public struct ReplacementRecord: Equatable, Sendable {
    public var cluster: UInt64
    public var oldID: MemberID
    /// Set last: the old member is removed, the new one is added, and the damaged files are out of the way.
    public var newID: MemberID?
    public var peerURLs: [String]
    /// False if the old member was a learner itself.
    public var promotes: Bool
    /// The other members when the record was written.
    public var others: [MemberRecord]
    /// The member has begun the replacement, and so resumes it too.
    var isAutomatic: Bool = false

    private static let largestFile = 1 << 20

    public init(cluster: UInt64, old: MemberRecord, others: [MemberRecord]) {
        self.cluster = cluster
        oldID = old.id
        peerURLs = old.peerURLs
        promotes = !old.isLearner
        self.others = others
    }

    public static func path(in directory: DataDirectory) -> String { directory.memberPath + "/replacement.json" }

    /// nil if no replacement is under way.
    public static func read(_ disk: any Disk, _ directory: DataDirectory) throws(MemberFailure) -> ReplacementRecord? {
        let path = path(in: directory)
        let contents: [UInt8]?
        do { contents = try disk.contents(of: path, limit: largestFile) } catch { throw .disk(error) }
        guard let bytes = contents else { return nil }
        guard let record = ReplacementRecord(decodingJSON: bytes) else {
            // Either the successor has started, or the old member's damage will be found again.
            if try directory.hasLog(on: disk) { return nil }
            throw .directory("\(path) is corrupt: remove it and run quorate repair --data-dir again")
        }
        return record
    }

    /// Throws if the replacement was interrupted.
    public static func readFinished(_ disk: any Disk, _ directory: DataDirectory) throws(MemberFailure) -> ReplacementRecord? {
        guard let record = try read(disk, directory) else { return nil }
        guard record.newID == nil else { return record }
        let reason: String =
            "the replacement of member \(MemberIdentity.text(record.oldID)) was interrupted: "
            + "run quorate repair --data-dir \(directory.path)"
        throw record.isAutomatic ? .unfinishedReplacement(reason) : .configuration(reason + " again")
    }

    /// - Parameter random: for the successor's ID. A learner that an earlier request has added keeps its own.
    public func seatRequest(_ evidence: SeatRequest.Evidence, random: UInt64) -> SeatRequest {
        let new: MemberID = SeatRequest.newID(random: random, isStandby: !promotes && MemberIdentity.isStandbyID(oldID))
        return SeatRequest(evidence, old: oldID, new: new, peerURLs: peerURLs)
    }

    public var json: [UInt8] {
        JSON.fields([
            "cluster": .id(cluster), "oldID": .id(oldID), "newID": newID.map(JSON.id),
            "peerURLs": .array(peerURLs.map(JSON.string)),
            "promotes": .bool(promotes), "others": .array(others.map(JSON.member)), "automatic": .bool(isAutomatic),
        ]).bytes()
    }

    public init?(decodingJSON bytes: [UInt8]) {
        guard let json = try? JSON(parsing: bytes), let cluster = json["cluster"]?.id, let oldID = json["oldID"]?.id,
            json["newID"]?.id != nil || json["newID"] == .null, let urls = json["peerURLs"]?.array,
            let promotes = json["promotes"]?.bool, let others = json["others"]?.list(\.member)
        else { return nil }
        self.cluster = cluster
        self.oldID = oldID
        newID = json["newID"]?.id
        peerURLs = urls.compactMap(\.string)
        self.promotes = promotes
        isAutomatic = json["automatic"]?.bool ?? false
        self.others = others
    }
}
