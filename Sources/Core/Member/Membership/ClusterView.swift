import MemberControl
import Raft
import Records

/// The membership, with the leader's report on its health.
public struct ClusterView {
    public let members: [MemberRecord]
    public let removed: [MemberID]
    public let health: ClusterHealth

    public init(_ membership: MembershipRecord, _ health: ClusterHealth) {
        members = membership.members
        removed = membership.removed
        self.health = health
    }

    /// For the cluster that results when all learners but standbys are promoted. Two members are only a step towards three.
    public func zoneWarnings(joiner: MemberID, zone: String) -> [String] {
        let future: [ClusterHealth.Entry] = health.members.filter { !$0.isStandby }
        guard future.count > 2 else { return [] }
        let voters = future.map {
            ClusterHealth.Entry(id: $0.id, isLearner: false, state: $0.state, zone: $0.id == joiner ? zone : $0.zone)
        }
        return ClusterHealth(members: voters).criticalZones.map { "the loss of zone \($0) would end the quorum" }
    }

    public var whyUnhealthy: String {
        let reasons = health.voters.filter { $0.state != .healthy }.map { voter in
            "\(members.first { $0.id == voter.id }?.label ?? MemberIdentity.text(voter.id)) is \(voter.state.rawValue)"
        }
        return "the healthy voters would not form a quorum: " + reasons.joined(separator: ", ")
    }
}

extension MembershipRecord {
    /// nil unless exactly one member has this name, or this ID in hexadecimal.
    public func member(named name: String) -> MemberRecord? { matches(name).count == 1 ? matches(name).first : nil }

    public func whyNoMember(named name: String) -> String {
        let found = matches(name)
        let list = (found.isEmpty ? members : found).map { member in
            "\(MemberIdentity.text(member.id)) (\(member.name.isEmpty ? "unstarted" : member.name), \(member.peerURLs.joined(separator: ",")))"
        }.joined(separator: ", ")
        return found.isEmpty
            ? "no member is named \(name); the members are \(list)" : "several members are named \(name); use an ID: \(list)"
    }

    private func matches(_ name: String) -> [MemberRecord] {
        members.filter { $0.name == name || MemberIdentity.text($0.id) == name }
    }
}

extension MemberStatus {
    /// The ID in hexadecimal for a member that has not started yet.
    public func name(of id: MemberID) -> String { membership.members.first { $0.id == id }?.label ?? MemberIdentity.text(id) }
}
