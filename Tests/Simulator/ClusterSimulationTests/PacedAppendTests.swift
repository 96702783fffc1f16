import EtcdAPI
import Host
import Testing

@testable import ClusterSimulation
@testable import Member

@Suite struct PacedAppendTests {
    private let cluster: SimulatedCluster
    private let leader: SimulatedMember

    init() throws {
        var options = ClusterOptions(founders: 3, seed: 1)
        options.syncTime = 10_000_000...10_000_000
        let cluster = try SimulatedCluster(options)
        try #require(try cluster.run(within: .seconds(10)) { $0.members.allSatisfy { $0.published?.status.isReady == true } })
        try cluster.run(for: .seconds(5))
        self.cluster = cluster
        leader = try #require(cluster.leaders.first)
    }

    /// The second arrives during the sync of the first.
    private func proposeTwo() throws -> (first: UInt64, second: UInt64) {
        let first = cluster.propose(.put(PutRequest(key: [1])), on: leader.id).call
        try cluster.run(for: .milliseconds(5))
        return (first, cluster.propose(.put(PutRequest(key: [2])), on: leader.id).call)
    }

    @Test func theNextSyncDoesNotDelayACommit() throws {
        let (first, second) = try proposeTwo()
        #expect(try cluster.run(within: .milliseconds(8)) { $0.answer(first) != nil })
        #expect(try cluster.run(within: .milliseconds(13)) { $0.answer(second) != nil })
    }

    @Test func heldEntriesAreWrittenWhenNoFollowerResponds() throws {
        for follower in cluster.members where follower.id != leader.id { cluster.network.block(follower.id, leader.id) }
        _ = try proposeTwo()
        let member = try #require(leader.process?.member)
        try cluster.run(for: .milliseconds(20))
        #expect(member.raft.unwrittenBytes > 0)
        try cluster.run(for: .milliseconds(7))
        #expect(member.raft.unwrittenBytes == 0)
    }
}
