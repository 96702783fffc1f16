import EtcdAPI
import Raft
import Records

/// Another member has this cluster's ID, but continues a different log. The two exchange no Raft messages.
public struct Fork: Equatable, Sendable {
    /// Which side has changed its membership since the histories parted.
    public enum Kind: Sendable {
        /// Only the other side has, so this member went back in time.
        case behind
        /// The same, but the change is only the addition of that learner. This member is still the quorum.
        case behindLearner
        /// Only this side has.
        case ahead
        case conflict
        /// The membership may be the same, but the named member has committed entries that the others lack. It may be this member.
        case lostWrites
    }

    public let peer: MemberID
    public let name: String
    public let kind: Kind

    init(_ own: HistoryReport, _ other: HistoryReport) {
        peer = other.member
        name = other.own?.label ?? MemberIdentity.text(other.member)
        let behind: Kind = own.lacksChange(of: other, ofVotersOnly: true) ? .behind : .behindLearner
        kind = other.isContradicted ? .lostWrites : other.contains(own) ? behind : own.contains(other) ? .ahead : .conflict
    }

    /// The report of the member that has the lost writes.
    init(contradicted member: MemberID) {
        peer = member
        name = "this member"
        kind = .lostWrites
    }

    public var text: String {
        switch kind {
        case .behind: StatusResponse.goneBackPrefix + ", and lacks changes of membership that \(name) has"
        case .behindLearner: "this member has lost the addition of the learner \(name), which has newer data"
        case .ahead: "\(name) went back in time, and runs as a separate cluster with this cluster's ID"
        case .conflict: "\(name) runs in a separate cluster with this cluster's ID, and both have changed their membership"
        case .lostWrites: "the cluster has lost acknowledged writes, which \(name) still has; see runbook/lost-writes.md"
        }
    }
}
