import Bytes
import Raft
import Records

/// A request for a seat in the cluster: a new learner, possibly in the place of an old member. It names both, so repeating it never
/// removes the successor.
public struct SeatRequest: Equatable, Sendable {
    /// What the sender has verified.
    public enum Evidence: String, Sendable {
        /// A join token. The operator has named the old member.
        case token
        /// The members' secret, from a host that responds at the peer URL.
        case secret
        /// The pod at the peer URLs reports a volume with the new ID.
        case emptyVolume
        /// The old member's process has lost WAL records or has forked, and responds at the peer URLs.
        case damagedLog
        /// An operator's command, which holds the old member's files.
        case command
    }

    /// `POST`, from a member to the leader.
    public static let peerPath: String = "/quorate/seat"

    public let evidence: Evidence
    public let old: MemberID?
    /// The ID of a standby requests a standby.
    public let new: MemberID
    public let peerURLs: [String]
    /// Only validates the request.
    public private(set) var isCheck: Bool = false

    public init(_ evidence: Evidence, old: MemberID?, new: MemberID, peerURLs: [String]) {
        self.evidence = evidence
        self.old = old
        self.new = new
        self.peerURLs = peerURLs
    }

    public func checking(_ isCheck: Bool = true) -> SeatRequest {
        var request: SeatRequest = self
        request.isCheck = isCheck
        return request
    }

    /// A random ID, unlike etcd's, never repeats a removed one at the same address.
    public static func newID(random: UInt64, isStandby: Bool) -> MemberID {
        if isStandby { return MemberIdentity.standbyID(random: random) }
        return random == 0 || MemberIdentity.isStandbyID(random) ? ~random : random
    }

    public var json: [UInt8] {
        JSON.presentFields([
            "evidence": .string(evidence.rawValue), "old": old.map(JSON.id), "new": .id(new),
            "peerURLs": .array(peerURLs.map(JSON.string)), "isCheck": .bool(isCheck),
        ]).bytes()
    }

    public init?(decodingJSON bytes: [UInt8]) {
        guard let json = try? JSON(parsing: bytes), let evidence = json["evidence"]?.string.flatMap(Evidence.init),
            let new = json["new"]?.id, new != 0, let urls = json["peerURLs"]?.list(\.string), !urls.isEmpty,
            let isCheck = json["isCheck"]?.bool, json["old"] == nil || json["old"]?.id != nil
        else { return nil }
        self.init(evidence, old: json["old"]?.id, new: new, peerURLs: urls)
        self.isCheck = isCheck
    }
}
