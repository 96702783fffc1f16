import Host
import MemberControl
import Raft
import Records

/// The definition of a healthy member: it responded recently, has caught up, is not stopping or about to restart, and no
/// CORRUPT alarm stands against it.
public struct HealthRule: Sendable {
    /// As long as a leader takes to notice the loss of its quorum.
    let silenceLimit: Instant.Span
    /// How old the newest commit index may be that the member is known to hold.
    private let lagLimit: Instant.Span

    public init(electionTimeout: Instant.Span) {
        silenceLimit = Instant.Span(nanoseconds: 2 * electionTimeout.nanoseconds)
        lagLimit = max(.seconds(5), silenceLimit)
    }

    public func state(_ contact: FollowerContact, isCorrupt: Bool, holdsPermit: Bool = false, now: Instant) -> ClusterHealth.State
    {
        guard let responded = contact.respondedAt, now - responded <= silenceLimit else { return .silent }
        if isCorrupt { return .corrupt }
        if contact.isStopping { return .stopping }
        if holdsPermit { return .restarting }
        guard let caughtUp = contact.caughtUpAt, now - caughtUp <= lagLimit else { return .behind }
        return .healthy
    }
}

extension ClusterHealth {
    /// Stands in for catching up, which only a leader can see (etcd's `HealthInterval`).
    static let settlingTime = Instant.Span.seconds(5)

    /// An estimate from a member's own connections, for when there is no leader or the leader does not report health.
    public init(estimatedFrom status: MemberStatus, connectedSince: (MemberID) -> Instant?, now: Instant) {
        func state(of id: MemberID) -> State {
            let isCorrupt = status.alarms.contains { $0.alarm == .corrupt && $0.memberID == id }
            if id == status.memberID { return isCorrupt ? .corrupt : status.isLeaving ? .stopping : .healthy }
            guard let since = connectedSince(id) else { return .silent }
            return isCorrupt ? .corrupt : now - since < Self.settlingTime ? .behind : .healthy
        }
        let members: [Entry] = status.membership.members.map {
            Entry(id: $0.id, isLearner: $0.isLearner, state: state(of: $0.id), zone: status.zones[$0.id] ?? "")
        }
        self.init(members: members, isEstimate: true)
    }
}

/// The leader's newest report, which every member polls once a second.
struct HealthReport: Sendable {
    /// A few polls may be late before the report is dropped.
    static let lifetime: Instant.Span = .seconds(3)

    let health: ClusterHealth
    let term: Term
    let time: Instant
}

extension MemberStatus {
    /// For callers that cannot wait for the leader: its recent report on the present members, or else an estimate.
    public func health(connectedSince: (MemberID) -> Instant?, now: Instant) -> ClusterHealth {
        leaderReport(now) ?? ClusterHealth(estimatedFrom: self, connectedSince: connectedSince, now: now)
    }

    /// nil unless it is recent, and about the present members.
    func leaderReport(_ now: Instant) -> ClusterHealth? {
        guard hasLeader, let report = healthReport, !report.health.isEstimate, report.term == term,
            now - report.time <= HealthReport.lifetime,
            report.health.members.elementsEqual(membership.members, by: { $0.id == $1.id && $0.isLearner == $1.isLearner })
        else { return nil }
        return report.health
    }
}
