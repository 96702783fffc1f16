import Host

/// An endpoint has reported another leader than the majority of the members.
struct Dissent: Sendable {
    let member: UInt64?
    let since: Instant
    /// When another member last responded, once the majority has kept its leader after ``since``.
    var confirmedAt: Instant?
    /// No election explains it.
    var isSuspect: Bool = false
    /// Once all other members have been down for so long, they may be lost, and an operator may have chosen the fork.
    var memory: Instant.Span = .seconds(60)

    var isForked: Bool { isSuspect && confirmedAt != nil }
}

// A host that went back in time can run as a second cluster with the same ID, and in any term. The proxy follows the majority of the members
// that it knows. See docs/design/forks.md.
extension HealthMonitor {
    /// The members report a new leader within this time of each other.
    private static let electionTime: Instant.Span = .seconds(2)

    mutating func judgeHistories(_ now: Instant) {
        let voters: [Entry] = entries.filter(isRespondingVoter)
        let majority: [Entry] = majority(of: voters)
        var needsWitnesses: Bool = false
        for index in entries.indices {
            let report: ProbeReport? = entries[index].health.report
            if let id = report?.memberID, id != entries[index].dissent?.member || report?.clusterID != clusterID {
                entries[index].dissent = nil
            }
            guard let agreed = majority.first?.health.report, let report, report.clusterID == clusterID,
                entries[index].health.passed > 0, report.leaderID ?? 0 != 0
            else {
                entries[index].dissent = dissentWithoutMajority(of: entries[index], voters, now)
                continue
            }
            let hasSameMembers: Bool = !report.membersDigest.isEmpty && report.membersDigest == agreed.membersDigest
            guard report.leaderID != agreed.leaderID, !hasSameMembers else {
                entries[index].dissent = nil
                entries[index].health.claim.trust()
                continue
            }
            needsWitnesses = needsWitnesses || entries[index].dissent == nil
            entries[index].dissent = dissent(of: entries[index], from: majority, now)
        }
        guard needsWitnesses else { return }
        for index in entries.indices where majority.contains(where: { $0.id == entries[index].id }) {
            entries[index].health.probeSoon(now: now)
        }
    }

    private func isRespondingVoter(_ entry: Entry) -> Bool {
        guard entry.health.condition == .up, let report = entry.health.report, !report.isLearner else { return false }
        let isKnown: Bool = report.memberID.map(membership.memberIDs.contains) == true || membership.knows(entry.address)
        return isKnown && report.clusterID == clusterID && report.memberID != nil
    }

    /// The endpoints that report the same leader, if their members are more than half of the voters.
    private func majority(of voters: [Entry]) -> [Entry] {
        func count(_ some: [Entry]) -> Int { Set(some.compactMap(\.health.report?.memberID)).count }
        let learners: [UInt64] = entries.compactMap(\.health.report).filter(\.isLearner).compactMap(\.memberID)
        let listed: Int =
            membership.memberIDs.isEmpty ? entries.count - learners.count : membership.memberIDs.subtracting(learners).count
        let groups: [UInt64: [Entry]] = Dictionary(grouping: voters) { $0.health.report?.leaderID ?? 0 }
        return groups.first { $0.key != 0 && 2 * count($0.value) > max(listed, count(voters)) }?.value ?? []
    }

    private func dissent(of entry: Entry, from majority: [Entry], _ now: Instant) -> Dissent {
        var dissent: Dissent = entry.dissent ?? Dissent(member: entry.health.report?.memberID, since: now)
        if majority.allSatisfy({ $0.health.hasReported(after: dissent.since) }) { dissent.confirmedAt = now }
        let isExplained: Bool = majority.contains { mayMissElection(entry, seenBy: $0) || mayMissElection($0, seenBy: entry) }
        if entry.health.condition == .up, !isExplained { dissent.isSuspect = true }
        return dissent
    }

    private func mayMissElection(_ entry: Entry, seenBy other: Entry) -> Bool {
        let claim: LeaderClaim = other.health.claim
        return claim.followsElection && claim.since >= entry.health.claim.since
            && !entry.health.hasAnswered(since: claim.since + Self.electionTime)
    }

    /// A fork stays one while it is down or starting, and while the other members have no leader.
    private func dissentWithoutMajority(of entry: Entry, _ voters: [Entry], _ now: Instant) -> Dissent? {
        let witnesses: [Entry] = voters.filter { $0.id != entry.id && $0.dissent == nil }
        let digest: String? = entry.health.report?.membersDigest
        // --force-new-cluster also shortens the list of members, but it loses no entries.
        if entry.dissent?.isForked != true, entry.health.claim.hasGoneBack,
            witnesses.contains(where: { $0.health.report?.membersDigest != digest })
        {
            return Dissent(
                member: entry.health.report?.memberID, since: now, confirmedAt: now, isSuspect: true, memory: settings.repinAfter)
        }
        guard var dissent = entry.dissent, dissent.isForked, let confirmedAt = dissent.confirmedAt else { return nil }
        if !witnesses.isEmpty { dissent.confirmedAt = now }
        return !witnesses.isEmpty || now - confirmedAt < dissent.memory ? dissent : nil
    }
}
