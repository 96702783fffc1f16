import Host
import Raft

/// Notices a leader that is late with its heartbeats, which is what slow disks and busy processors do to it before it loses its followers.
struct LateHeartbeatDetector {
    /// Between two heartbeats to the same member; etcd allows as much.
    let limit: Instant.Span
    private var last: [MemberID: Instant] = [:]

    init(heartbeatInterval: Instant.Span) { limit = Instant.Span(nanoseconds: 2 * heartbeatInterval.nanoseconds) }

    /// By how much the heartbeat that leaves is late; nil for one in time.
    mutating func sent(to member: MemberID, _ now: Instant) -> Instant.Span? {
        let before = last.updateValue(now, forKey: member)
        guard let before, now - before > limit else { return nil }
        return Instant.Span(nanoseconds: (now - before).nanoseconds - limit.nanoseconds)
    }

    /// Leadership changed: what was sent under another leader says nothing.
    mutating func reset() { last.removeAll() }
}
