import Bytes

/// What a proxy reports about itself on its heartbeat stream. etcd has no such call.
public struct ProxyReport: Message {
    /// If it is empty in the first message, the member sends one heartbeat and ends the call.
    public var name: String = ""
    /// Distinguishes the proxies of one host.
    public var listenURL: String = ""
    public var version: String = ""
    public var zone: String = ""
    /// Empty if there is none.
    public var problem: String = ""
    /// For a single heartbeat: the member first catches up with its leader, as for a linearizable read.
    public var isLinearizable: Bool = false
    /// For a single heartbeat: the member returns up to ``longestPadding`` bytes of it, which tests the path with full-sized packets.
    public var padding: [UInt8] = []

    public static let longestPadding: Int = 2_048

    public init() {}

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        while let field = try reader.nextTag() {
            switch field.field {
            case 1: name = try reader.string(field)
            case 2: listenURL = try reader.string(field)
            case 3: version = try reader.string(field)
            case 4: zone = try reader.string(field)
            case 5: problem = try reader.string(field)
            case 6: isLinearizable = try reader.bool(field)
            case 7: padding = try reader.bytes(field)
            default: try reader.skip(field)
            }
        }
    }

    public func encode(into writer: inout ByteWriter) {
        writer.field(1, name)
        writer.field(2, listenURL)
        writer.field(3, version)
        writer.field(4, zone)
        writer.field(5, problem)
        writer.field(6, isLinearizable)
        writer.field(7, padding)
    }
}

/// A member's health, which it sends to proxies regularly and after each change. Callers need no user to get it.
public struct MemberHeartbeat: Message {
    /// Without the fields that a proxy does not need.
    public var status: StatusResponse = StatusResponse()
    /// Until the next regular heartbeat.
    public var intervalMilliseconds: UInt64 = 0
    public var zone: String = ""
    /// Changes when a member, or a member's client URL, does.
    public var membersDigest: String = ""
    /// The clusters that this one has replaced.
    public var predecessors: [UInt64] = []
    /// Peers whose Raft messages are overdue at this member.
    public var silentMembers: [UInt64] = []
    /// During a rotation, the fingerprint of the CA that proxies should move to.
    public var successorAuthority: String = ""
    public var isAuthenticationEnabled: Bool = false
    /// The proxy has to repeat its report, to show that it is still running.
    public var wantsReport: Bool = false
    /// The member knows ``ProxyReport/isLinearizable``. Earlier releases ignore it.
    public var canBeLinearizable: Bool = false
    /// See ``ProxyReport/padding``.
    public var padding: [UInt8] = []

    public init() {}

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        while let field = try reader.nextTag() {
            switch field.field {
            case 1: status = try StatusResponse(decoding: reader.bytes(field))
            case 2: intervalMilliseconds = try reader.uint64(field)
            case 3: zone = try reader.string(field)
            case 4: membersDigest = try reader.string(field)
            case 5: predecessors.append(try reader.uint64(field))
            case 6: silentMembers.append(try reader.uint64(field))
            case 7: successorAuthority = try reader.string(field)
            case 8: isAuthenticationEnabled = try reader.bool(field)
            case 9: wantsReport = try reader.bool(field)
            case 10: canBeLinearizable = try reader.bool(field)
            case 11: padding = try reader.bytes(field)
            default: try reader.skip(field)
            }
        }
    }

    public func encode(into writer: inout ByteWriter) {
        writer.message(1) { status.encode(into: &$0) }
        writer.field(2, intervalMilliseconds)
        writer.field(3, zone)
        writer.field(4, membersDigest)
        for id in predecessors { writer.required(5, id) }
        for id in silentMembers { writer.required(6, id) }
        writer.field(7, successorAuthority)
        writer.field(8, isAuthenticationEnabled)
        writer.field(9, wantsReport)
        writer.field(10, canBeLinearizable)
        writer.field(11, padding)
    }
}
