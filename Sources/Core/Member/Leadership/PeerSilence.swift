import Host
import Raft
import Records

/// Finds peers whose Raft messages are overdue. That is only a reason for proxies to probe them, so it is much quicker than ``HealthRule``.
public struct PeerSilence: Sendable {
    /// Former members are forgotten by starting again.
    private static let mostPeers: Int = 256
    private static let missedHeartbeats: Int64 = 3

    private var lastHeard: [MemberID: Instant] = [:]

    public init() {}

    public mutating func heard(from id: MemberID, now: Instant) {
        if lastHeard.count == Self.mostPeers { lastHeard = [:] }
        lastHeard[id] = now
    }

    /// Followers do not talk to each other, so a follower can only miss its leader.
    public func silentPeers(_ status: MemberStatus, heartbeatInterval: Instant.Span, now: Instant) -> [MemberID] {
        status.membership.members.map(\.id).filter { id in
            guard id != status.memberID, status.leader == status.memberID || status.leader == id else { return false }
            return lastHeard[id].map { (now - $0).nanoseconds / Self.missedHeartbeats > heartbeatInterval.nanoseconds } ?? true
        }
    }
}
