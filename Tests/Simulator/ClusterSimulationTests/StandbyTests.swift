import ClusterSimulation
import Host
import Member
import MemberControl
import Raft
import Records
import Simulation
import Testing

/// A standby in whole clusters. It has `auto-promote` set, so only its ID holds it back. Each test's seed is its argument.
@Suite struct StandbyTests {
    private let standby: MemberID = MemberIdentity.standbyID(random: 0x99)

    private func started(_ size: Int = 3, seed: UInt64) throws -> SimulatedCluster {
        let options: ClusterOptions = ClusterOptions(founders: size, seed: seed) { ($0.learnerLimit, $0.autoPromote) = (3, true) }
        let cluster: SimulatedCluster = try SimulatedCluster(options)
        #expect(try cluster.run(within: .seconds(20)) { $0.members.allSatisfy(isReady) })
        try join(standby, cluster)
        #expect(try cluster.run(within: .seconds(20)) { isReady($0.member(standby)) })
        return cluster
    }

    private func isReady(_ member: SimulatedMember) -> Bool { member.published?.status.isReady == true }

    private func join(_ id: MemberID, _ cluster: SimulatedCluster) throws {
        let record: MemberRecord = MemberRecord(id: id, peerURLs: ["http://m\(id):2380"], isLearner: true)
        cluster.call(.changeMembership(.add(record)), on: try #require(cluster.leaders.first).id)
        #expect(try cluster.run(within: .seconds(10)) { members($0).contains { $0.id == id } })
        cluster.addMember(id)
        try cluster.start(id)
    }

    private func members(_ cluster: SimulatedCluster) -> [MemberRecord] {
        cluster.leaders.first?.published?.status.membership.members ?? []
    }

    private func voters(_ cluster: SimulatedCluster) -> [MemberID] { members(cluster).filter { !$0.isLearner }.map(\.id) }

    private func lag(at id: MemberID, _ cluster: SimulatedCluster) throws -> UInt64 {
        let member: SimulatedMember = cluster.member(id)
        let health: ClusterHealth? = member.published?.status.health(
            connectedSince: { _ in nil }, now: member.clock.reading(cluster.now))
        return try #require(health?.member(standby)?.lagSeconds)
    }

    @Test(arguments: UInt64(1)...scaled(1, long: 4))
    func itStaysALearnerThroughLeaderChangesAndRestarts(seed: UInt64) throws {
        let cluster: SimulatedCluster = try started(seed: seed)
        var random: SeededRandom = SeededRandom(seed: seed)
        for round in 0..<8 {
            let leader: MemberID = try #require(cluster.leaders.first).id
            let stopped: [MemberID] = [[], [leader], [standby], [1, 2, 3, standby]][(round + Int(seed)) % 4]
            if stopped.isEmpty { cluster.call(.moveLeader(to: leader % 3 + 1), on: leader) }
            for id in stopped { try cluster.stop(id) }
            try cluster.run(for: .milliseconds(Int64.random(in: 100...4_000, using: &random)))
            for id in stopped { try cluster.start(id) }
            #expect(try cluster.run(within: .seconds(30)) { $0.members.allSatisfy(isReady) })
            // A learner requests its promotion every second.
            try cluster.run(for: .seconds(3))
            #expect(voters(cluster) == [1, 2, 3] && cluster.member(standby).published?.status.pendingPromotion == nil)
        }
    }

    @Test func itNeitherVotesNorLeadsWhenTheMainSiteIsLost() throws {
        let cluster: SimulatedCluster = try started(seed: 1)
        for id: MemberID in [1, 2] { try cluster.stop(id) }
        try cluster.run(for: .seconds(5))
        #expect(try !cluster.run(within: .seconds(20)) { !$0.leaders.isEmpty })
        try cluster.stop(3)
        #expect(try !cluster.run(within: .seconds(20)) { !$0.leaders.isEmpty })
    }

    @Test func itIsNotTheThirdMember() throws {
        let cluster: SimulatedCluster = try started(1, seed: 1)
        try join(2, cluster)
        try cluster.run(for: .seconds(5))
        #expect(voters(cluster) == [1] && cluster.member(2).published?.status.pendingPromotion == .thirdMember)
        try join(3, cluster)
        #expect(try cluster.run(within: .seconds(10)) { voters($0) == [1, 2, 3] })
    }

    @Test(arguments: UInt64(1)...scaled(1, long: 2), [false, true])
    func itBlocksNoRestartJoinPromotionOrLeave(seed: UInt64, isDown: Bool) throws {
        let cluster: SimulatedCluster = try started(seed: seed)
        if isDown { try cluster.stop(standby) }
        let founders: [SimulatedMember] = [1, 2, 3].map(cluster.member)
        for member in cluster.members {
            member.startupTime = .seconds(2)
            cluster.call(.restart, on: member.id)
        }
        var mostAbsent: Int = 0
        let hasRestarted: Bool = try cluster.run(within: .seconds(90)) { cluster in
            mostAbsent = max(mostAbsent, founders.count { !$0.isRunning })
            return (isDown ? founders : cluster.members).allSatisfy { $0.life == 2 && isReady($0) }
        }
        #expect(hasRestarted && mostAbsent == 1)
        // Until the last permit has expired.
        try cluster.run(for: .seconds(8))
        try join(4, cluster)
        #expect(try cluster.run(within: .seconds(20)) { voters($0) == [1, 2, 3, 4] })
        cluster.call(.leave("m\(seed)"), on: seed)
        #expect(try cluster.run(within: .seconds(30)) { $0.member(seed).isGone })
        #expect(voters(cluster).count == 3 && members(cluster).filter(\.isStandby).map(\.id) == [standby])
    }

    @Test func everyVoterReportsItsLag() throws {
        let cluster: SimulatedCluster = try started(seed: 1)
        try cluster.stop(standby)
        try cluster.run(for: .seconds(20))
        for id: MemberID in [1, 2, 3] { #expect((18...21).contains(try lag(at: id, cluster))) }
        try cluster.start(standby)
        try cluster.run(for: .seconds(5))
        for id: MemberID in [1, 2, 3] { #expect(try lag(at: id, cluster) == 0) }
    }
}
