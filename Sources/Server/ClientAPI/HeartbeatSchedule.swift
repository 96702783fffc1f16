import EtcdAPI
import Host

/// Decides when a member sends its health to all its proxies.
public struct HeartbeatSchedule {
    public enum Reason: Sendable {
        case changed
        /// The heartbeat has to wait until the member thread has responded.
        case regular
    }

    public static let interval: Instant.Span = .seconds(4)

    private var health: MemberHeartbeat?
    private var silentMembers: [UInt64] = []
    private var nextRegular: Instant = Instant(nanoseconds: 0)
    /// A peer that keeps stalling must not keep the fleet busy.
    private var nextSilence: Instant = Instant(nanoseconds: 0)

    public init() {}

    /// To be called at least twice a second. nil if nothing has to be sent.
    public mutating func check(_ current: MemberHeartbeat, now: Instant) -> Reason? {
        var reason: Reason?
        let essentials: MemberHeartbeat = current.essentials
        if exchange(&health, with: essentials) != essentials {
            reason = .changed
        } else if now >= nextRegular {
            (reason, nextRegular) = (.regular, now + Self.interval)
        } else if now >= nextSilence, !current.silentMembers.allSatisfy(silentMembers.contains) {
            (reason, nextSilence) = (.changed, now + Self.interval)
        }
        if reason != nil { silentMembers = current.silentMembers }
        return reason
    }
}

extension MemberHeartbeat {
    /// Without the fields whose changes can wait.
    fileprivate var essentials: MemberHeartbeat {
        var copy: MemberHeartbeat = self
        (copy.status.header, copy.status.raftTerm, copy.status.raftAppliedIndex, copy.silentMembers) = (nil, 0, 0, [])
        return copy
    }
}
