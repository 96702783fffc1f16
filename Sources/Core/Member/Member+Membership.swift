import EtcdAPI
import Host
import Raft
import Records
import StateMachine

/// Changes of the cluster's members, as operators ask for them.
extension Member {
    func changeMembership(_ request: MembershipRequest, leaderReport: ClusterHealth?, _ reply: ReplyAddress, now: Instant) {
        let isPromotion = if case .promote = request { true } else { false }
        if case .promote(let id) = request, let refusal = whyNotInSync(id) {
            if raft.role == .leader { output.events.append(.promotionAnswered(refusal)) }
            return refuse(reply, refusal)
        }
        let change: ConfigurationChange
        do throws(MembershipRefusal) { change = try configurationChange(request) } catch {
            if isPromotion { output.events.append(.promotionAnswered(EtcdError(error))) }
            return refuse(reply, EtcdError(error))
        }
        if settings.strictReconfiguration, let refusal = whyUnhealthy(request, leaderReport, now: now) {
            if isPromotion { output.events.append(.promotionAnswered(refusal)) }
            return refuse(reply, refusal)
        }
        // Before another member can hold the log: it may be etcd.
        if case .add = request { clearCheckpoints() }
        let outcome: ProposalOutcome
        do throws(Refusal) { outcome = try raft.proposeConfigurationChange(change) } catch {
            return refuse(reply, EtcdError(error))
        }
        waiting.add(
            change.id, WaitingRequests.Request(reply: reply, afterCompaction: false), deadline: now + settings.requestTimeout)
        note(outcome, of: change.id)
    }

    func autoPromote(_ id: MemberID, allowsTwoVoters: Bool, _ reply: ReplyAddress, now: Instant) {
        guard let health = clusterHealth(now: now) else { return refuse(reply, whyNotLeading) }
        guard let learner = health.member(id) else { return refuse(reply, .memberNotFound) }
        guard learner.isLearner else { return output.answers.append((reply, .done)) }
        var obstacle = health.obstacleToAutoPromotion(of: id, allowsTwoVoters: allowsTwoVoters)
        if obstacle == nil { obstacle = raft.hasPendingChange ? .membershipChange : whyNotInSync(id).map { _ in .catchingUp } }
        if let obstacle { return output.answers.append((reply, .deferred(obstacle))) }
        changeMembership(.promote(id), leaderReport: nil, reply, now: now)
    }

    /// A learner may vote once it holds nine tenths of what the leader holds (etcd's `readyPercentThreshold`).
    private func whyNotInSync(_ id: MemberID) -> EtcdError? {
        guard raft.role == .leader else { return whyNotLeading }
        let peers = raft.status.peers
        guard let learner = peers.first(where: { $0.id == id }) else { return .memberNotFound }
        guard let own = peers.first(where: { $0.id == settings.memberID }) else { return nil }
        return Double(learner.match) < Double(own.match) * 0.9 ? .learnerNotReady : nil
    }

    private func whyUnhealthy(_ request: MembershipRequest, _ leaderReport: ClusterHealth?, now: Instant) -> EtcdError? {
        if case .update = request { return nil }
        guard let health = clusterHealth(now: now) ?? leaderReport ?? healthWithoutLeader(now: now) else { return whyNotLeading }
        switch request {
        case .add: return health.allowsAddition ? nil : .unhealthy
        case .remove(let id): return health.allowsRemoval(of: id) ? nil : .unhealthy
        case .promote(let id):
            // The promotion of a voter is refused when it is applied.
            guard let learner = health.member(id), learner.isLearner else { return nil }
            guard learner.state == .healthy else { return .learnerNotReady }
            return health.allowsPromotion ? nil : .unhealthy
        case .update: return nil
        }
    }

    /// Lets a member that is cut off refuse at once, as etcd does. A change that passes is still not proposed without a leader.
    private func healthWithoutLeader(now: Instant) -> ClusterHealth? {
        guard raft.leader == 0, let connectedSince = peers.connectedSince else { return nil }
        return ClusterHealth(estimatedFrom: status, connectedSince: connectedSince, now: now)
    }

    private func configurationChange(_ request: MembershipRequest) throws(MembershipRefusal) -> ConfigurationChange {
        var change = ConfigurationChange(id: requestIDs.next())
        switch request {
        case .add(let member):
            if settings.strictReconfiguration, !member.isLearner { try machine.membership.checkAddingVoter() }
            change.steps = [.init(kind: member.isLearner ? .addLearner : .addVoter, member: member.id)]
            change.context = MemberChangeContext(member: member).json
        case .remove(let id):
            if settings.strictReconfiguration { try machine.membership.checkRemovingVoter(id) }
            change.steps = [.init(kind: .remove, member: id)]
        case .update(let id, let urls):
            change.steps = [.init(kind: .update, member: id)]
            // Members of etcd 3.5 take the mark of a learner over from here, and would lose it.
            let isLearner = machine.membership.member(id)?.isLearner ?? false
            change.context = MemberRecord(id: id, peerURLs: urls, isLearner: isLearner).json
        case .promote(let id):
            guard machine.membership.member(id) != nil else { throw .idNotFound }
            if settings.strictReconfiguration { try machine.membership.checkPromoting(id) }
            change.steps = [.init(kind: .addVoter, member: id)]
            change.context = MemberChangeContext(member: MemberRecord(id: id), isPromotion: true).json
        }
        return change
    }
}
