import Host
import MemberControl
import Raft
import Records

/// The response to a request of a ``SelfReplacement``.
public enum ReplacementResponse: Equatable, Sendable {
    /// The member does not lead, or has not responded.
    case unavailable(String)
    case deferred(String)
    case refused(String)
    /// The check has passed, or a step has been taken.
    case proceed
    /// The old ID is removed, and this learner takes its place.
    case added(MemberID)

    /// Takes the answer to ``MemberCommand/replace(_:successor:)``.
    public init(_ answer: MemberAnswer) {
        switch answer {
        case .replacement(let response): self = response
        case .refused(let error): self = .deferred(error.message)
        default: self = .proceed
        }
    }
}

/// The leader's side of a ``SelfReplacement``. It keeps no state: each request takes the step that follows from the membership.
extension Member {
    func replace(_ record: ReplacementRecord, successor: MemberID?, _ reply: ReplyAddress, now: Instant) {
        func respond(_ response: ReplacementResponse) { output.answers.append((reply, .replacement(response))) }
        guard let health = clusterHealth(now: now) else {
            return respond(.unavailable(raft.leader == 0 ? "it has no leader" : "it is not the leader"))
        }
        guard settings.replacesDamagedMembers else {
            return respond(.refused("auto-replace is off on the leader, \(settings.name)"))
        }
        guard raft.term(at: raft.applied) == raft.term, !raft.hasPendingChange else {
            return respond(.deferred("waiting for an election or a change of membership to finish"))
        }
        let cluster = ClusterView(machine.membership.record, health)
        if let objection = cluster.objection(to: record, isCheck: successor == nil, learnerLimit: settings.learnerLimit) {
            return respond(objection)
        }
        guard let successor else { return respond(.proceed) }
        switch ReplacementStep(record, members: cluster.members) {
        case .remove(let id): changeMembership(.remove(id), leaderReport: nil, reply, now: now)
        case .addLearner:
            changeMembership(
                .add(MemberRecord(id: successor, peerURLs: record.peerURLs, isLearner: true)), leaderReport: nil, reply, now: now)
        case .conflict(let other): respond(.refused("\(other.label) has this member's peer URLs"))
        case .done(let id):
            // An alarm outlives its member, and would go on blocking writes.
            guard
                let alarm = machine.alarms.members.first(where: {
                    $0.memberID == record.oldID && [.corrupt, .nospace].contains($0.alarm)
                })
            else { return respond(.added(id)) }
            propose(alarm.alarm == .corrupt ? .liftCorrupt(record.oldID) : .liftNoSpace(record.oldID))
            respond(.deferred("disarming the old member's alarms"))
        }
    }
}

extension ClusterView {
    fileprivate func objection(to record: ReplacementRecord, isCheck: Bool, learnerLimit: Int) -> ReplacementResponse? {
        guard let old = members.first(where: { $0.id == record.oldID }) else {
            return !isCheck && removed.contains(record.oldID) ? nil : .refused("it is no longer a member of the cluster")
        }
        guard Set(old.peerURLs) == Set(record.peerURLs) else { return .refused("the cluster has it at other peer URLs") }
        if let reason = RecoveryPolicy.obstacleToReplacement(of: old, among: members) { return .refused(reason) }
        guard health.member(old.id)?.state == .silent else { return .deferred("another process is running as this member") }
        let unhealthy: [MemberRecord] = members.filter {
            !$0.isLearner && $0.id != old.id && health.member($0.id)?.state != .healthy
        }
        guard unhealthy.isEmpty else {
            return .deferred("waiting for \(unhealthy.map(\.label).joined(separator: ", ")) to be healthy")
        }
        let hasRoom: Bool = members.count { $0.isLearner && $0.id != old.id } < learnerLimit
        return hasRoom ? nil : .deferred("waiting for a learner to be promoted or removed, because of max-learners")
    }
}
