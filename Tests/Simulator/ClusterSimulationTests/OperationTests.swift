import ClusterSimulation
import EtcdAPI
import Host
import Member
import Raft
import Records
import Simulation
import Testing

/// Restart permits and leader placement in whole clusters.
@Suite struct OperationTests {
    private func started(
        _ size: Int = 3, seed: UInt64, adjust: @escaping (inout MemberSettings) -> Void = { _ in }
    ) throws -> (SimulatedCluster, leader: MemberID, others: [MemberID]) {
        let cluster = try SimulatedCluster(ClusterOptions(founders: size, seed: seed, adjust: adjust))
        #expect(try cluster.run(within: .seconds(20)) { $0.members.allSatisfy { $0.published?.status.isReady == true } })
        let leader = try #require(cluster.leaders.first).id
        return (cluster, leader, cluster.members.map(\.id).filter { $0 != leader })
    }

    /// "done", the obstacle, or the error.
    private func outcome(_ command: MemberCommand, _ cluster: SimulatedCluster, on member: MemberID) throws -> String {
        let call = cluster.call(command, on: member)
        try cluster.run(within: .seconds(10)) { $0.answer(call) != nil }
        switch try #require(cluster.answer(call)) {
        case .deferred(let obstacle): return obstacle.rawValue
        case .refused(let error): return error.message
        default: return "done"
        }
    }

    @Test(arguments: UInt64(1)...scaled(1, long: 4))
    func permittedRestartsKeepTheQuorum(seed: UInt64) throws {
        let (cluster, _, _) = try started(seed.isMultiple(of: 4) ? 5 : 3, seed: seed) {
            $0.heartbeatInterval = .milliseconds(250)
        }
        let driver = RestartDriver(cluster, seed: seed)
        try driver.run(for: .seconds(300))
        #expect(cluster.counts.requestedRestarts >= 3)
    }

    @Test func aHolderIsUnhealthyUntilItsPermitHasExpired() throws {
        let (cluster, leader, others) = try started(seed: 1)
        try cluster.run(for: .seconds(7))
        #expect(try outcome(.requestRestartPermit(for: others[0]), cluster, on: leader) == "done")
        #expect(try outcome(.requestRestartPermit(for: others[1]), cluster, on: leader) == "quorum")
        #expect(try outcome(.changeMembership(.remove(others[1])), cluster, on: leader) == EtcdError.unhealthy.message)
        try cluster.run(for: .seconds(7))
        #expect(try outcome(.requestRestartPermit(for: others[1]), cluster, on: leader) == "done")
    }

    @Test func aLeaderThatIsCutOffGrantsNothing() throws {
        let (cluster, leader, others) = try started(seed: 2)
        try cluster.run(for: .seconds(7))
        for other in others { cluster.network.block(leader, other) }
        #expect(try outcome(.requestRestartPermit(for: leader), cluster, on: leader) != "done")
    }

    @Test func aNewLeaderWaitsForOlderPermits() throws {
        let (cluster, leader, others) = try started(seed: 3)
        try cluster.run(for: .seconds(7))
        #expect(try outcome(.requestRestartPermit(for: others[0]), cluster, on: leader) == "done")
        #expect(try outcome(.moveLeader(to: others[1]), cluster, on: leader) == "done")
        try cluster.run(for: .seconds(1))
        #expect(try outcome(.requestRestartPermit(for: leader), cluster, on: others[1]) == "new_leader")
        try cluster.run(for: .seconds(6))
        #expect(try outcome(.requestRestartPermit(for: leader), cluster, on: others[1]) == "done")
    }

    @Test(arguments: [2, 3] as [MemberID])
    func aStoppingLeaderHandsOverToThePreferredZone(preferred: MemberID) throws {
        let zones: [MemberID: String] = [1: "a", preferred: "b", 5 - preferred: "c"]
        let (cluster, leader, _) = try started(seed: 4) {
            $0.zone = zones[$0.memberID] ?? ""
            $0.leaderZones = ["a", "b"]
        }
        for id in zones.keys.sorted() { cluster.call(.learnZones(zones), on: id) }
        #expect(try outcome(.moveLeader(to: 1), cluster, on: leader) == "done")
        try cluster.run(for: .seconds(1))
        #expect(try outcome(.handOverLeadership, cluster, on: 1) == "done")
        #expect(try cluster.run(within: .milliseconds(2)) { $0.leaders.first?.id == preferred })
    }

    @Test func leadershipMovesToThePreferredZoneAndStays() throws {
        let zones: [MemberID: String] = [1: "c", 2: "b", 3: "a"]
        let (cluster, leader, _) = try started(seed: 4) {
            $0.zone = zones[$0.memberID] ?? ""
            $0.leaderZones = ["a", "b"]
        }
        for id in zones.keys.sorted() { cluster.call(.learnZones(zones), on: id) }
        #expect(try outcome(.moveLeader(to: 1), cluster, on: leader) == "done")
        try cluster.run(for: .seconds(55))
        #expect(cluster.leaders.first?.id == 1)
        try cluster.run(for: .seconds(10))
        #expect(cluster.leaders.first?.id == 3)
        let term = cluster.leaders.first?.published?.status.term
        try cluster.run(for: .seconds(70))
        #expect(cluster.leaders.first?.published?.status.term == term)
    }
}
