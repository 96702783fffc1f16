import Bytes
import Host
import MVCC
import Member
import PageStore
import Raft
import Records

/// What a member reports for a recovery or a restore, whether it runs or is suspended.
public struct RebuildReport: Equatable, Sendable {
    public static let peerPath: String = "/members/rebuild"
    /// Returns the report too, if the member could start again, and after carrying out the ``SuspendRequest`` that it may have been sent.
    public static let suspendPath: String = "/members/suspend"
    public static let controlPath: String = "/v1/rebuild"

    public var cluster: UInt64
    public var member: MemberID
    /// False only if its log cannot change any more.
    public var isRunning: Bool
    /// 0 if none is known.
    public var leader: MemberID = 0
    public var lastTerm: Term
    public var lastIndex: LogIndex
    public var revision: Int64 = 0
    public var members: [MemberRecord]
    /// The voters as of the commit index, and after each later change in the log.
    public var voterSets: [[MemberID]]
    /// Its log may lack entries that it has acknowledged.
    public var abstains: Bool = false
    public var suspension: Suspension?
    public var record: RebuildRecord?
    /// Random for each process, to distinguish a member from its clone. Empty from a stopped member, and from earlier releases.
    public var instance: String = ""

    public init(running published: Published, instance: String) {
        self.instance = instance
        let status: MemberStatus = published.status
        (cluster, member, isRunning, leader) = (status.clusterID, status.memberID, true, status.leader)
        (lastTerm, lastIndex, revision) = (status.lastTerm, status.lastIndex, published.view.currentRevision)
        members = status.membership.members
        abstains = status.abstention != nil
        voterSets = [members.filter { !$0.isLearner }.map(\.id)]
    }

    /// Throws a temporary error while the member has the directory open.
    public init(stopped directory: DataDirectory, on disk: any Disk) throws(RebuildError) {
        do {
            var options = PageFileOptions()
            options.isReadOnly = true
            let file: PageFile = try PageFile.open(disk: disk, path: directory.pageFilePath, options: options)
            defer { file.close() }
            let log = try SoundLog(directory, on: disk)
            (cluster, member, isRunning, lastTerm, lastIndex) = (log.clusterID, log.memberID, false, log.lastTerm, log.lastIndex)
            (members, voterSets) = (log.members, log.voterSets)
            abstains = try log.mayHaveLostRecords || AbstentionRecord.read(disk, directory) != nil
            try read(file.beginRead())
        } catch let error as PageFileError where error.reason == .lockedByAnotherProcess {
            throw RebuildError("the member on this host is starting or stopping, or is etcd", isTemporary: true)
        } catch {
            throw RebuildError(
                "\(directory.path) cannot be used: \(error). Run the command on a host with intact data. If there is none, "
                    + "run quorate leave --force here, which keeps the damaged files, and then quorate init --from SOURCE",
                causedBy: error)
        }
    }

    /// The log lacks the names that members have published since its last snapshot.
    private mutating func read(_ pages: ReadTransaction) throws {
        defer { withExtendedLifetime(pages) {} }
        for place in members.indices {
            let key: [UInt8] = Array(MemberIdentity.text(members[place].id).utf8)
            guard let bytes = try pages.bucket(BucketName.members.name)?.value(key) else { continue }
            members[place].name = try MemberRecord(decodingJSON: [UInt8](bytes)).name
        }
        let compacted = try pages.bucket(BucketName.meta.name)?.value(MetaKey.scheduledCompactRevision)
        revision = compacted.flatMap { Revision.decode($0)?.revision.main } ?? 0
        guard var cursor = try pages.bucket(BucketName.key.name)?.cursor(), try cursor.last() else { return }
        revision = max(revision, Revision.decode(cursor.key)?.revision.main ?? 0)
    }

    func supersedes(_ old: UInt64) -> Bool { cluster != old && record?.predecessors.contains(old) == true }

    /// As in an election.
    func isNewer(than other: RebuildReport) -> Bool { (lastTerm, lastIndex) > (other.lastTerm, other.lastIndex) }
}

extension RebuildReport {
    public init?(_ json: JSON) {
        guard let cluster = json["cluster"]?.id, let member = json["member"]?.id, let isRunning = json["isRunning"]?.bool,
            let leader = json["leader"]?.id, let lastTerm = json["lastTerm"]?.uint64, let lastIndex = json["lastIndex"]?.uint64,
            let revision = json["revision"]?.int64, let members = json["members"]?.list(\.member),
            let voterSets = json["voterSets"]?.list(\.ids)
        else { return nil }
        (self.cluster, self.member, self.isRunning, self.leader) = (cluster, member, isRunning, leader)
        (self.lastTerm, self.lastIndex, self.revision) = (lastTerm, lastIndex, revision)
        (self.members, self.voterSets, instance) = (members, voterSets, json["instance"]?.string ?? "")
        (suspension, record) = (json["suspension"].flatMap(Suspension.init), json["record"].flatMap(RebuildRecord.init))
        abstains = json["abstains"]?.bool ?? false
        // An unreadable suspension must not pass for none.
        guard (suspension == nil) == (json["suspension"] == nil) else { return nil }
    }

    public var json: JSON {
        .fields([
            "cluster": .id(cluster), "member": .id(member), "isRunning": .bool(isRunning), "leader": .id(leader),
            "lastTerm": .integer(lastTerm), "lastIndex": .integer(lastIndex), "revision": .integer(UInt64(clamping: revision)),
            "members": .array(members.map(JSON.member)), "voterSets": .array(voterSets.map(JSON.ids)),
            "suspension": suspension?.json, "record": record?.json, "instance": .string(instance),
            "abstains": abstains ? .bool(true) : nil,
        ])
    }
}

/// The outcome of a request for a report.
public enum RebuildResponse: Equatable, Sendable {
    case report(RebuildReport)
    /// A process responds, but cannot take part.
    case refused(RebuildError)
    case silent(reason: String)

    /// The response of a pod whose volume is empty. The member at its address is lost.
    public static let withoutData: JSON = .fields(["hasData": .bool(false)])

    public init(status: Int, body: [UInt8]) {
        let json: JSON? = try? JSON(parsing: body)
        if let report = json.flatMap(RebuildReport.init) {
            self = .report(report)
        } else if json == Self.withoutData {
            self = .silent(reason: "its volume is empty")
        } else if let reason = json?["error"]?.string, status != 404 {
            self = .refused(RebuildError(reason, isTemporary: json?["isTemporary"]?.bool == true))
        } else if status == 503 {
            self = .refused(RebuildError("it is starting; if it waits for a repair of its data, stop it", isTemporary: true))
        } else {
            self = .refused(RebuildError("it runs etcd or an earlier release of Quorate: upgrade and restart it, or stop it"))
        }
    }

    /// The body of the response.
    public static func json(_ make: () throws(RebuildError) -> RebuildReport) -> JSON {
        do { return try make().json } catch {
            return .fields(["error": .string(error.description), "isTemporary": .bool(error.isTemporary)])
        }
    }
}
