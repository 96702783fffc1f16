import Host

/// The leader that an endpoint has last reported, and what the proxy has seen of how it came to do so.
struct LeaderClaim: Sendable {
    private(set) var leader: UInt64 = 0
    private(set) var since = Instant(nanoseconds: 0)
    /// It has reported another leader before, without having been down in between.
    private(set) var followsElection: Bool = false
    /// It has come to lead with fewer entries and other members than it had before.
    private(set) var hasGoneBack: Bool = false
    private var last: ProbeReport?
    private var wasDown: Bool = true

    mutating func note(_ report: ProbeReport, isUp: Bool, now: Instant) {
        wasDown = wasDown || !isUp || report.isStarting
        guard let reported = report.leaderID, reported != 0 else { return }
        let earlier: ProbeReport? = exchange(&last, with: report).flatMap {
            $0.memberID == report.memberID && $0.clusterID == report.clusterID ? $0 : nil
        }
        let hasLostEntries: Bool = report.appliedIndex ?? .max < earlier?.appliedIndex ?? 0
        let isNewProcess: Bool = exchange(&wasDown, with: false) || hasLostEntries
        if earlier == nil || !report.isLeader { hasGoneBack = false }
        if hasLostEntries, report.isLeader, report.membersDigest != earlier?.membersDigest { hasGoneBack = true }
        guard isNewProcess || reported != leader else { return }
        leader = reported
        since = now
        followsElection = !isNewProcess
    }

    /// The other members have come to share its list of members.
    mutating func trust() { hasGoneBack = false }
}
