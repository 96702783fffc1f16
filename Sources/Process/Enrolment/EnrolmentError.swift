import Bytes

/// Why a step of enrolment, renewal or removal failed.
public struct EnrolmentError: Error, Equatable, Sendable, CustomStringConvertible {
    public enum Kind: Sendable {
        /// The same request would fail again.
        case refused
        /// The member responded, and may accept the request later.
        case busy
        /// There was no response, so the request may have taken effect.
        case unreachable
    }

    public let kind: Kind
    public let description: String

    public init(_ description: String, _ kind: Kind = .refused) {
        self.description = description
        self.kind = kind
    }

    /// The advice for an error that ``suggestsOlderMember``.
    public static let olderMemberRemedy: String =
        "if it runs etcd or an older release, upgrade it first; if it was set up by hand, run quorate cert adopt on its host"

    /// How etcd, earlier releases and members without a `pki-dir` respond to a new request. A member that is still starting may look the same.
    public var suggestsOlderMember: Bool {
        description.contains("does not accept enrolment") || description == "not an enrolment request"
    }

    public static let revokedKey = EnrolmentError(
        "this host's key was revoked when its member was removed: run quorate join again, which creates a new one")

    public var isRevokedKey: Bool { description.hasSuffix(Self.revokedKey.description) }
}
