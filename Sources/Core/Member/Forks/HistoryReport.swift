import Raft
import Records

/// What members exchange when they meet, in order to find out whether they continue the same log. See docs/design/forks.md.
public struct HistoryReport: Equatable, Sendable {
    /// An ID passes through these in order, so a membership also shows which changes have led to it.
    enum Stage: Comparable { case absent, learner, voter, removed }

    public var member: MemberID
    public var members: [MemberRecord]
    /// nil from etcd and from earlier releases, which report only ``members``.
    public var removed: [MemberID]?
    /// 0 unless the member has a live leader, and has applied an entry of that leader's term.
    public var leader: MemberID = 0
    public var term: Term = 0
    /// Its log has a change that it has not applied yet. Nothing is known of that without ``removed``.
    public var hasPendingChange: Bool = true
    /// A quorum has confirmed the leader after the request arrived, so the report includes everything that was committed before.
    public var isConfirmed: Bool = false
    /// See ``ContradictionRecord``.
    public var isContradicted: Bool = false

    public init(member: MemberID, members: [MemberRecord], removed: [MemberID]? = nil) {
        self.member = member
        self.members = members
        self.removed = removed
    }

    var own: MemberRecord? { members.first { $0.id == member } }
    /// A first member that has lost its data passes through that membership while it follows a leader, which does not count.
    var isOnlyVoter: Bool { members.filter { !$0.isLearner }.map(\.id) == [member] && (leader == 0 || leader == member) }

    func stage(of id: MemberID) -> Stage {
        if let listed = members.first(where: { $0.id == id }) { return listed.isLearner ? .learner : .voter }
        return removed?.contains(id) == true ? .removed : .absent
    }

    func hasSameLeader(as other: HistoryReport) -> Bool { leader != 0 && leader == other.leader && term == other.term }

    /// Whether the other member has applied a change of the voters, or its own addition, and this one has not.
    func lacksChange(of other: HistoryReport, ofVotersOnly: Bool = false) -> Bool {
        (members + other.members).map(\.id).contains { id in
            let own: Stage = stage(of: id)
            let theirs: Stage = other.stage(of: id)
            guard own < theirs, other.isReliable(about: id) else { return false }
            // Without the list of removed IDs, an absent one may have been removed.
            let isKnown: Bool = own != .absent || removed != nil || id == other.member
            return isKnown && (own == .voter || theirs == .voter || id == other.member && !ofVotersOnly)
        }
    }

    /// A joining etcd member lists everybody as a voter, from its flags. Client URLs come only from the log.
    private func isReliable(about id: MemberID) -> Bool {
        removed != nil || members.contains { $0.id == id && !$0.clientURLs.isEmpty }
    }

    /// Whether this member commits entries, or is about to, although it lacks such a change. If it only lags, it cannot get a quorum's
    /// confirmation without catching up.
    func mayHaveLostChange(of other: HistoryReport) -> Bool {
        guard !hasSameLeader(as: other), lacksChange(of: other) else { return false }
        // Some releases of etcd list removed members, and voters as learners, so their list alone proves little.
        return isOnlyVoter || leader != 0 && other.removed != nil
    }

    /// Whether the reports call for a quorum's confirmation.
    func mayConflict(with other: HistoryReport) -> Bool {
        !isEndedByRemoval(other) && (mayHaveLostChange(of: other) || other.mayHaveLostChange(of: self))
    }

    /// One of the two dials the other, which responds that it has been removed. That is left to the transport, as in etcd.
    func isEndedByRemoval(_ other: HistoryReport) -> Bool {
        [(self, other), (other, self)].contains { dialer, dialed in
            dialed.stage(of: dialer.member) == .removed && dialer.members.contains { $0.id == dialed.member }
        }
    }

    /// Whether this history has every change of the other. A different address of the other member itself could be either side's change.
    func contains(_ other: HistoryReport) -> Bool {
        let hasRemovals: Bool = (other.removed ?? []).allSatisfy {
            stage(of: $0) == .removed || removed == nil && stage(of: $0) == .absent
        }
        let listed: MemberRecord? = members.first { $0.id == other.member }
        return hasRemovals && other.members.allSatisfy { stage(of: $0.id) >= other.stage(of: $0.id) }
            && (listed == nil || Set(listed?.peerURLs ?? []) == Set(other.own?.peerURLs ?? []))
    }
}
