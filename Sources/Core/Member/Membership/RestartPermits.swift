import Host
import MemberControl
import Raft

/// A leader's permits to restart. They are kept in memory only, and time replaces a stored lock:
///
/// - The holder uses a permit within ``validity`` of *sending* its request, or not at all. To use it is to announce its stop.
/// - The leader counts the holder as unhealthy for ``lifetime``. By then a holder that used the permit is seen as stopping or silent.
/// - The leader confirms its leadership after the request has arrived. Any later leader is therefore elected after the request was sent,
///   and grants nothing during its first ``lifetime``.
public struct RestartPermits: Sendable {
    public static let validity: Instant.Span = .seconds(3)
    /// For responses that the holder sent before it used the permit, and for clocks that run at different rates.
    private static let margin: Instant.Span = .seconds(1)

    public let lifetime: Instant.Span
    private(set) var leadingSince: Instant?
    /// At most one for each member.
    private var expiries: [MemberID: Instant] = [:]

    public init(electionTimeout: Instant.Span) {
        let silence = HealthRule(electionTimeout: electionTimeout).silenceLimit
        lifetime = Instant.Span(nanoseconds: Self.validity.nanoseconds + silence.nanoseconds + Self.margin.nanoseconds)
    }

    public mutating func leadershipChanged(isLeader: Bool, now: Instant) { leadingSince = isLeader ? now : nil }

    public func isHeld(by member: MemberID, now: Instant) -> Bool { expiries[member].map { now < $0 } ?? false }

    /// Grants or renews a permit and returns nil, or returns why not.
    ///
    /// - Parameter health: as of `now`, with the holders of permits counted as unhealthy.
    public mutating func request(for member: MemberID, _ health: ClusterHealth, now: Instant) -> Obstacle? {
        guard let leadingSince else { return .noLeader }
        guard health.allowsRestart(of: member) else { return .quorum }
        guard now - leadingSince >= lifetime else { return .newLeader }
        expiries = expiries.filter { now < $0.value }
        expiries[member] = now + lifetime
        return nil
    }
}
