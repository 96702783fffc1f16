import Addresses
import Host

/// The stream on which one Quorate member sends its health.
struct HeartbeatSubscription: Sendable {
    var isOpen: Bool = false
    /// nil before the stream's first heartbeat, and if the proxy does not rely on heartbeats.
    var interval: Instant.Span?
    var silentMembers: [UInt64] = []
    /// The stream is not opened before then.
    var nextAttempt: Instant = Instant(nanoseconds: 0)
}

// Heartbeats replace the regular probes of an endpoint that is up. Only probes take a silent endpoint out of service, or bring it back.
extension HealthMonitor {
    /// How late a heartbeat may be before the endpoint is probed.
    private static let heartbeatSlack: Instant.Span = .seconds(1)
    private static let resubscriptionDelay: Instant.Span = .seconds(30)

    /// - Parameter silentMembers: the peers that the member has stopped hearing from.
    public mutating func heartbeatArrived(
        _ id: EndpointID, _ report: ProbeReport, interval: Instant.Span, silentMembers: [UInt64], now: Instant
    ) {
        guard let index = index(of: id), entries[index].heartbeats.isOpen else { return }
        let known: [UInt64] = exchange(&entries[index].heartbeats.silentMembers, with: silentMembers)
        for other in entries.indices where entries[other].health.report?.memberID.map(known.contains) ?? !known.isEmpty {
            entries[other].explainedFailures = entries[other].health.failed
        }
        guard settings.reliesOnHeartbeats else { return }
        entries[index].heartbeats.interval = interval
        compareMembers(report, at: index, now)
        doubtIfBehind(report, at: index)
        entries[index].health.heartbeatArrived(report, now: now, settings)
        judgeClusters(now)
        awaitHeartbeat(at: index, now)
        for other in entries.indices where entries[other].health.condition == .up {
            guard let member = entries[other].health.report?.memberID else { continue }
            if silentMembers.contains(member), !known.contains(member) { entries[other].health.probeSoon(now: now) }
        }
        settle(now)
    }

    /// - Parameter wasRefused: The stream has ended although its connection works, as with a member of an earlier release.
    public mutating func heartbeatsEnded(_ id: EndpointID, wasRefused: Bool, now: Instant) {
        guard let index = index(of: id) else { return }
        if entries[index].heartbeats.interval != nil { entries[index].health.resumeProbes(now: now, settings) }
        entries[index].heartbeats = HeartbeatSubscription(nextAttempt: wasRefused ? now + Self.resubscriptionDelay : now)
        settle(now)
    }

    mutating func subscribeIfDue(at index: Int, _ now: Instant) {
        let entry: Entry = entries[index]
        guard !entry.heartbeats.isOpen, entry.heartbeats.nextAttempt <= now, !entry.health.isForeign,
            entry.health.report?.membersDigest.isEmpty == false
        else { return }
        entries[index].heartbeats.isOpen = true
        want(.subscribe(entry.id, entry.address))
    }

    mutating func awaitHeartbeat(at index: Int, _ now: Instant) {
        guard let interval = entries[index].heartbeats.interval else { return }
        let overdue: Instant = now + interval + Self.heartbeatSlack.varied(by: settings.probeJitter, &random)
        entries[index].health.awaitHeartbeat(until: overdue, isProxyIdle: now >= idleFrom, now: now, settings)
    }

    /// The members that this proxy cannot reach although their peers can. Empty while the cluster itself is in trouble.
    public var unreachableMembers: [(address: EndpointAddress, problem: String)] {
        let silent: Set<UInt64> = Set(entries.filter { $0.health.condition == .up }.flatMap(\.heartbeats.silentMembers))
        let reached: [UInt64] = entries.filter { $0.health.condition == .up }.compactMap(\.health.report?.memberID)
        guard isServing, membership.memberIDs.isEmpty || !membership.memberIDs.isSubset(of: silent.union(reached)) else {
            return []
        }
        return entries.filter { entry in
            guard entry.standing == .down, entry.health.failed >= entry.explainedFailures + settings.fall else { return false }
            let isListed: Bool = membership.members.contains(entry.address)
            guard let member = entry.health.report?.memberID else { return isListed }
            // Without a member list, a change of the digest may mean that the member has left.
            let isMember: Bool =
                membership.members.isEmpty
                ? entries.contains {
                    $0.standing == .serving && $0.health.report?.membersDigest == entry.health.report?.membersDigest
                } : isListed
            return isMember && !silent.contains(member)
        }.map { ($0.address, problem(of: $0) ?? "") }
    }
}
