import Addresses
import Host

/// One endpoint as people and scripts see it.
public struct EndpointStatus: Sendable, Equatable {
    public let id: EndpointID
    public let address: EndpointAddress
    public let standing: Standing
    public let isSeed: Bool
    public let report: ProbeReport?
    /// Why it does not serve, or what the last probe complained of.
    public let problem: String?
    public let probeLatency: Instant.Span?
    /// Since the last answered probe.
    public let lastAnswerAge: Instant.Span?
    public let ejections: Int
    /// A configured endpoint whose member has moved, or left the cluster. It is still probed, in case another member takes its address.
    public let isFormerMember: Bool
}

extension HealthMonitor {
    /// All endpoints, in the order of their ids.
    public func status(now: Instant) -> [EndpointStatus] {
        entries.map { entry in
            EndpointStatus(
                id: entry.id, address: entry.address, standing: entry.standing, isSeed: entry.isSeed, report: entry.health.report,
                problem: problem(of: entry), probeLatency: entry.health.probeLatency,
                lastAnswerAge: entry.health.lastAnswer.map { now - $0 }, ejections: entry.health.ejection.count,
                isFormerMember: isFormerMember(entry))
        }
    }

    private func isFormerMember(_ entry: Entry) -> Bool {
        if case .down = entry.health.condition, membership.dropped?.addresses.contains(entry.address) == true { return true }
        if isUnknownAddress(entry) { return true }
        // A member of a replaced cluster stays forbidden while it is down.
        guard case .down = entry.health.condition,
            entry.standing == .down || entry.isForked || isReplaced(entry.health.report?.clusterID),
            let member = entry.health.lastMemberID, !membership.memberIDs.isEmpty
        else { return false }
        let hasMoved: Bool = entries.contains { $0.health.condition == .up && $0.health.report?.memberID == member }
        return (hasMoved || !membership.memberIDs.contains(member)) && !membership.members.contains(entry.address)
    }

    /// A proxy does not remember which member had an address before its start. The member list shows that none has it now.
    private func isUnknownAddress(_ entry: Entry) -> Bool {
        entry.standing == .down && entry.health.lastAnswer == nil && membership.coversAllMembers
            && !membership.members.contains(entry.address)
    }

    func problem(of entry: Entry) -> String? {
        if let id = entry.health.report?.clusterID, isReplaced(id) {
            return "it belongs to cluster \(String(id, radix: 16)), which a recovery or restore has replaced"
        }
        if entry.isForked { return "it leads or follows a second cluster with the same ID; its host may have been reverted" }
        return entry.health.problem(entry.standing, served: clusterID, isFixed: settings.clusterID != nil)
    }

    /// The cluster that is served, once it is known.
    public var pinnedCluster: UInt64? { clusterID }

    /// When a member list was last taken over.
    public var lastRefresh: Instant? { membership.lastSuccess }

    /// Whether requests can be served: some endpoint serves.
    public var isServing: Bool { entries.contains { $0.standing == .serving } }

    /// Why writes fail at the endpoints that serve; nil if they work at one, or if none serves.
    /// etcd, whose reports have no digest, does not know that its writes time out. A majority of the others therefore overrules it.
    public var writeProblem: String? {
        var problem: String?
        var majority: Int = 0
        for entry in entries where entry.standing == .serving {
            let reported: String? = entry.health.report?.writeProblem
            if reported == nil, entry.health.report?.membersDigest.isEmpty == false { return nil }
            problem = problem ?? reported
            majority += reported == nil ? -1 : 1
        }
        return majority > 0 ? problem : nil
    }
}
