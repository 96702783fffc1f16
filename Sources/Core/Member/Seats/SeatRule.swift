import MemberControl
import Raft
import Records

/// Decides the next step of a ``SeatRequest`` from the cluster's state alone, so any leader can continue where another has stopped.
/// Whatever could block the successor is checked before the removal, which cannot be undone. docs/design/seats.md gives the reasons.
struct SeatRule {
    enum Step: Equatable {
        case wait(String)
        case refuse(String)
        case remove(MemberID)
        case clearAlarms
        case addLearner
        case done(MemberID)
    }

    let cluster: ClusterView
    let learnerLimit: Int
    /// A removed member's CORRUPT alarm awaits a comparison of the remaining members.
    var hasAlarmsToClear: Bool = false

    func next(_ request: SeatRequest) -> Step {
        let old: MemberRecord? = cluster.members.first { $0.id == request.old }
        let others: [MemberRecord] = cluster.members.filter { $0.id != request.old }
        let occupant: MemberRecord? = others.first {
            $0.id == request.new || $0.peerURLs.contains(where: request.peerURLs.contains)
        }
        if let reason = refusal(of: request, old: old) ?? occupant.flatMap({ conflict(with: $0, request) }) {
            return .refuse(reason)
        }
        if let old {
            if let objection = objection(toRemoving: old, request) { return objection }
            // A pod's member is gone for certain, and removing it lowers the quorum even if its successor has to wait.
            guard request.evidence != .emptyVolume, occupant == nil else { return .remove(old.id) }
            return obstacleToLearner(among: others, request).map(Step.wait) ?? .remove(old.id)
        }
        if hasAlarmsToClear { return .clearAlarms }
        if let occupant { return .done(occupant.id) }
        return obstacleToLearner(among: others, request).map(Step.wait) ?? .addLearner
    }

    private func refusal(of request: SeatRequest, old: MemberRecord?) -> String? {
        if cluster.removed.contains(request.new) { return "the new member \(MemberIdentity.text(request.new)) has been removed" }
        guard let old else {
            // A damaged member checks before its own removal, so at that point a removal is an operator's, and is final.
            let isResumed: Bool = !request.isCheck && request.old.map(cluster.removed.contains) == true
            return request.evidence == .damagedLog && !isResumed ? "it is no longer a member of the cluster" : nil
        }
        let isStandby: Bool = MemberIdentity.isStandbyID(request.new)
        if isStandby, !old.isStandby {
            return "\(old.label) is not a standby: join without --standby, or first run quorate leave \(old.label)"
        }
        // Only an operator with a token may choose another role or address.
        guard request.evidence != .token else { return nil }
        if old.isStandby, !isStandby { return "\(old.label) is a standby, and so must its successor be" }
        guard request.evidence == .damagedLog else {
            let isAtAddress: Bool = old.peerURLs.contains(where: request.peerURLs.contains)
            return isAtAddress ? nil : "\(old.label) is not at \(request.peerURLs.joined(separator: ","))"
        }
        guard Set(old.peerURLs) == Set(request.peerURLs) else { return "the cluster has it at other peer URLs" }
        return RecoveryPolicy.obstacleToReplacement(of: old, among: cluster.members)
    }

    /// A learner that has never started is left from an earlier attempt. Its ID is unused, so the new member can take it.
    private func conflict(with occupant: MemberRecord, _ request: SeatRequest) -> String? {
        guard occupant.id != request.new else { return nil }
        guard occupant.isLearner, occupant.name.isEmpty else {
            let remedy: String = request.evidence == .token ? "to take its place, add --replace" : "first run quorate leave"
            return "\(request.peerURLs.joined(separator: ",")) belongs to \(occupant.label): \(remedy) \(occupant.label)"
        }
        guard occupant.isStandby != MemberIdentity.isStandbyID(request.new) else { return nil }
        return "the learner \(occupant.label) has this address and another role: first run quorate leave \(occupant.label)"
    }

    private func objection(toRemoving old: MemberRecord, _ request: SeatRequest) -> Step? {
        guard cluster.health.member(old.id)?.state == .silent else {
            return switch request.evidence {
            case .token: .refuse("\(old.label) still responds: stop it, or run quorate leave \(old.label)")
            case .damagedLog: .wait("another process is running as this member")
            case .secret, .emptyVolume, .command: .wait("the leader has heard from \(old.label) a moment ago")
            }
        }
        let unhealthy: [MemberRecord] = cluster.members.filter {
            !$0.isLearner && $0.id != old.id && cluster.health.member($0.id)?.state != .healthy
        }
        // Nobody watches a member that replaces itself, and its damaged data may be needed if others are failing too.
        if request.evidence == .damagedLog, !unhealthy.isEmpty {
            return .wait("waiting for \(unhealthy.map(\.label).joined(separator: ", ")) to be healthy")
        }
        return cluster.health.allowsRemoval(of: old.id) ? nil : .wait(whyUnhealthy(request))
    }

    private func obstacleToLearner(among members: [MemberRecord], _ request: SeatRequest) -> String? {
        let learners: [MemberRecord] = members.filter(\.isLearner)
        guard learners.count < learnerLimit else {
            return "other learners must be promoted or removed first: \(learners.map(\.label).joined(separator: ", ")); "
                + "max-learners is \(learnerLimit), and quorate leave removes an abandoned one"
        }
        let health: ClusterHealth = ClusterHealth(members: cluster.health.members.filter { $0.id != request.old })
        return health.allowsAddition ? nil : whyUnhealthy(request)
    }

    /// Names the remedy for each voter that may not recover by itself.
    private func whyUnhealthy(_ request: SeatRequest) -> String {
        let removal: String = request.evidence == .token ? "join with --replace" : "on a member's host run quorate leave"
        let remedies: [String] = cluster.members.filter { !$0.isLearner && $0.id != request.old }.compactMap { member in
            switch cluster.health.member(member.id)?.state {
            case .silent where request.old == nil && cluster.health.allowsRemoval(of: member.id):
                "start \(member.label), or if it is lost, \(removal) \(member.label)"
            case .silent: "start \(member.label)"
            case .corrupt: "run quorate repair on the host of \(member.label)"
            default: nil
            }
        }
        return ([cluster.whyUnhealthy] + remedies).joined(separator: "; ")
    }
}
