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
        guard let member = json["member"]?.id, let leader = json["leader"]?.id, let term = json["term"]?.uint64,
            let hasPendingChange = json["hasPendingChange"]?.bool, let isConfirmed = json["isConfirmed"]?.bool,
            let members = json["members"]?.list(\.member)
        else { return nil }
        self.init(member: member, members: members, removed: json["removed"]?.ids)
        self.leader = leader
        self.term = term
        self.hasPendingChange = hasPendingChange
        self.isConfirmed = isConfirmed
        isContradicted = json["isContradicted"]?.bool ?? false
    }

    public var json: [UInt8] {
        JSON.fields([
            "member": .id(member), "members": .array(members.map(JSON.member)),
            "removed": removed.map(JSON.ids), "leader": .id(leader), "term": .integer(term),
            "hasPendingChange": .bool(hasPendingChange), "isConfirmed": .bool(isConfirmed),
            "isContradicted": isContradicted ? .bool(true) : nil,
        ]).bytes()
    }

    public var requestBody: [UInt8] {
        var shortened: HistoryReport = self
        shortened.removed = removed?.suffix(Self.mostRemovedInRequest)
        return shortened.json
    }
}
