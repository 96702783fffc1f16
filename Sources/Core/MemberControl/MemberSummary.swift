import Bytes

/// What `quorate status` shows of a member. Reasons and states are text, because a later release may know more of them.
public struct MemberSummary: Equatable, Sendable {
    /// Of `/metrics`. etcd and earlier releases ignore it, so one request serves for all.
    public static let query: String = "summary"

    public struct Volume: Equatable, Sendable {
        public let name: String
        public let free: Int64
        public let needed: Int64

        public init(name: String, free: Int64, needed: Int64) { (self.name, self.free, self.needed) = (name, free, needed) }
    }

    /// nil unless the member is etcd, which reports neither the term nor the number of members.
    public var etcdVersion: String?
    /// nil for etcd, and for earlier releases.
    public var verdict: Verdict?
    /// Why requests do not complete, in capitals. nil if they do, or if the other fields give the reason.
    public var headline: String?
    /// The member stands still, so its role may have changed.
    public var isStalled: Bool = false
    /// The member has a leader, but cannot know how many voters are healthy.
    public var lacksClusterHealth: Bool = false
    /// The counts of voters do not come from the leader.
    public var isEstimate: Bool = false
    public var warnings: [String] = []
    public var hasLeader: Bool = false
    public var isLeader: Bool = false
    public var isLearner: Bool = false
    public var hasLostDirectory: Bool = false
    public var hasFailedReload: Bool = false
    public var term: Int64 = 0
    public var revision: Int64 = 0
    public var fileBytes: Int64 = 0
    /// What counts against the quota.
    public var usedBytes: Int64 = 0
    /// 0 for none.
    public var quota: Int64 = 0
    /// 0 unless history grows faster than it is compacted.
    public var secondsToQuota: Int64 = 0
    public var members: Int64 = 0
    public var membersUp: Int64 = 0
    public var voters: Int64 = 0
    public var healthyVoters: Int64 = 0
    public var failureTolerance: Int64 = 0
    public var droppedAuditLines: Int64 = 0
    public var alarms: [String] = []
    public var criticalZones: [String] = []
    /// One sentence for each peer that has a different history.
    public var forks: [String] = []
    /// Reasons by member name.
    public var unhealthy: [String: String] = [:]
    /// The ``Obstacle`` of a "promotion" or "restart".
    public var pending: [String: String] = [:]
    /// Counts by state.
    public var proxies: [String: Int64] = [:]
    /// In seconds, by member name.
    public var standbyLags: [String: Int64] = [:]
    /// Expiry in Unix seconds, by use.
    public var certificates: [String: Int64] = [:]
    /// The same for the clients whose certificates are about to expire, by name.
    public var expiringClients: [String: Int64] = [:]
    public var volumes: [Volume] = []

    public init() {}
}

extension MemberSummary {
    private typealias Fields<Value> = KeyValuePairs<String, WritableKeyPath<MemberSummary, Value>>

    private static var switches: Fields<Bool> {
        [
            "hasLeader": \.hasLeader, "isLeader": \.isLeader, "isLearner": \.isLearner, "hasLostDirectory": \.hasLostDirectory,
            "hasFailedReload": \.hasFailedReload, "isStalled": \.isStalled, "lacksClusterHealth": \.lacksClusterHealth,
            "isEstimate": \.isEstimate,
        ]
    }

    private static var numbers: Fields<Int64> {
        [
            "term": \.term, "revision": \.revision, "fileBytes": \.fileBytes, "usedBytes": \.usedBytes, "quota": \.quota,
            "secondsToQuota": \.secondsToQuota, "members": \.members, "membersUp": \.membersUp, "voters": \.voters,
            "healthyVoters": \.healthyVoters, "failureTolerance": \.failureTolerance, "droppedAuditLines": \.droppedAuditLines,
        ]
    }

    private static var lists: Fields<[String]> {
        ["alarms": \.alarms, "criticalZones": \.criticalZones, "forks": \.forks, "warnings": \.warnings]
    }
    private static var reasons: Fields<[String: String]> { ["unhealthy": \.unhealthy, "pending": \.pending] }

    private static var tables: Fields<[String: Int64]> {
        [
            "proxies": \.proxies, "standbyLags": \.standbyLags, "certificates": \.certificates,
            "expiringClients": \.expiringClients,
        ]
    }

    /// nil for any other document. Missing fields keep their defaults.
    public init?(_ json: JSON) {
        guard json["hasLeader"]?.bool != nil else { return nil }
        verdict = json["verdict"]?.string.flatMap(Verdict.init)
        headline = json["headline"]?.string
        for (name, field) in Self.switches { self[keyPath: field] = json[name]?.bool ?? false }
        for (name, field) in Self.numbers { self[keyPath: field] = json[name]?.int64 ?? 0 }
        for (name, field) in Self.lists { self[keyPath: field] = json[name]?.array?.compactMap(\.string) ?? [] }
        for (name, field) in Self.reasons { self[keyPath: field] = json[name]?.strings ?? [:] }
        for (name, field) in Self.tables {
            for entry in json[name]?.object ?? [] { self[keyPath: field][entry.name] = entry.value.int64 }
        }
        volumes = (json["volumes"]?.object ?? []).map {
            Volume(name: $0.name, free: $0.value["free"]?.int64 ?? 0, needed: $0.value["needed"]?.int64 ?? 0)
        }
    }

    public var json: JSON {
        var fields: [JSON.Field] = [JSON.Field("verdict", verdict.map { .string($0.rawValue) } ?? .null)]
        if let headline { fields.append(JSON.Field("headline", .string(headline))) }
        for (name, field) in Self.switches { fields.append(JSON.Field(name, .bool(self[keyPath: field]))) }
        for (name, field) in Self.numbers { fields.append(JSON.Field(name, .count(self[keyPath: field]))) }
        for (name, field) in Self.lists { fields.append(JSON.Field(name, .array(self[keyPath: field].map(JSON.string)))) }
        for (name, field) in Self.reasons { fields.append(JSON.Field(name, .strings(self[keyPath: field]))) }
        for (name, field) in Self.tables {
            fields.append(JSON.Field(name, .object(self[keyPath: field].map { JSON.Field($0, .count($1)) })))
        }
        let disks: [JSON.Field] = volumes.map {
            JSON.Field($0.name, .fields(["free": .count($0.free), "needed": .count($0.needed)]))
        }
        return .object(fields + [JSON.Field("volumes", .object(disks))])
    }
}
