import EtcdAPI
import Host
import MVCC
import Member
import Records
import Simulation
import Testing

@testable import ClusterSimulation

@Suite struct AutomaticRepairTests {
    private static let file = DataDirectory("/data").pageFilePath
    private let cluster: SimulatedCluster
    private let leader: SimulatedMember

    init() throws {
        let options = ClusterOptions(founders: 3, seed: 11) {
            $0.corruption.verifiesAtStart = true
            $0.corruption.repairsAutomatically = true
        }
        cluster = try SimulatedCluster(options)
        try cluster.run(within: .seconds(20)) { $0.leaders.first?.published?.status.isReady == true }
        leader = try #require(cluster.leaders.first)
        put("key", "right value", on: leader)
        try cluster.run(for: .seconds(1))
    }

    private var followers: [SimulatedMember] { cluster.members.filter { $0 !== leader } }

    @discardableResult
    private func put(_ key: String, _ value: String, on member: SimulatedMember) -> UInt64 {
        cluster.propose(.put(PutRequest(key: Array(key.utf8), value: Array(value.utf8), prevKv: true)), on: member.id).call
    }

    private func damage(_ member: SimulatedMember) throws {
        try cluster.stop(member.id)
        #expect(try member.falsifyRightValue() > 0)
        member.hasDamagedPageFile = true
        member.isExpectedToFail = true
    }

    private func expectRepair(of member: SimulatedMember) throws {
        #expect(try cluster.run(within: .seconds(20)) { $0.counts.repairs == 1 && member.isVerified })
        try cluster.run(for: .seconds(1))
        let hashes = try cluster.members.map { member in
            var hashing = try member.published.map { try KeyValueHashing($0.view, at: 0, withHistory: true) }
            return try hashing?.finish().history
        }
        #expect(Set(hashes).count == 1)
    }

    /// The copy has applied other entries at the same indexes, which proves nothing about those in this member's log.
    @Test func theUncommittedEndOfTheLogIsNotCommittedByACopy() throws {
        for other in followers {
            cluster.network.block(leader.id, other.id)
            cluster.network.block(other.id, leader.id)
        }
        for number in 0..<3 { put("lost \(number)", "never committed", on: leader) }
        #expect(try cluster.run(within: .seconds(20)) { $0.leaders.first.map { $0 !== leader } ?? false })
        for number in 0..<9 { put("kept \(number)", "committed", on: try #require(cluster.leaders.first)) }
        try cluster.run(for: .seconds(1))
        try cluster.stop(leader.id)
        leader.disk.setContents(Self.file, [UInt8](repeating: 7, count: 8192))
        leader.hasDamagedPageFile = true
        leader.isExpectedToFail = true
        cluster.network.clear().forEach { cluster.unclogged($0) }
        try cluster.start(leader.id)
        try expectRepair(of: leader)
    }

    /// etcd's hash skips a revision before the compacted one once its key has been overwritten.
    @Test func damageInARevisionThatWasOverwrittenAfterACompactionIsFound() throws {
        put("other", "1", on: leader)
        cluster.propose(.compaction(CompactionRequest(revision: 3)), on: leader.id)
        put("key", "newer value", on: leader)
        try cluster.run(for: .seconds(1))
        try damage(followers[0])
        try cluster.start(followers[0].id)
        try expectRepair(of: followers[0])
    }

    @Test func noReplyComesFromDataThatACompactionRemovedBeforeItWasCompared() throws {
        let member = followers[0]
        try damage(member)
        try cluster.start(member.id)
        let call = put("key", "newer value", on: member)
        cluster.propose(.compaction(CompactionRequest(revision: 3)), on: member.id)
        #expect(try cluster.run(within: .seconds(20)) { $0.answer(call) != nil })
        #expect(member.isVerified && cluster.counts.repairs == 0)
        guard case .refused(.timeout)? = cluster.answer(call) else {
            Issue.record("\(cluster.answer(call)!)")
            return
        }
    }

    @Test func membersInDisputeServeNothingAndExpireNoLease() throws {
        cluster.propose(.leaseGrant(LeaseGrantRequest(ttl: 3, id: 5)), on: leader.id)
        try cluster.run(for: .milliseconds(500))
        let (damaged, late) = (followers[0], followers[1])
        for member in [leader, late] { try cluster.stop(member.id) }
        try damage(damaged)
        for member in [leader, damaged] { try cluster.start(member.id) }
        let calls = [leader, damaged].flatMap { [cluster.call(.readIndex, on: $0.id), put("key", "newer value", on: $0)] }
        try cluster.run(for: .seconds(15))
        for call in calls {
            if case .refused? = cluster.answer(call) { continue }
            Issue.record("\(String(describing: cluster.answer(call)))")
        }
        #expect([leader, damaged].allSatisfy { $0.published?.status.hold == .disputed && $0.published?.status.leaseCount == 1 })
        try cluster.start(late.id)
        try expectRepair(of: damaged)
        #expect(try cluster.run(within: .seconds(20)) { $0.members.allSatisfy { $0.published?.status.leaseCount == 0 } })
    }

    /// Without a quorum a member cannot learn whether the entries beyond its stored commit index were acknowledged.
    @Test(arguments: [false, true]) func withoutAQuorumReadsWaitOnlyForAChangeOfAccess(changesAccess: Bool) throws {
        for member in followers { try cluster.stop(member.id) }
        if changesAccess { cluster.propose(.authEnable(AuthEnableRequest()), on: leader.id) } else { put("a", "1", on: leader) }
        try cluster.run(for: .milliseconds(50))
        try cluster.stop(leader.id)
        try cluster.start(leader.id)
        #expect(leader.published?.status.hold == .replaying)
        try cluster.run(for: .seconds(3))
        #expect(leader.published?.status.hold == (changesAccess ? .catchingUp : nil))
    }
}
