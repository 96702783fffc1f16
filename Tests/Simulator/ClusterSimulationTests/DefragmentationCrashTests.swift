import EtcdAPI
import Glibc
import Host
import MVCC
import Member
import Simulation
import Testing

@testable import ClusterSimulation

@Suite struct DefragmentationCrashTests {
    /// Every second small value is deleted, so that no page is free, and large values are at the end of the file.
    private func thinOut(_ cluster: SimulatedCluster, leader: UInt64) throws {
        for batch in 0..<22 as Range<UInt8> {
            let puts = (0..<(batch < 20 ? 80 : 2) as Range<UInt8>).map {
                PutRequest(key: [1 + $0 % 2, batch, $0], value: Array(repeating: $0, count: batch < 20 ? 170 : 20_000))
            }
            cluster.propose(.txn(TxnRequest(success: puts.map { RequestOp(request: .requestPut($0)) })), on: leader)
        }
        try cluster.run(for: .seconds(1))
        for request: InternalRaftRequest.Request in [
            .deleteRange(DeleteRangeRequest(key: [1], rangeEnd: [2])), .put(PutRequest(key: [3])),
            .compaction(CompactionRequest(revision: 25)), .put(PutRequest(key: [3])),
        ] {
            cluster.propose(request, on: leader)
            try cluster.run(for: .seconds(1))
        }
    }

    /// `storage/test_costs.py` lets etcd open these files. A name ends with a revision and its hash.
    private func exportPageFile(of member: SimulatedMember, as name: String, expecting hash: KeyValueHash) throws {
        guard let folder = getenv("EXPORTED_PAGE_FILES").map({ String(cString: $0) }) else { return }
        let bytes = try #require(member.disk.contents("/data/member/snap/db"))
        let file = try #require(fopen("\(folder)/\(name)-\(hash.revision)-\(hash.hash)", "w"))
        #expect(fwrite(bytes, 1, bytes.count, file) == bytes.count && fclose(file) == 0)
    }

    @Test(arguments: 1...scaled(2, long: 20) as ClosedRange<UInt64>) func aMemberThatLosesPowerKeepsItsData(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let cluster = try SimulatedCluster(ClusterOptions(founders: 3, seed: seed))
        #expect(try cluster.run(within: .seconds(20)) { $0.leaders.first?.published?.status.isReady == true })
        let leader = try #require(cluster.leaders.first)
        let victim = try #require(cluster.members.first { $0.id != leader.id })
        try thinOut(cluster, leader: leader.id)
        let before = try #require(victim.published).status.pageFileSize
        let hash = try #require(leader.published).view.hashKeyValues(at: 0)
        for round in 0..<4 as Range<UInt8> {
            victim.crashOnDiskFault = .mixed
            victim.disk.inject(DiskFault(.changing, pathSuffix: "db", ordinal: Int.random(in: 5...25, using: &random)))
            let call = cluster.call(.defragment, on: victim.id)
            cluster.propose(.put(PutRequest(key: [4, round])), on: leader.id)
            #expect(
                try cluster.run(within: .seconds(10)) { _ in !victim.isRunning } && cluster.answer(call) == nil, "seed \(seed)")
            try exportPageFile(of: victim, as: "\(seed).\(round)", expecting: hash)
            try cluster.start(victim.id)
            try cluster.run(for: .seconds(3))
        }
        let call = cluster.call(.defragment, on: victim.id)
        #expect(try cluster.run(within: .seconds(20)) { $0.answer(call) != nil }, "seed \(seed)")
        try exportPageFile(of: victim, as: "\(seed)", expecting: hash)
        let result = try #require(victim.published)
        #expect(try result.view.hashKeyValues(at: 0) == leader.published?.view.hashKeyValues(at: 0), "seed \(seed)")
        #expect(result.status.pageFileSize < before * 6 / 10, "seed \(seed)")
    }
}
