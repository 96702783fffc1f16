import EtcdAPI
import Host
import Member
import Raft
import Records
import Simulation
import Testing

@testable import ClusterSimulation

/// Members with round trips of 600 ms between them, and timeouts that suit etcd at that distance.
@Suite struct FarMemberTests {
    private func response(to command: MemberCommand, at id: MemberID, _ cluster: SimulatedCluster) throws -> MemberAnswer? {
        try response(to: cluster.call(command, on: id), cluster)
    }

    /// No request needs more than a round trip to the leader and one from there.
    private func response(to call: UInt64, _ cluster: SimulatedCluster) throws -> MemberAnswer? {
        try cluster.run(within: .milliseconds(1_300)) { $0.answer(call) != nil }
        return cluster.answer(call)
    }

    private func expectService(_ cluster: SimulatedCluster, _ comment: Comment) throws {
        let leader = try #require(cluster.leaders.first, comment).id
        for id in cluster.members.filter(\.isRunning).map(\.id) {
            let write = try response(to: cluster.propose(.put(PutRequest(key: [1], value: [2])), on: id).call, cluster)
            let read = try response(to: .readIndex, at: id, cluster)
            let renewal = try response(to: .renewLease(7), at: leader, cluster)
            guard case .applied(.response)? = write, case .done? = read, case .leaseRenewed? = renewal else {
                Issue.record("\(comment), member \(id): \([write, read, renewal])")
                continue
            }
        }
    }

    @Test(arguments: seeds(1, long: 12), [(3, 300), (5, 300), (5, 600)] as [(Int, Int64)])
    func readsWritesRenewalsAndJoinsComplete(seed: UInt64, shape: (size: Int, heartbeat: Int64)) throws {
        let options = ClusterOptions(founders: shape.size, seed: seed) {
            $0.heartbeatInterval = .milliseconds(shape.heartbeat)
            $0.electionTimeout = .milliseconds(10 * shape.heartbeat)
        }
        let cluster = try SimulatedCluster(options)
        cluster.network.distance = .milliseconds(300)
        try #require(try cluster.run(within: .seconds(60)) { $0.members.allSatisfy { $0.published?.status.isReady == true } })
        try cluster.run(for: .seconds(10))
        let leader = try #require(cluster.leaders.first).id
        cluster.propose(.leaseGrant(LeaseGrantRequest(ttl: 120, id: 7)), on: leader)
        try cluster.run(for: .seconds(1))
        try expectService(cluster, "seed \(seed)")

        let record = MemberRecord(id: 9, peerURLs: ["http://m9:2380"], isLearner: true)
        _ = try response(to: .changeMembership(.add(record)), at: leader, cluster)
        cluster.addMember(9).adjustSettings = { $0.autoPromote = true }
        try cluster.start(9)
        let hasJoined = try cluster.run(within: .seconds(30)) {
            $0.member(9).published.map { $0.status.isReady && !$0.status.isLearner } == true
        }
        try #require(hasJoined && cluster.leaders.map(\.id) == [leader], "seed \(seed)")
        try expectService(cluster, "seed \(seed), after a join")

        try cluster.stop(leader, .lost)
        try #require(try cluster.run(within: .seconds(60)) { !$0.leaders.isEmpty }, "seed \(seed)")
        try cluster.run(for: .seconds(2))
        try expectService(cluster, "seed \(seed), after an election")
    }
}
