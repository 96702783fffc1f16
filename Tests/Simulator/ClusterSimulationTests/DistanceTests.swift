import EtcdAPI
import Host
import Raft
import Testing

@testable import ClusterSimulation
@testable import Member

/// Three members that are 80 ms apart.
@Suite struct DistanceTests {
    private let cluster: SimulatedCluster

    init() throws {
        cluster = try SimulatedCluster(ClusterOptions(founders: 3, seed: 1))
        cluster.network.distance = .milliseconds(40)
        try #require(try cluster.run(within: .seconds(10)) { $0.members.allSatisfy { $0.published?.status.isReady == true } })
        try cluster.run(for: .seconds(2))
    }

    private var leader: MemberID { cluster.leaders.first?.id ?? 0 }
    private var leaseCount: Int? { cluster.leaders.first?.published?.status.leaseCount }
    private var applied: LogIndex { cluster.leaders.first?.published?.status.appliedIndex ?? 0 }

    /// Returns when the leader has applied them.
    private func grant(_ leases: ClosedRange<Int64>, ttl: Int64) throws {
        for id in leases { cluster.propose(.leaseGrant(LeaseGrantRequest(ttl: ttl, id: id)), on: leader) }
        try #require(try cluster.run(within: .seconds(1)) { _ in leaseCount == leases.count })
    }

    private func isRenewed(_ call: UInt64) -> Bool { if case .leaseRenewed? = cluster.answer(call) { true } else { false } }

    @Test func lateRenewalsShareEntriesAndSurviveAnElection() throws {
        try grant(1...2000, ttl: 10)
        try cluster.run(for: .seconds(8))
        let before = applied
        let calls = (1...2000).map { cluster.call(.renewLease($0), on: leader) }
        try cluster.run(for: .milliseconds(70))
        #expect(!calls.contains(where: isRenewed), "the checkpoints are not cleared yet")
        try cluster.run(for: .milliseconds(30))
        #expect(calls.allSatisfy(isRenewed))
        #expect(applied - before <= 4)
        try cluster.stop(leader, .lost)
        try cluster.run(for: .seconds(10))
        #expect(leaseCount == 2000)
    }

    @Test func aRenewalAtTheLastMomentProtectsItsLeaseWhileItWaits() throws {
        try grant(1...1, ttl: 10)
        try cluster.run(for: .milliseconds(9970))
        let call = cluster.call(.renewLease(1), on: leader)
        try cluster.run(for: .seconds(1))
        #expect(isRenewed(call) && leaseCount == 1)
    }

    @Test func aRenewalProtectsItsLeaseWhileNoQuorumIsHeard() throws {
        try grant(1...1, ttl: 2)
        try cluster.run(for: .milliseconds(1300))
        let followers = cluster.members.map(\.id).filter { $0 != leader }
        for follower in followers { cluster.network.block(follower, leader) }
        try cluster.run(for: .milliseconds(600))
        let call = cluster.call(.renewLease(1), on: leader)
        try cluster.run(for: .milliseconds(150))
        #expect(cluster.answer(call) == nil)
        for follower in followers { cluster.network.unblock(follower, leader) }
        try cluster.run(for: .seconds(1))
        #expect(isRenewed(call) && leaseCount == 1)
    }

    @Test func thousandsOfLeasesExpireWithinAFewRoundTrips() throws {
        try grant(1...2000, ttl: 2)
        try cluster.run(for: .milliseconds(2300))
        #expect(leaseCount == 0)
    }

    @Test func checkpointsThatComeDueOneByOneShareEntries() throws {
        for id in 1...200 as ClosedRange<Int64> {
            cluster.propose(.leaseGrant(LeaseGrantRequest(ttl: 20, id: id)), on: leader)
            try cluster.run(for: .milliseconds(10))
        }
        try cluster.run(for: .seconds(1))
        let before = applied
        try cluster.run(for: .milliseconds(7450))
        #expect(cluster.leaders.first?.process?.member.machine.leases.checkpointed.count == 200)
        #expect(applied - before <= 10)
    }

    @Test func aLeaseExpiresAlthoughEachLeaderLastsAThirdOfItsTime() throws {
        try grant(1...1, ttl: 15)
        for _ in 0..<10 where leaseCount == 1 {
            try cluster.run(for: .seconds(5))
            let old = leader
            try cluster.stop(old, .kept)
            try #require(try cluster.run(within: .seconds(5)) { !$0.leaders.isEmpty })
            try cluster.start(old)
        }
        #expect(leaseCount == 0)
    }

    @Test func aCrashedLeaderIsReplacedBeforeTheElectionTimeout() throws {
        for _ in 0..<5 {
            let old = leader
            try cluster.stop(old, .kept)
            #expect(try cluster.run(within: .milliseconds(600)) { !$0.leaders.isEmpty })
            try cluster.start(old)
            try cluster.run(for: .seconds(4))
        }
    }
}
