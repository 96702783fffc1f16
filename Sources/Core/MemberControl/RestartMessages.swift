import Bytes
import Raft
import Records

/// What `quorate restart` sends to a member, as JSON. The member on the command's host forwards requests for other members.
public struct RestartRequest: Equatable, Sendable {
    public enum Action: String, Sendable {
        case status
        case restart
        /// Restarts without a permit. Accepted only from the member's own host.
        case force
        case cancel
    }

    public static let controlPath: String = "/v1/restart"
    public static let peerPath: String = "/members/restart"

    public let action: Action
    /// nil for the member that receives the request.
    public let member: MemberID?
    /// Any other instance only reports its status, so a repeated request cannot restart a member twice.
    public let instance: String

    public init(_ action: Action, member: MemberID? = nil, instance: String = "") {
        self.action = action
        self.member = member
        self.instance = instance
    }

    public init?(decodingJSON bytes: [UInt8]) {
        guard let json = try? JSON(parsing: bytes), let action = json["action"]?.string.flatMap(Action.init) else { return nil }
        let member = json["member"]?.string.flatMap(MemberIdentity.parse)
        guard member != nil || json["member"] == nil else { return nil }
        self.init(action, member: member, instance: json["instance"]?.string ?? "")
    }

    public var json: JSON {
        let target: [JSON.Field] = member.map { [JSON.Field("member", .string(MemberIdentity.text($0)))] } ?? []
        return .object([JSON.Field("action", .string(action.rawValue)), JSON.Field("instance", .string(instance))] + target)
    }
}

/// The response to every ``RestartRequest``.
public struct RestartStatus: Equatable, Sendable {
    public struct Peer: Equatable, Sendable {
        public let id: MemberID
        public let name: String
        public let isStandby: Bool

        public init(id: MemberID, name: String, isStandby: Bool = false) {
            self.isStandby = isStandby
            self.id = id
            self.name = name
        }
    }

    /// A random text that changes with every start.
    public var instance: String
    public var name: String
    /// What a pending restart is waiting for, as text, because the command may be of another release.
    public var pending: String?
    /// The member has caught up since its start, and serves clients.
    public var isReady: Bool = false
    /// The cluster has no quorum while this member restarts, even if all others are healthy.
    public var interruptsService: Bool = false
    /// 0 if none is known.
    public var leader: MemberID = 0
    public var members: [Peer] = []

    public init(instance: String, name: String) {
        self.instance = instance
        self.name = name
    }

    public init?(_ json: JSON) {
        guard let instance = json["instance"]?.string, let name = json["name"]?.string else { return nil }
        self.init(instance: instance, name: name)
        pending = json["pending"]?.string
        isReady = json["isReady"]?.bool ?? false
        interruptsService = json["interruptsService"]?.bool ?? false
        leader = json["leader"]?.string.flatMap(MemberIdentity.parse) ?? 0
        for item in json["members"]?.array ?? [] {
            guard let id = item["id"]?.string.flatMap(MemberIdentity.parse), let name = item["name"]?.string else { return nil }
            members.append(Peer(id: id, name: name, isStandby: item["isStandby"]?.bool ?? false))
        }
    }

    public var json: JSON {
        let peers: [JSON] = members.map {
            .object([
                JSON.Field("id", .string(MemberIdentity.text($0.id))), JSON.Field("name", .string($0.name)),
                JSON.Field("isStandby", .bool($0.isStandby)),
            ])
        }
        return .object([
            JSON.Field("instance", .string(instance)), JSON.Field("name", .string(name)),
            JSON.Field("pending", pending.map(JSON.string) ?? .null), JSON.Field("isReady", .bool(isReady)),
            JSON.Field("interruptsService", .bool(interruptsService)),
            JSON.Field("leader", .string(MemberIdentity.text(leader))), JSON.Field("members", .array(peers)),
        ])
    }
}
