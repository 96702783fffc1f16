import EtcdAPI
import Host
import Testing

@testable import ClusterSimulation

@Suite struct EarlyAnswerTests {
    /// The follower learns in one turn that its write is committed, and of a later entry.
    @Test func aCommittedWriteDoesNotWaitForALaterSync() throws {
        let cluster = try SimulatedCluster(ClusterOptions(founders: 3, seed: 1))
        try #require(try cluster.run(within: .seconds(10)) { $0.members.allSatisfy { $0.published?.status.isReady == true } })
        try cluster.run(for: .seconds(5))
        let leader = try #require(cluster.leaders.first)
        let follower = try #require(cluster.members.first { $0.id != leader.id })
        follower.diskDelay = .milliseconds(200)
        let call = cluster.propose(.put(PutRequest(key: [1])), on: follower.id).call
        try cluster.run(for: .milliseconds(100))
        cluster.propose(.put(PutRequest(key: [2])), on: leader.id)
        #expect(cluster.answer(call) == nil)
        #expect(try cluster.run(within: .milliseconds(150)) { $0.answer(call) != nil })
        #expect(follower.published?.view.currentRevision == 2)
    }
}
