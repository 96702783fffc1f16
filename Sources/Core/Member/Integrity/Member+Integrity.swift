import Host
import Raft
import StateMachine

/// Connects ``MemberIntegrity`` to the rest of the member.
extension Member {
    var integrityContext: MemberIntegrity.Context {
        MemberIntegrity.Context(
            member: settings.memberID, machine: machine, peers: peers, leader: raft.leader, voterCount: confState.voters.count,
            isOnlyVoter: isOnlyVoter, isPublished: membership.isPublished, awaitsLeaderSnapshot: leaderSnapshot.isAwaited,
            now: turnStart)
    }

    var isKnownCorrupt: Bool { machine.alarms.isRaised(.corrupt, against: settings.memberID) }

    var serviceHold: ServiceHold? {
        guard yield == nil else { return .forked }
        if isContradicted, startup.hasReplayed { return .contradicted }
        let isCatchingUp: Bool = !membership.isPublished && (integrity.hold == nil || integrity.hold == .verifying)
        return startup.hold(
            pending: isCatchingUp ? .catchingUp : integrity.hold, applied: raft.applied, hasLeader: raft.leader != 0,
            now: turnStart)
    }

    func continueVerification() {
        if integrity.isVerifying { perform(integrity.continueVerification(integrityContext, &output)) }
    }

    func continueRepair() throws(MemberFailure) {
        guard integrity.isRepairing else { return }
        let actions: [MemberIntegrity.Action] = try integrity.continueRepair(raft, ownSnapshots, integrityContext, &output)
        perform(actions)
    }

    func perform(_ actions: [MemberIntegrity.Action]) {
        for action in actions {
            switch action {
            case .propose(let request): propose(request)
            case .forgetPublication: ownProposals.forgetPublication()
            case .giveUpLeadership: handOver(because: .suspectData, now: turnStart)
            case .updateHold: updateHold()
            case .install(let database):
                output.installation = SnapshotInstallation(
                    index: database.index, membership: machine.membership.record, settings: settings, repairedFrom: database.path)
            case .adopt(let fresh, let sizeInUse):
                adopt(fresh, sizeInUse: sizeInUse, now: turnStart)
                perform(integrity.dataReplaced())
            }
        }
    }

    private func updateHold() {
        reads.isHeld = integrity.hold != nil
        // Damaged lease records must not expire keys on the whole cluster.
        guard integrity.hold == nil else { return machine.leases.demote() }
        if raft.role == .leader, !machine.leases.isLeading, raft.term(at: raft.applied) == raft.term { promoteLeases() }
        for (applied, isVerified) in integrity.releaseReplies(machine) {
            if isVerified {
                answer(applied)
            } else if let request = waiting.take(applied.requestID) {
                refuse(request.reply, .timeout)
            }
        }
    }
}
