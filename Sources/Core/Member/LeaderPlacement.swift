import Host
import Raft

/// Decides when a leader hands over to a voter in a zone that `--leader-zones` prefers.
public struct LeaderPlacement: Sendable {
    /// How long a successor must have been healthy without interruption.
    public static let settlingTime: Instant.Span = .seconds(60)
    /// Between two attempts, whether they succeed or not.
    public static let pause: Instant.Span = .seconds(300)
    private static let checkInterval: Instant.Span = .milliseconds(500)

    private let preferred: [String]
    private var healthySince: [MemberID: Instant] = [:]
    private var lastCheck: Instant?
    private var lastAttempt: Instant?

    /// - Parameter preferred: the best zone first. Zones that are not listed come last.
    public init(preferred: [String]) { self.preferred = preferred }

    public func isCheckDue(_ now: Instant) -> Bool {
        !preferred.isEmpty && lastCheck.map { now - $0 >= Self.checkInterval } ?? true
    }

    /// Only a leader sees the others' health, so each term starts without history.
    public mutating func leadershipChanged() { healthySince = [:] }

    /// Records the members' health, and returns the voter to hand over to now, if there is one.
    ///
    /// - Parameter slowDisks: these voters count as unhealthy, because they would hand leadership back.
    public mutating func successor(
        of leader: MemberID, _ health: ClusterHealth, slowDisks: Set<MemberID> = [], now: Instant
    ) -> ClusterHealth.Entry? {
        lastCheck = now
        let healthy = health.voters.filter { $0.state == .healthy && !slowDisks.contains($0.id) }
        healthySince = Dictionary(healthy.map { ($0.id, healthySince[$0.id] ?? now) }) { first, _ in first }
        if let lastAttempt, now - lastAttempt < Self.pause { return nil }
        let own = rank(of: health.member(leader)?.zone ?? "")
        let candidates = healthy.filter { rank(of: $0.zone) < own && now - (healthySince[$0.id] ?? now) >= Self.settlingTime }
        guard let best = candidates.min(by: { (rank(of: $0.zone), $0.id) < (rank(of: $1.zone), $1.id) }) else { return nil }
        lastAttempt = now
        return best
    }

    /// Lower is better.
    func rank(of zone: String) -> Int { preferred.firstIndex(of: zone) ?? preferred.count }
}

extension Member {
    /// This member's own zone comes from its settings alone, and zones of members that have left are dropped.
    func learnZones(_ reported: [MemberID: String]) {
        for (id, zone) in reported where id != settings.memberID { zones[id] = zone }
        zones = zones.filter { $0.key == settings.memberID || machine.membership.member($0.key) != nil }
    }
}
