import Host
import Raft
import Records

public enum LeaveOutcome: Equatable, Sendable {
    /// With the number of voters that remain.
    case removed(voters: Int)
    /// The request should be repeated. A removal that was proposed may still be committed.
    case retry(String)
    case refused(String)
}

/// The member's side of `quorate leave`: transfers leadership away from the target, drains it, and removes it.
///
/// Each round reads the membership and the leader's health report anew, and then takes one step. Success is read from the membership and
/// never from the proposal's response, which a removed member may not receive.
struct Leave {
    private enum Step {
        case confirming, fetchingHealth, transferring, draining
        case pausing(until: Instant)
        case removing(from: [MemberRecord], Term)
    }

    private static let mostRounds: Int = 20
    /// Just after a start or an election, the leader has not heard from every member yet.
    private static let mostPauses: Int = 6
    private static let pause: Instant.Span = .milliseconds(500)

    let reply: ReplyAddress
    /// Or the ID in hexadecimal, which replaces the name once that is resolved.
    private var name: String
    private var step: Step = .confirming
    private var round: Int = 0
    private var pauses: Int = 0
    private var hasTransferred: Bool = false
    private var hasDrained: Bool = false
    /// Why the proposal failed. It may have been committed nevertheless, which the next read shows.
    private var failure: String?

    init(_ name: String, _ reply: ReplyAddress, _ output: inout TurnOutput) {
        self.name = name
        self.reply = reply
        begin(.confirming, .local(.readIndex), &output)
    }

    /// The only caller whose response still counts.
    var caller: MembershipCall.Caller { .leave(reply, round: round) }
    func hasDrained(_ member: MemberID) -> Bool { hasDrained && name == MemberIdentity.text(member) }
    var nextWake: Instant? { if case .pausing(let end) = step { end } else { nil } }

    /// To be called in every turn, and with each response. Returns nil until the leave has ended.
    ///
    /// - Parameter isRemoved: this member knows of its own removal, perhaps only from another member.
    mutating func advance(
        _ answer: MemberAnswer?, _ status: MemberStatus, isRemoved: Bool, now: Instant, _ output: inout TurnOutput
    )
        -> LeaveOutcome?
    {
        let members = status.membership.members
        let removed = status.membership.removed + (isRemoved ? [status.memberID] : [])
        if let id = removed.first(where: { MemberIdentity.text($0) == name }) {
            return .removed(voters: members.count { !$0.isLearner && $0.id != id })
        }
        switch (step, answer) {
        case (.pausing(let end), nil) where end <= now: break
        // A leader silently drops a forwarded change while another is pending, and a new leader may never have received it.
        case (.removing(let before, let term), nil) where before != members || term != status.term: break
        case (_, nil): return nil
        case (.confirming, .refused(let error)):
            return .retry("this member reaches no quorum (\(error.message)); if most voters are lost, see quorate recover")
        case (.confirming, _):
            if let failure { return .retry(failure) }
            begin(.fetchingHealth, .leader(.clusterHealth), &output)
            return nil
        case (.fetchingHealth, .clusterHealth(let health)):
            return takeStep(ClusterView(status.membership, health), status, now: now, &output)
        case (.fetchingHealth, .refused(let error)), (.transferring, .refused(let error)): return .retry(error.message)
        case (.removing, .refused(let error)): failure = error.message
        // etcd cannot drain, and a failure to drain must not keep a member in the cluster.
        default: break
        }
        guard round < Self.mostRounds else { return .retry("the membership is changing") }
        round += 1
        begin(.confirming, .local(.readIndex), &output)
        return nil
    }

    private mutating func takeStep(_ cluster: ClusterView, _ status: MemberStatus, now: Instant, _ output: inout TurnOutput)
        -> LeaveOutcome?
    {
        guard let target = status.membership.member(named: name) else {
            return .refused(status.membership.whyNoMember(named: name))
        }
        name = MemberIdentity.text(target.id)
        let isOwn = target.id == status.memberID
        if !target.isLearner, cluster.health.voters.count == 1 {
            return .refused(
                "\(target.label) is the only voter, so the cluster would cease to exist; to do that, stop it and pass --force")
        } else if !cluster.health.allowsRemoval(of: target.id) {
            guard pauses < Self.mostPauses else {
                let isTemporary = cluster.health.allowsRemoval(
                    of: target.id, counting: [.healthy, .behind, .restarting, .stopping])
                return isTemporary ? .retry(cluster.whyUnhealthy) : .refused(cluster.whyUnhealthy)
            }
            pauses += 1
            step = .pausing(until: now + Self.pause)
        } else if status.leader == target.id, !status.isLearner, !hasTransferred {
            // A learner cannot take over; a removed leader then hands over by itself.
            hasTransferred = true
            begin(.transferring, .local(isOwn ? .handOverLeadership : .takeLeadership), &output)
        } else if !hasDrained, cluster.health.member(target.id)?.state != .silent {
            hasDrained = true
            begin(.draining, isOwn ? .local(.drain) : .drain(target), &output)
        } else {
            let change = MemberCommand.changeMembership(.remove(target.id), leaderReport: cluster.health)
            begin(.removing(from: cluster.members, status.term), .local(change), &output)
        }
        return nil
    }

    private mutating func begin(_ next: Step, _ request: MembershipCall.Request, _ output: inout TurnOutput) {
        step = next
        output.call(request, for: caller)
    }
}
