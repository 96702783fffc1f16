import EtcdAPI
import Host
import MemberControl
import Raft
import Records
import StateMachine

/// Connects ``MembershipCoordinator`` and changes of membership with Raft and the clients' requests.
extension Member {
    var others: [MemberID] { machine.membership.members.map(\.id).filter { $0 != settings.memberID } }

    func changeMembership(_ request: MembershipRequest, leaderReport: ClusterHealth?, _ reply: ReplyAddress, now: Instant) {
        var health = clusterHealth(now: now) ?? leaderReport
        // Lets a member that is cut off refuse at once, as etcd does. A change that passes is still not proposed without a leader.
        if health == nil, raft.leader == 0 { health = peers.connectedSince.map { status.health(connectedSince: $0, now: now) } }
        let change: ConfigurationChange
        do throws(EtcdError) {
            change = try request.change(
                id: ownProposals.nextID(), machine.membership, raft, health, isStrict: settings.strictReconfiguration)
        } catch {
            if case .promote = request, raft.role == .leader { output.events.append(.promotionAnswered(error)) }
            return refuse(reply, error)
        }
        // Before another member can hold the log: it may be etcd.
        if case .add = request { clearCheckpoints() }
        do throws(Refusal) { try raft.proposeConfigurationChange(change) } catch {
            return refuse(reply, EtcdError(error))
        }
        waiting.add(
            change.id, WaitingRequests.Request(reply: reply, afterCompaction: false), deadline: now + settings.requestTimeout)
        waiting.proposed(change.id, currentAttempt)
    }

    func autoPromote(_ id: MemberID, allowsTwoVoters: Bool, _ reply: ReplyAddress, now: Instant) {
        guard let health = clusterHealth(now: now) else { return refuse(reply, whyNotLeading) }
        guard let learner = health.member(id) else { return refuse(reply, .memberNotFound) }
        guard learner.isLearner else { return output.answers.append((reply, .done)) }
        var obstacle = health.obstacleToAutoPromotion(of: id, allowsTwoVoters: allowsTwoVoters)
        if obstacle == nil { obstacle = raft.hasPendingChange ? .membershipChange : raft.isInSync(id) ? nil : .catchingUp }
        if let obstacle { return output.answers.append((reply, .deferred(obstacle))) }
        changeMembership(.promote(id), leaderReport: nil, reply, now: now)
    }

    /// The decision waits for a read index, which confirms the leadership.
    func requestRestartPermit(for id: MemberID, _ reply: ReplyAddress, now: Instant) {
        guard raft.role == .leader else { return refuse(reply, whyNotLeading) }
        membership.addPermitRequest(reply, for: id, term: raft.term)
        reads.add(reply, deadline: now + settings.requestTimeout)
    }

    /// The response to a request whose read index has been confirmed and applied.
    func answerAfterReadIndex(_ reply: ReplyAddress, now: Instant) -> MemberAnswer {
        if !historyRequests.isEmpty, historyRequests.remove(reply) != nil {
            return .history(historyReport(isConfirmed: true, now: now))
        }
        guard membership.hasPermitRequests else { return .done }
        return membership.decidePermit(reply, clusterHealth(now: now), raft, now: now, &output) ?? .done
    }

    func publishAttributes() {
        if !membership.isPublished {
            guard raft.leader != 0, !leaderSnapshot.isAwaited, machine.membership.member(settings.memberID) != nil else { return }
            if !postponesStartForFork(now: turnStart) { propose(.publish) }
        } else if isAboutToBeReady {
            membership.becameReady()
            output.events.append(.ready)
        }
    }

    /// The next turn reports readiness, and that turn comes at once.
    var isAboutToBeReady: Bool {
        stopPreparation == nil && membership.isPublished && !membership.isReady && machine.membership.clusterVersion != nil
            && integrity.hold == nil
    }

    func watchVersions(_ now: Instant) {
        let requests = membership.watchVersions(machine.membership, hasLeases: !machine.leases.isEmpty, peers, now: now, &output)
        for request in requests { propose(request) }
    }

    func heard(_ answers: [MemberID: PeerVersions], to question: UInt64) {
        let requests = membership.recordVersions(answers, to: question, machine.membership)
        if raft.role == .leader, stopPreparation == nil { for request in requests { propose(request) } }
    }

    /// nil while it is unknown.
    func implementation(of member: MemberID) -> PeerImplementations.Implementation? {
        membership.implementation(of: member, peers)
    }

    /// After a start, and after a leader's snapshot: the membership is complete once it is as new as the page file.
    func mendStoredMembership(now: Instant) {
        guard machine.storedMembership != nil, !leaderSnapshot.isAwaited, raft.applied >= machine.appliedIndex else { return }
        machine.mendStoredMembership()
        if machine.store.hasChanges { pageFile.commit(by: now + settings.commitInterval) }
    }
}
