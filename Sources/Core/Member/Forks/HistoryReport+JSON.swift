import Bytes
import Raft
import Records

extension HistoryReport {
    /// `POST`, with the sender's report.
    public static let peerPath: String = "/quorate/history"
    /// A request has to fit the peer port's limit. A shortened list can only cause a needless confirmation.
    private static let mostRemovedInRequest: Int = 1_000

    public init?(decodingJSON bytes: [UInt8]) {
        guard let json = try? JSON(parsing: bytes) else { return nil }
        func id(_ value: JSON?) -> MemberID? { value?.string.flatMap(MemberIdentity.parse) }
        guard let member = id(json["member"]), let leader = id(json["leader"]), let term = json["term"]?.uint64,
            let hasPendingChange = json["hasPendingChange"]?.bool, let isConfirmed = json["isConfirmed"]?.bool,
            let members = json["members"].flatMap({ try? MemberRecord.list(decodingJSON: $0.bytes()) })
        else { return nil }
        self.init(member: member, members: members, removed: json["removed"]?.array?.compactMap(id))
        self.leader = leader
        self.term = term
        self.hasPendingChange = hasPendingChange
        self.isConfirmed = isConfirmed
    }

    public var json: [UInt8] {
        func id(_ id: MemberID) -> JSON { .string(MemberIdentity.text(id)) }
        return JSON.fields([
            "member": id(member), "members": .array(members.compactMap { try? JSON(parsing: $0.json) }),
            "removed": removed.map { .array($0.map(id)) }, "leader": id(leader), "term": .integer(term),
            "hasPendingChange": .bool(hasPendingChange), "isConfirmed": .bool(isConfirmed),
        ]).bytes()
    }

    public var requestBody: [UInt8] {
        var shortened: HistoryReport = self
        shortened.removed = removed?.suffix(Self.mostRemovedInRequest)
        return shortened.json
    }
}
