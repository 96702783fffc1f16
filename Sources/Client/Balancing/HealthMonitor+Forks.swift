import Host

/// An endpoint has reported another leader than the majority of the members.
struct Dissent: Sendable {
    let member: UInt64?
    let since: Instant
    /// It has just started, returned or lost entries, and the majority has had no election since.
    let isSudden: Bool
    /// When another member last responded, once the majority has kept its leader after ``since``.
    var confirmedAt: Instant?
    var isForked: Bool = false
}

// A host that went back in time can run as a second cluster with the same ID, and in any term. The proxy follows the majority of the members
// that it knows. See docs/design/forks.md.
extension HealthMonitor {
    /// Any other dissent must last this long, because the members report a new leader at different times.
    private static let electionTime: Instant.Span = .seconds(2)
    /// Once all other members have been down for so long, they may be lost, and an operator may have chosen the fork.
    private static let forkMemory: Instant.Span = .seconds(60)

    mutating func judgeHistories(_ now: Instant) {
        let voters: [Entry] = entries.filter(isRespondingVoter)
        let majority: [Entry] = majority(of: voters)
        var needsWitnesses: Bool = false
        for index in entries.indices {
            let report: ProbeReport? = entries[index].health.report
            if let id = report?.memberID, id != entries[index].dissent?.member { entries[index].dissent = nil }
            guard let agreed = majority.first?.health.report, let report, report.clusterID == clusterID,
                entries[index].health.passed > 0, report.leaderID ?? 0 != 0
            else {
                entries[index].dissent = remembered(
                    entries[index].dissent, hasWitness: voters.contains { $0.dissent == nil }, now)
                continue
            }
            let hasSameMembers: Bool = !report.membersDigest.isEmpty && report.membersDigest == agreed.membersDigest
            guard report.leaderID != agreed.leaderID, !hasSameMembers else {
                entries[index].dissent = nil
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
        let isSudden: Bool = entry.health.isFresh && majority.compactMap(\.health.electedAt).allSatisfy(entry.health.hasAnswered)
        var dissent: Dissent = entry.dissent ?? Dissent(member: entry.health.report?.memberID, since: now, isSudden: isSudden)
        if majority.allSatisfy({ $0.health.hasAnswered(since: dissent.since) }) { dissent.confirmedAt = now }
        let hasLasted: Bool = dissent.confirmedAt != nil && entry.health.hasAnswered(since: dissent.since + Self.electionTime)
        if entry.health.condition == .up, dissent.isSudden || hasLasted { dissent.isForked = true }
        return dissent
    }

    /// A fork stays one while it is down or starting, and while the other members elect a leader.
    private func remembered(_ dissent: Dissent?, hasWitness: Bool, _ now: Instant) -> Dissent? {
        guard var dissent, dissent.isForked, let confirmedAt = dissent.confirmedAt else { return nil }
        if hasWitness { dissent.confirmedAt = now }
        return hasWitness || now - confirmedAt < Self.forkMemory ? dissent : nil
    }
}
