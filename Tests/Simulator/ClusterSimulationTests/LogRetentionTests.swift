import EtcdAPI
import Host
import MVCC
import Member
import Raft
import Testing

@testable import ClusterSimulation

/// How much of the log members keep in memory for one that is away.
@Suite struct LogRetentionTests {
    private let writes = 12_000

    /// Stops a follower, writes, and starts it again.
    private func absence(
        changesLeader: Bool = false, _ adjust: @escaping (inout MemberSettings) -> Void = { _ in }
    ) throws -> (cluster: SimulatedCluster, mostLogBytes: Int) {
        let cluster = try SimulatedCluster(ClusterOptions(founders: 3, seed: 3, adjust: adjust))
        #expect(try cluster.run(within: .seconds(20)) { $0.leaders.first?.published?.status.isReady == true })
        let leader = try #require(cluster.leaders.first)
        let followers = cluster.members.filter { $0.id != leader.id }
        try cluster.stop(followers[0].id, .kept)
        var mostLogBytes = 0
        for _ in 0..<writes / 500 {
            for _ in 0..<500 { cluster.propose(.put(PutRequest(key: [1], value: [1])), on: leader.id) }
            try cluster.run(for: .milliseconds(50))
            mostLogBytes = max(mostLogBytes, leader.process?.member.logBytes ?? 0)
        }
        if changesLeader {
            cluster.call(.moveLeader(to: followers[1].id), on: leader.id)
            #expect(try cluster.run(within: .seconds(5)) { _ in followers[1].published?.status.role == .leader })
        }
        try cluster.start(followers[0].id)
        try cluster.run(for: .seconds(5))
        #expect(followers[0].published?.view.currentRevision == Int64(writes + 1))
        return (cluster, mostLogBytes)
    }

    @Test(arguments: [false, true])
    func aFollowerThatWasAwayCatchesUpFromTheLog(changesLeader: Bool) throws {
        let cluster = try absence(changesLeader: changesLeader).cluster
        #expect(cluster.counts.installations == 0)
        #expect(cluster.members.allSatisfy { $0.process?.member.memoryUse.logEntries ?? .max <= 10_000 })
    }

    @Test func anExplicitNumberOfEntriesIsALimit() throws {
        #expect(try absence { $0.catchUpEntries = 5_000 }.cluster.counts.installations == 1)
    }

    @Test func theLogStaysWithinItsBytes() throws {
        let (cluster, mostLogBytes) = try absence { $0.largestHeldLogBytes = 2 << 20 }
        #expect(cluster.counts.installations == 1 && mostLogBytes <= 1 << 20)
    }
}
