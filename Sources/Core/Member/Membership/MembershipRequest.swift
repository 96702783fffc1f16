import EtcdAPI
import MemberControl
import Raft
import Records
import StateMachine

/// A change of membership as an operator asks for it.
public enum MembershipRequest: Equatable, Sendable {
    case add(MemberRecord)
    case remove(MemberID)
    case update(MemberID, peerURLs: [String])
    case promote(MemberID)

    /// Validates the request, and returns the entry to propose.
    ///
    /// - Parameter health: nil if it is unknown, which is only acceptable without `isStrict` (`--strict-reconfig-check`).
    func change(id: UInt64, _ cluster: Membership, _ raft: RaftNode, _ health: ClusterHealth?, isStrict: Bool) throws(EtcdError)
        -> ConfigurationChange
    {
        let notLeading: EtcdError = raft.leader == 0 ? .noLeader : .notLeader
        if case .promote(let learner) = self {
            guard raft.role == .leader else { throw notLeading }
            guard cluster.member(learner) != nil else { throw .memberNotFound }
            guard raft.isInSync(learner) else { throw .learnerNotReady }
        }
        var change = ConfigurationChange(id: id)
        switch self {
        case .add(let member):
            change.steps = [.init(kind: member.isLearner ? .addLearner : .addVoter, member: member.id)]
            change.context = MemberChangeContext(member: member).json
        case .remove(let id): change.steps = [.init(kind: .remove, member: id)]
        case .update(let id, let urls):
            change.steps = [.init(kind: .update, member: id)]
            // Members of etcd 3.5 take the mark of a learner over from here, and would lose it.
            change.context = MemberRecord(id: id, peerURLs: urls, isLearner: cluster.member(id)?.isLearner ?? false).json
            return change
        case .promote(let id):
            change.steps = [.init(kind: .addVoter, member: id)]
            change.context = MemberChangeContext(member: MemberRecord(id: id), isPromotion: true).json
        }
        guard isStrict else { return change }
        do throws(MembershipRefusal) { try checkStartedVoters(cluster) } catch { throw EtcdError(error) }
        guard let health else { throw notLeading }
        try check(health)
        return change
    }

    private func checkStartedVoters(_ cluster: Membership) throws(MembershipRefusal) {
        switch self {
        case .add(let member) where !member.isLearner: try cluster.checkAddingVoter()
        case .remove(let id): try cluster.checkRemovingVoter(id)
        case .promote(let id): try cluster.checkPromoting(id)
        case .add, .update: break
        }
    }

    private func check(_ health: ClusterHealth) throws(EtcdError) {
        switch self {
        case .add where !health.allowsAddition: throw .unhealthy
        case .remove(let id) where !health.allowsRemoval(of: id): throw .unhealthy
        // The promotion of a voter is refused when it is applied.
        case .promote(let id) where health.member(id)?.isLearner == true:
            guard health.member(id)?.state == .healthy else { throw .learnerNotReady }
            guard health.allowsPromotion else { throw .unhealthy }
        default: break
        }
    }
}

extension RaftNode {
    /// A learner may vote once it holds nine tenths of the leader's log (etcd's `readyPercentThreshold`).
    func isInSync(_ learner: MemberID) -> Bool {
        let status = status
        func match(_ id: MemberID) -> Double { Double(status.peers.first { $0.id == id }?.match ?? 0) }
        return match(learner) >= match(leader) * 0.9
    }
}
