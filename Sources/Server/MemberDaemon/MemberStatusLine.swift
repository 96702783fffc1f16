import Bytes
import ClientAPI
import Daemon
import EtcdAPI
import Member
import MemberControl
import Raft
import Records

/// What `systemctl status` says of a member: role, term, leader, revision, size of the data, members, alarms, load.
struct MemberStatusLine {
    let assessment: MemberAssessment
    let revision: Int64
    let cluster: (health: ClusterHealth, isKnown: Bool)
    let headline: String?
    /// nil before there are two counts to compare.
    let requestsPerSecond: Double?

    private var status: MemberStatus { assessment.status }
    private var health: ClusterHealth { cluster.health }

    var line: StatusLine {
        let members = status.membership.members.count
        let state =
            [
                (assessment.isStalled && status.hasLeader ? "was " : "") + role, "term \(status.term)", data,
                "\(health.upCount) of \(members) \(members == 1 ? "member" : "members") up",
                alarms,
            ] + details + assessment.warnings.map { "WARNING: " + $0 }
        return StatusLine(state: (headline.map { $0 + ", " } ?? "") + state.joined(separator: ", "), activity: activity)
    }

    private var details: [String] {
        [voters, hold, forks, differences, pending, [status.counts.textOfV2Writes].compactMap(\.self)].flatMap(\.self)
    }

    private var pending: [String] {
        [
            status.pendingPromotion.map { "promotion pending: " + $0.text },
            status.pendingRestart.map { "restart pending: " + $0.text },
        ]
        .compactMap(\.self)
    }

    private var hold: [String] {
        switch status.hold {
        case .verifying: ["verifying its data"]
        case .disputed: ["NOT SERVING: data differs without a majority"]
        default: []
        }
    }

    private var role: String {
        if status.role == .leader { return status.isReady ? "leader" : "leader, not serving yet" }
        let kind = status.isLearner ? "learner" : "follower"
        guard status.leader != 0 else { return status.isLearner ? "learner without a leader" : "no leader" }
        return "\(kind) of \(status.name(of: status.leader))"
    }

    /// Nothing for a lone member, or without a leader to define health.
    private var voters: [String] {
        guard cluster.isKnown, health.members.count > 1 else { return [] }
        let reasons = health.members.filter { $0.state != .healthy }.map { "\(status.name(of: $0.id)) \($0.state.rawValue)" }
        let details = reasons.isEmpty ? "" : " (\(reasons.sorted().joined(separator: ", ")))"
        return [
            "\(health.healthyVoterCount) of \(health.voters.count) voters healthy" + details,
            "\(health.failureTolerance) more may fail" + (assessment.isAlwaysEstimated ? " (estimated)" : ""),
        ]
    }

    private var data: String {
        let size = "data " + ByteSize.binary(status.pageFileSizeInUse)
        return status.quota.map { "\(size) of \(ByteSize.binary($0))" } ?? size
    }

    private var alarms: String {
        if status.alarms.isEmpty { return "no alarms" }
        let texts = status.alarms.map { "\(alarmText($0.alarm)) on \(status.name(of: $0.memberID))" }
        return "ALARM " + texts.sorted().joined(separator: " and ")
    }

    /// Members that a comparison found to hold other data, and that no alarm tells of.
    private var differences: [String] {
        let names = status.differences.filter { $0.verdict != .alarm }.map { status.name(of: $0.member) }
        return names.isEmpty ? [] : ["DATA DIFFERS on " + names.joined(separator: " and ")]
    }

    private var forks: [String] {
        let names: [String] = status.forks.filter { $0.kind != .lostWrites }.map(\.name)
        let losses: [String] = status.forks.filter { $0.kind == .lostWrites }.map { "FORKED: " + $0.text }
        return (names.isEmpty ? [] : ["FORKED from " + names.joined(separator: " and ")]) + losses
    }

    private func alarmText(_ alarm: AlarmType) -> String {
        switch alarm {
        case .nospace: "NOSPACE"
        case .corrupt: "CORRUPT"
        case .none, .unrecognized: "unknown"
        }
    }

    private var activity: String {
        let load = requestsPerSecond.map { ", \(Int($0.rounded())) requests/s" } ?? ""
        return "revision \(revision)" + load + ", " + assessment.verdict.text
    }
}
