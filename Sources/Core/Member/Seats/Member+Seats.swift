import Host
import MemberControl
import Raft
import Records

/// Takes the step that ``SeatRule`` has chosen.
extension Member {
    /// - Parameter leaderReport: lets a follower stand in for a leader that lacks the route.
    func seat(_ request: SeatRequest, leaderReport: ClusterHealth?, _ reply: ReplyAddress, now: Instant) {
        func respond(_ response: SeatResponse) { output.answers.append((reply, .seat(response))) }
        guard let health = clusterHealth(now: now) ?? leaderReport else { return refuse(reply, whyNotLeading) }
        guard request.evidence != .damagedLog || settings.replacesDamagedMembers else {
            return respond(.refused("auto-replace is off on the leader, \(settings.name)"))
        }
        guard raft.role != .leader || raft.term(at: raft.applied) == raft.term && !raft.hasPendingChange else {
            return respond(.deferred("waiting for an election or a change of membership to finish"))
        }
        let rule: SeatRule = SeatRule(
            cluster: ClusterView(machine.membership.record, health), learnerLimit: settings.learnerLimit,
            hasAlarmsToClear: integrity.staleAlarms.isWorthWaitingFor(machine, now: now))
        switch rule.next(request) {
        case .wait(let reason): respond(.deferred(reason))
        case .refuse(let reason): respond(.refused(reason))
        case _ where request.isCheck: respond(.proceed)
        case .remove(let id): changeMembership(.remove(id), leaderReport: health, reply, now: now)
        case .clearAlarms:
            integrity.staleAlarms.requestComparison()
            respond(.deferred("comparing the members' data, to clear the CORRUPT alarm of a removed member"))
        case .addLearner:
            let learner: MemberRecord = MemberRecord(id: request.new, peerURLs: request.peerURLs, isLearner: true)
            changeMembership(.add(learner), leaderReport: health, reply, now: now)
        case .done(let id): respond(.seated(id))
        }
    }
}
