import EtcdAPI
import Host
import MVCC
import Member
import Simulation
import Testing

@testable import ClusterSimulation

@Suite struct AutoDefragmentationTests {
    /// Writes 100 keys, then deletes and compacts the oldest, so that the end of each file stays in use.
    private func cluster(deleting deleted: UInt8, seed: UInt64 = 1, delay: Instant.Span? = .seconds(20)) throws
        -> SimulatedCluster
    {
        let cluster = try SimulatedCluster(
            ClusterOptions(
                founders: 3, seed: seed, adjust: { ($0.autoDefragmentationDelay, $0.smallestDefragmentedFile) = (delay, 400_000) }
            ))
        #expect(try cluster.run(within: .seconds(20)) { $0.leaders.first?.published?.status.isReady == true })
        let leader = try #require(cluster.leaders.first).id
        for key in 1...100 as ClosedRange<UInt8> {
            cluster.propose(.put(PutRequest(key: [key], value: Array(repeating: key, count: 8000))), on: leader)
        }
        try cluster.run(for: .seconds(1))
        cluster.propose(.deleteRange(DeleteRangeRequest(key: [1], rangeEnd: [deleted + 1])), on: leader)
        try cluster.run(for: .seconds(1))
        cluster.propose(.compaction(CompactionRequest(revision: 102)), on: leader)
        return cluster
    }

    private func starts(_ member: SimulatedMember) -> Int {
        member.events.count { if case .defragmentationBegan = $0 { true } else { false } }
    }

    private func isDefragmenting(_ member: SimulatedMember) -> Bool {
        starts(member) > member.events.count { if case .defragmentationEnded = $0 { true } else { false } }
    }

    private func hasShrunk(_ member: SimulatedMember) -> Bool { member.published?.status.pageFileSize ?? .max < 400_000 }

    @Test(arguments: 1...scaled(1, long: 4) as ClosedRange<UInt64>) func membersTakeTurnsAfterTheDelay(seed: UInt64) throws {
        let cluster = try cluster(deleting: 80, seed: seed)
        try cluster.run(for: .seconds(19))
        #expect(!cluster.members.contains(where: hasShrunk), "seed \(seed)")
        let overlaps = try cluster.run(within: .seconds(40)) { $0.members.count(where: isDefragmenting) > 1 }
        #expect(!overlaps, "seed \(seed)")
        #expect(cluster.members.allSatisfy { hasShrunk($0) && starts($0) == 1 && !isDefragmenting($0) }, "seed \(seed)")
    }

    @Test func aMemberThatCrashesInItsTurnBlocksNoOther() throws {
        let cluster = try cluster(deleting: 80)
        #expect(try cluster.run(within: .seconds(30)) { $0.members.contains(where: isDefragmenting) })
        let first = try #require(cluster.members.first(where: isDefragmenting))
        try cluster.stop(first.id, .lost)
        #expect(try cluster.run(within: .seconds(60)) { $0.members.filter { $0.id != first.id }.allSatisfy(hasShrunk) })
        try cluster.start(first.id)
        #expect(try cluster.run(within: .seconds(60)) { _ in hasShrunk(first) })
        #expect(first.published?.status.keyCount == 20)
    }

    @Test(arguments: [false, true]) func nothingHappensWhenMostlyInUseOrDisabled(isDisabled: Bool) throws {
        let cluster = try isDisabled ? cluster(deleting: 80, delay: nil) : cluster(deleting: 30)
        try cluster.run(for: .seconds(40))
        #expect(cluster.members.allSatisfy { starts($0) == 0 })
    }
}
