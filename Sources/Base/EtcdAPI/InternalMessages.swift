import Bytes

/// `etcdserverpb.RequestHeader`: who proposed an entry.
public struct RequestHeader: DescribedMessage {
    /// The proposer waits for the entry with this id.
    public var id: UInt64
    /// Who asked, where authentication is on.
    public var username: ByteText
    /// What the user's rights were checked against.
    public var authRevision: UInt64

    public init() { self.init(id: 0) }

    public init(id: UInt64 = 0, username: ByteText = "", authRevision: UInt64 = 0) {
        self.id = id
        self.username = username
        self.authRevision = authRevision
    }

    public mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, "ID", &id)
        try fields.field(2, "username", &username)
        try fields.field(3, "auth_revision", &authRevision)
    }
}

/// `etcdserverpb.InternalAuthenticateRequest`: an authentication on its way through the log.
public struct InternalAuthenticateRequest: DescribedMessage {
    public var name: ByteText
    public var password: ByteText
    /// The token to be handed out, made up by the proposer.
    public var simpleToken: ByteText

    public init() { self.init(name: "") }

    public init(name: ByteText = "", password: ByteText = "", simpleToken: ByteText = "") {
        self.name = name
        self.password = password
        self.simpleToken = simpleToken
    }

    public mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, "name", &name)
        try fields.field(2, "password", &password)
        try fields.field(3, "simple_token", &simpleToken)
    }
}

/// `membershippb.Attributes`: what a member tells of itself.
public struct MemberAttributes: DescribedMessage {
    public var name: String
    public var clientUrls: [String]

    public init() { self.init(name: "") }

    public init(name: String = "", clientUrls: [String] = []) {
        self.name = name
        self.clientUrls = clientUrls
    }

    public mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, "name", &name)
        try fields.field(2, "client_urls", &clientUrls)
    }
}

/// `membershippb.ClusterVersionSetRequest`: agrees on the version all members understand.
public struct ClusterVersionSetRequest: DescribedMessage {
    /// Such as 3.6.0.
    public var ver: String

    public init() { self.init(ver: "") }

    public init(ver: String = "") {
        self.ver = ver
    }

    public mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, "ver", &ver)
    }
}

/// `membershippb.ClusterMemberAttrSetRequest`: publishes a member's name and client URLs.
public struct ClusterMemberAttrSetRequest: DescribedMessage {
    public var memberID: UInt64
    public var memberAttributes: MemberAttributes?
    /// Quorate's own field, which etcd ignores.
    public var claimsLockKeys: Bool

    public init() { self.init(memberID: 0) }

    public init(memberID: UInt64 = 0, memberAttributes: MemberAttributes? = nil, claimsLockKeys: Bool = false) {
        self.memberID = memberID
        self.memberAttributes = memberAttributes
        self.claimsLockKeys = claimsLockKeys
    }

    public mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, "member_ID", &memberID)
        try fields.field(2, "member_attributes", &memberAttributes)
        try fields.field(1000, "claims_lock_keys", &claimsLockKeys)
    }
}

/// `membershippb.DowngradeInfoSetRequest`: begins or ends a downgrade.
public struct DowngradeInfoSetRequest: DescribedMessage {
    public var enabled: Bool
    /// The target; empty where it ends.
    public var ver: String

    public init() { self.init(enabled: false) }

    public init(enabled: Bool = false, ver: String = "") {
        self.enabled = enabled
        self.ver = ver
    }

    public mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, "enabled", &enabled)
        try fields.field(2, "ver", &ver)
    }
}
