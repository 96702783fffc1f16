import EtcdAPI
import Host
import Raft

/// At the end of runs with distant members: thousands of leases are renewed late and all at once, also just after an election.
///
/// This checks progress. Renewals are answered within a few round trips, no lease that was renewed in time expires, the others expire
/// on time (``LeaseCheckpointChecker``), and the log grows by little more than a grant and a revocation for each lease.
extension SimulationRun {
    private static let manyLeases: ClosedRange<Int64> = 0x10_0001...(0x10_0000 + 2000)
    private static let ttlOfMany: Int64 = 12
    private static let longestRenewal = Instant.Span.seconds(1)
    /// Checkpoints, clears, and the entries of elections.
    private static let otherEntriesPerSecond = 10.0

    func checkManyLeases() throws {
        var random = SeededRandom(seed: settings.seed ^ 0x6d61_6e79_0000_0000)
        let (began, firstIndex) = (cluster.now, log.lastIndex)
        try grantMany()
        var promised = began
        var kept = Self.manyLeases.filter { $0 % 4 != 0 }
        let roundWithElection = Int.random(in: 0..<3, using: &random)
        for round in 0..<3 {
            try cluster.run(until: promised + .milliseconds(Self.ttlOfMany * Int64.random(in: 450...900, using: &random)))
            if round == roundWithElection {
                try changeLeader(Loss.allCases[Int.random(in: 0..<Loss.allCases.count, using: &random)], &random)
            }
            // An election may take longer than they had left. Whether any expired early is for the ``LeaseChecker`` to say.
            let isInTime = LeaseCheckpointChecker.slow(cluster.now - promised) < .seconds(Self.ttlOfMany)
            promised = cluster.now
            let renewed = try renewAll(kept)
            guard renewed.count == kept.count || !isInTime else {
                throw Violation("lease-early", "\(kept.count - renewed.count) leases expired that were renewed in time")
            }
            kept = renewed
        }
        try checkLeasesEnd()
        let others = Int(log.lastIndex - firstIndex) - 2 * Self.manyLeases.count
        guard Double(others) <= (cluster.now - began).seconds * Self.otherEntriesPerSecond else {
            throw Violation("progress", "\(Self.manyLeases.count) leases took \(others) entries besides grants and revocations")
        }
    }

    private func grantMany() throws {
        guard let leader = cluster.leaders.first else { throw Violation("liveness", "no leader: \(summary)") }
        for lease in Self.manyLeases {
            try clients.run(.propose(.leaseGrant(LeaseGrantRequest(ttl: Self.ttlOfMany, id: lease))), at: leader.id)
        }
        let isDone = try cluster.run(within: .seconds(2)) { [log] _ in log.model.leases.count == Self.manyLeases.count }
        try throwEarly()
        guard isDone else { throw Violation("progress", "only \(log.model.leases.count) leases are granted: \(summary)") }
    }

    /// Returns the leases that were renewed. The others are gone.
    private func renewAll(_ leases: [Int64]) throws -> [Int64] {
        var ttls: [Int64: Int64] = [:]
        // A member that was cut off may still cause an election, which is the only excuse for a missing answer.
        for _ in 0..<5 {
            try cluster.run(within: .seconds(10)) { !$0.leaders.isEmpty }
            guard let leader = cluster.leaders.first, let term = leader.published?.status.term else { break }
            for lease in leases where ttls[lease] == nil {
                clients.renew(lease, at: leader.id) { ttls[lease] = $0 ?? ttls[lease] }
            }
            let isDone = try cluster.run(within: Self.longestRenewal) { _ in ttls.count == leases.count }
            try throwEarly()
            if isDone { return leases.filter { ttls[$0] != 0 } }
            let hasSteppedDown = !cluster.leaders.contains { $0.id == leader.id }
            if !hasSteppedDown, cluster.members.allSatisfy({ $0.published?.status.term ?? 0 <= term }) { break }
        }
        throw Violation("progress", "\(leases.count - ttls.count) renewals have no answer: \(summary)")
    }
}
