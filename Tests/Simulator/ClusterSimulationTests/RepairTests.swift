import EtcdAPI
import Host
import Member
import Raft
import Simulation
import Testing

@testable import ClusterSimulation

/// A member whose page file is wrong gets the data of the others, whatever happens meanwhile.
@Suite struct RepairTests {
    private static let file = "/data/member/snap/db"
    private let right = Array("the right value".utf8)

    /// Three members, of which the third holds a wrong value.
    private func cluster(seed: UInt64) throws -> SimulatedCluster {
        let cluster = try SimulatedCluster(ClusterOptions(founders: 3, seed: seed) { $0.commitInterval = .milliseconds(20) })
        try #require(try cluster.run(within: .seconds(20)) { $0.leaders.first?.published?.status.isReady == true })
        for number in 0..<30 { put("key\(number % 7)", number == 10 ? right : [UInt8(number)], cluster) }
        try cluster.run(for: .seconds(1))
        try cluster.stop(3)
        try #require(try cluster.member(3).falsifyRightValue() > 0)
        try cluster.start(3)
        try #require(try cluster.run(within: .seconds(20)) { $0.member(3).published?.status.hasLeader == true })
        let hashes = [try hash(3, cluster), try hash(1, cluster)]
        try #require(hashes[0] != hashes[1])
        return cluster
    }

    private func put(_ key: String, _ value: [UInt8], _ cluster: SimulatedCluster) {
        guard let leader = cluster.leaders.first else { return }
        cluster.propose(.put(PutRequest(key: Array(key.utf8), value: value)), on: leader.id)
    }

    /// At a revision that everybody has.
    private func hash(_ id: MemberID, _ cluster: SimulatedCluster) throws -> UInt32? {
        try cluster.member(id).published?.view.hashKeyValues(at: 20).hash
    }

    private func end(_ call: UInt64, _ cluster: SimulatedCluster) throws -> RepairEnd? {
        try cluster.run(within: .seconds(60)) { $0.answer(call) != nil }
        guard case .repairEnded(let end)? = cluster.answer(call) else { return nil }
        return end
    }

    @Test func itIsRepairedWhileOthersWrite() throws {
        let cluster = try cluster(seed: 1)
        let call = cluster.call(.repair(from: nil, token: ""), on: 3)
        for number in 0..<200 {
            put("more\(number % 9)", [UInt8(number)], cluster)
            try cluster.run(for: .milliseconds(5))
        }
        guard case .done(_, let kept?, isConfirmed: true)? = try end(call, cluster) else {
            Issue.record("it ended with \(String(describing: cluster.answer(call)))")
            return
        }
        #expect(kept == Self.file + ".replaced-1" && cluster.member(3).disk.contents(kept) != nil)
        #expect(try hash(3, cluster) == hash(1, cluster))
        try cluster.stop(3, .lost)
        try cluster.start(3)
        #expect(try cluster.run(within: .seconds(20)) { $0.member(3).published?.status.hasLeader == true })
        #expect(try hash(3, cluster) == hash(1, cluster))
    }

    @Test func whoHoldsTheSameAsTheMajorityNeedsNoRepair() throws {
        let cluster = try cluster(seed: 2)
        #expect(try end(cluster.call(.repair(from: nil, token: ""), on: 1), cluster) == .notNeeded)
        let refused = try end(cluster.call(.repair(from: "m3", token: ""), on: 1), cluster)
        #expect(refused == .failed("the data of m3 also differs from the majority's"))
        #expect(try end(cluster.call(.repair(from: "m4", token: ""), on: 1), cluster) == .failed("there is no other member m4"))
    }

    @Test func aSecondRepairAtOnceIsRefused() throws {
        let cluster = try cluster(seed: 3)
        let first = cluster.call(.repair(from: nil, token: ""), on: 3)
        let second = cluster.call(.repair(from: nil, token: ""), on: 3)
        #expect(try end(second, cluster) == .failed("a repair of this member is already in progress"))
        guard case .done? = try end(first, cluster) else {
            Issue.record("it ended with \(String(describing: cluster.answer(first)))")
            return
        }
    }

    /// Power is lost at each disk call of a repair in turn. The member starts with its old data or with the new, and can be repaired again.
    @Test(arguments: scaled([UnsyncedWrites.torn], long: [.lost, .subset, .torn]))
    func powerLostAtAnyDiskCallLeavesOneOfTheTwo(unsynced: UnsyncedWrites) throws {
        var (olds, news) = (0, 0)
        for ordinal in 1...200 {
            let cluster = try cluster(seed: 4)
            let member = cluster.member(3)
            let life = member.life
            member.crashOnDiskFault = unsynced
            member.disk.inject(DiskFault(.changing, ordinal: ordinal, isLasting: true))
            let call = cluster.call(.repair(from: nil, token: ""), on: 3)
            for number in 0..<10 {
                put("more\(number)", [1], cluster)
                try cluster.run(for: .milliseconds(20))
            }
            try cluster.run(within: .seconds(30)) { $0.answer(call) != nil || !$0.member(3).isRunning }
            if member.isRunning, cluster.answer(call) != nil { break }
            try cluster.start(3)
            #expect(member.life > life && member.isRunning, "after call \(ordinal): \(member.failure ?? "")")
            try #require(try cluster.run(within: .seconds(20)) { $0.member(3).published?.status.hasLeader == true })
            if try hash(3, cluster) == hash(1, cluster) { news += 1 } else { olds += 1 }
            let again = try end(cluster.call(.repair(from: "m1", token: ""), on: 3), cluster)
            #expect(try hash(3, cluster) == hash(1, cluster), "after call \(ordinal): \(String(describing: again))")
        }
        #expect(olds > 0 && news > 0)
    }
}
