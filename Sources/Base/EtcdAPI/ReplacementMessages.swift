import Bytes

/// Replaces a stopped member with a learner, for `quorate repair`. etcd has no such call.
///
/// `ABORTED` means that the request should be repeated, and `FAILED_PRECONDITION` is a refusal.
public struct MemberReplaceRequest: DescribedMessage {
    public var old: UInt64 = 0
    public var peerURLs: [String] = []
    public var new: UInt64 = 0
    /// Only validates the request.
    public var isCheck: Bool = false

    public init() {}

    public mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, "old", &old)
        try fields.field(2, "peerURLs", &peerURLs)
        try fields.field(3, "new", &new)
        try fields.field(4, "isCheck", &isCheck)
    }
}

public struct MemberReplaceResponse: DescribedMessage {
    /// The learner, which may be that of an interrupted request. 0 after a check.
    public var member: UInt64 = 0

    public init() {}

    public mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, "member", &member)
    }
}
