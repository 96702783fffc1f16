import ClusterSimulation
import EtcdAPI
import Host
import Member
import MemberControl
import Raft
import Records
import Testing

/// Whole members report each other's health.
@Suite struct HealthTests {
    private func started(seed: UInt64) throws -> (SimulatedCluster, leader: MemberID, others: [MemberID]) {
        let cluster = try SimulatedCluster(ClusterOptions(founders: 3, seed: seed) { $0.electionTimeout = .seconds(1) })
        #expect(try cluster.run(within: .seconds(20)) { $0.members.allSatisfy { $0.published?.status.isReady == true } })
        let leader = try #require(cluster.leaders.first).id
        return (cluster, leader, cluster.members.map(\.id).filter { $0 != leader })
    }

    private func answer(_ command: MemberCommand, _ cluster: SimulatedCluster, on member: MemberID) throws -> MemberAnswer? {
        let call = cluster.call(command, on: member)
        try cluster.run(within: .seconds(10)) { $0.answer(call) != nil }
        return cluster.answer(call)
    }

    private func health(_ cluster: SimulatedCluster, on leader: MemberID) throws -> ClusterHealth? {
        if case .clusterHealth(let health)? = try answer(.clusterHealth, cluster, on: leader) { health } else { nil }
    }

    private func refusal(_ command: MemberCommand, _ cluster: SimulatedCluster, on member: MemberID) throws -> EtcdError? {
        if case .refused(let error)? = try answer(command, cluster, on: member) { error } else { nil }
    }

    @Test func aSilentVoterBlocksChangesThatNeedIt() throws {
        let (cluster, leader, others) = try started(seed: 1)
        #expect(try health(cluster, on: leader)?.failureTolerance == 1)
        cluster.network.block(others[0], leader)
        try cluster.run(for: .milliseconds(2_200))
        let report = try health(cluster, on: leader)
        #expect(report?.member(others[0])?.state == .silent && report?.failureTolerance == 0)
        let addition = MembershipRequest.add(MemberRecord(id: 9, peerURLs: ["http://new:2380"]))
        #expect(try refusal(.changeMembership(addition), cluster, on: leader) == .unhealthy)
        #expect(try refusal(.changeMembership(.remove(others[1])), cluster, on: leader) == .unhealthy)
        #expect(try refusal(.changeMembership(addition), cluster, on: others[1]) == .notLeader)
        #expect(try refusal(.changeMembership(addition, leaderReport: report), cluster, on: others[1]) == .unhealthy)
        #expect(try refusal(.changeMembership(.remove(others[0]), leaderReport: report), cluster, on: others[1]) == nil)
    }

    @Test(arguments: [0, 1])
    func aStoppingVoterIsPassedOverAndKnownToTheNextLeader(position: Int) throws {
        let (cluster, leader, others) = try started(seed: 2)
        let (stopping, next) = (others[position], others[1 - position])
        _ = try answer(.announceStop, cluster, on: stopping)
        try cluster.run(for: .milliseconds(500))
        _ = try answer(.handOverLeadership, cluster, on: leader)
        try cluster.run(for: .milliseconds(500))
        #expect(try health(cluster, on: next)?.member(stopping)?.state == .stopping)
        try cluster.stop(stopping, .kept)
        try cluster.start(stopping)
        try cluster.run(for: .seconds(2))
        #expect(try health(cluster, on: next)?.healthyVoterCount == 3)
    }
}
