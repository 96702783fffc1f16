import Bytes
import Configuration

/// How much of one limit a user or prefix uses at this member.
public struct LimitUse: Equatable, Sendable {
    /// A user's name or a prefix, with Go's escapes.
    public let subject: String
    public let kind: TenantLimits.Kind
    public let limit: Int
    /// nil while a prefix is being measured.
    public let used: Double?

    /// For the client whose request would exceed it.
    public var refusal: String {
        let owner: String = TenantLimits.Kind.ofPrefixes.contains(kind) ? "prefix" : "user"
        return "etcdserver: limit exceeded: \(kind.rawValue) of \(owner) \"\(subject)\" is limited to \(kind.text(limit))"
    }

    public var json: JSON {
        .fields([
            "subject": .string(subject), "kind": .string(kind.rawValue), "limit": .count(limit),
            "used": used.map { .double(($0 * 10).rounded() / 10) },
        ])
    }
}
