import ClusterSimulation
import EtcdAPI
import Host
import MVCC
import Member
import Raft
import Records
import Simulation
import Testing

@Suite struct ClusterTests {
    @Test(arguments: [1, 3, 5])
    func aClusterElectsALeaderAndAppliesWrites(founders: Int) throws {
        let cluster = try SimulatedCluster(ClusterOptions(founders: founders, seed: 1))
        #expect(try cluster.run(within: .seconds(20)) { $0.leaders.first?.published?.status.isReady == true })
        let leader = try #require(cluster.leaders.first)
        let put = PutRequest(key: Array("a".utf8), value: Array("1".utf8))
        let call = cluster.propose(.put(put), on: leader.id).call
        #expect(try cluster.run(within: .seconds(5)) { $0.answer(call) != nil })
        guard case .applied(.response)? = cluster.answer(call) else { Issue.record("not applied"); return }
        try cluster.run(for: .seconds(1))
        #expect(cluster.members.allSatisfy { $0.published?.view.currentRevision == 2 })
    }

    @Test func anotherLeaderIsFoundWhenOneFails() throws {
        let cluster = try SimulatedCluster(ClusterOptions(founders: 3, seed: 2))
        try cluster.run(within: .seconds(20)) { !$0.leaders.isEmpty }
        let first = try #require(cluster.leaders.first)
        try cluster.stop(first.id, .torn)
        #expect(try cluster.run(within: .seconds(20)) { !$0.leaders.isEmpty })
        try cluster.start(first.id)
        try cluster.run(for: .seconds(2))
        #expect(cluster.leaders.count == 1)
        #expect(cluster.members.allSatisfy { $0.published?.status.leader == cluster.leaders.first?.id })
    }

    /// How many of the two others are gone when the leader wants to stop.
    @Test(arguments: [0, 1, 2])
    func aLeaderThatStopsHandsOverToWhoeverIsThere(gone: Int) throws {
        let timeout = Instant.Span.seconds(1)
        let cluster = try SimulatedCluster(ClusterOptions(founders: 3, seed: 4) { $0.electionTimeout = timeout })
        #expect(try cluster.run(within: .seconds(20)) { $0.leaders.first?.published?.status.isReady == true })
        let leader = try #require(cluster.leaders.first)
        // The first to be asked are the first to go.
        for other in cluster.members.filter({ $0.id != leader.id }).sorted(by: { $0.id < $1.id }).prefix(gone) {
            try cluster.stop(other.id)
        }
        let call = cluster.call(.handOverLeadership, on: leader.id)
        let began = cluster.now
        #expect(try cluster.run(within: .seconds(20)) { $0.answer(call) != nil })
        guard case .done? = cluster.answer(call) else { Issue.record("\(cluster.answer(call)!)"); return }
        #expect((cluster.now - began).nanoseconds <= Int64(gone) * timeout.nanoseconds + timeout.nanoseconds / 5)
        // The new leader's first messages leave before its own sync, and so before it shows that it leads.
        if gone < 2 { #expect(try cluster.run(within: .milliseconds(2)) { $0.leaders.contains { $0.id != leader.id } }) }
    }

    /// The moments include those right after a quorum check, when no follower has responded to the next heartbeat yet.
    @Test(arguments: [995, 1_000, 1_001, 1_005] as [Int64])
    func aLeaderFindsASuccessorAtAnyMoment(millisecondsInOffice: Int64) throws {
        let cluster = try SimulatedCluster(ClusterOptions(founders: 3, seed: 4))
        try cluster.run(within: .seconds(20)) { !$0.leaders.isEmpty }
        let leader = try #require(cluster.leaders.first)
        try cluster.run(for: .milliseconds(millisecondsInOffice))
        cluster.call(.handOverLeadership, on: leader.id)
        #expect(try cluster.run(within: .milliseconds(200)) { $0.leaders.contains { $0.id != leader.id } })
    }

    /// A put that a follower forwards while the leader is on its way out takes effect, once, wherever it is at that time.
    @Test(arguments: [5, 6, 7, 8] as [UInt64])
    func putsThroughFollowersOutliveAHandover(seed: UInt64) throws {
        let cluster = try SimulatedCluster(ClusterOptions(founders: 3, seed: seed))
        #expect(try cluster.run(within: .seconds(20)) { $0.leaders.first?.published?.status.isReady == true })
        let leader = try #require(cluster.leaders.first)
        let others = cluster.members.filter { $0.id != leader.id }
        var calls: [UInt64] = []
        func put() throws {
            for other in others {
                let key = Array("k\(calls.count)".utf8)
                calls.append(cluster.propose(.put(PutRequest(key: key, value: [1])), on: other.id).call)
            }
            try cluster.run(for: Instant.Span(nanoseconds: 100_000))
        }
        for _ in 0..<20 { try put() }
        let handover = cluster.call(.handOverLeadership, on: leader.id)
        for _ in 0..<2000 where cluster.answer(handover) == nil { try put() }
        for _ in 0..<20 { try put() }
        #expect(cluster.leaders.first.map { $0.id != leader.id } == true)
        #expect(try cluster.run(within: .seconds(2)) { cluster in calls.allSatisfy { cluster.answer($0) != nil } })
        for call in calls {
            guard case .applied(.response)? = cluster.answer(call) else {
                Issue.record("\(String(describing: cluster.answer(call)))")
                break
            }
        }
        #expect(cluster.members.compactMap { $0.published?.view.currentRevision }.max() == Int64(calls.count + 1))
    }

    /// It serves nobody before it holds what the cluster held when it came: by the log, or by a snapshot.
    @Test(arguments: [10_000, 20] as [UInt64])
    func aMemberThatJoinsShowsNothingBeforeItHasCaughtUp(snapshotCount: UInt64) throws {
        let cluster = try SimulatedCluster(
            ClusterOptions(founders: 1, seed: 9) {
                $0.snapshotCount = snapshotCount
                $0.catchUpEntries = 5
            })
        #expect(try cluster.run(within: .seconds(20)) { $0.leaders.first?.published?.status.isReady == true })
        let leader = try #require(cluster.leaders.first)
        for number in 0..<100 {
            cluster.propose(.put(PutRequest(key: Array("k\(number % 7)".utf8), value: [UInt8(number)])), on: leader.id)
            try cluster.run(for: .milliseconds(20))
        }
        let id: MemberID = 99
        cluster.call(.changeMembership(.add(MemberRecord(id: id, peerURLs: ["http://new:2380"]))), on: leader.id)
        try cluster.run(for: .milliseconds(100))
        let member = cluster.addMember(id)
        try cluster.start(id)
        #expect(member.published?.status.hasJoined == false)
        // The first state that it answers from.
        #expect(try cluster.run(within: .seconds(20)) { _ in member.published?.status.hasJoined == true })
        #expect(member.published?.view.currentRevision == 101)
        // Alone, and without a quorum, it still answers from what it holds.
        try cluster.run(for: .seconds(1))
        try cluster.stop(leader.id, .kept)
        try cluster.stop(id, .kept)
        try cluster.start(id)
        #expect(member.published?.status.hasJoined == true && member.published?.status.hasLeader == false)
    }

    /// Longer than an election timeout, or shorter.
    @Test(arguments: [4000, 300])
    func aLeaderWhoseDiskStallsIsReplaced(milliseconds: Int64) throws {
        let cluster = try SimulatedCluster(ClusterOptions(founders: 3, seed: 5) { $0.electionTimeout = .seconds(1) })
        #expect(try cluster.run(within: .seconds(20)) { $0.leaders.first?.published?.status.isReady == true })
        let leader = try #require(cluster.leaders.first)
        let isLong = milliseconds > 1000
        leader.diskDelay = .milliseconds(milliseconds)
        cluster.propose(.put(PutRequest(key: Array("a".utf8), value: Array("1".utf8))), on: leader.id)
        try cluster.run(for: .milliseconds(10))
        leader.diskDelay = .milliseconds(0)
        // The others wait two election timeouts at most.
        #expect(try cluster.run(within: .milliseconds(2_300)) { $0.leaders.contains { $0.id != leader.id } } == isLong)
        let other = try #require(cluster.members.first { $0.id != leader.id })
        let put = PutRequest(key: Array("b".utf8), value: Array("1".utf8))
        let call = cluster.propose(.put(put), on: other.id).call
        #expect(try cluster.run(within: .milliseconds(500)) { $0.answer(call) != nil })
        guard case .applied(.response)? = cluster.answer(call) else { Issue.record("not applied"); return }
        try cluster.run(for: .seconds(5))
        let hasStalled = leader.events.contains { if case .stalled = $0 { true } else { false } }
        #expect(hasStalled == isLong)
        #expect(cluster.leaders.count == 1 && (cluster.leaders.first?.id != leader.id) == isLong)
        #expect(Set(cluster.members.map { $0.published?.view.currentRevision }) == [3])
    }

    @Test func aMemberThatIsFarBehindGetsASnapshot() throws {
        let options = ClusterOptions(founders: 3, seed: 3) {
            $0.snapshotCount = 20
            $0.catchUpEntries = 5
        }
        let cluster = try SimulatedCluster(options)
        #expect(try cluster.run(within: .seconds(20)) { $0.leaders.first?.published?.status.isReady == true })
        let leader = try #require(cluster.leaders.first)
        let absent = try #require(cluster.members.first { $0.id != leader.id })
        try cluster.stop(absent.id, .lost)
        for number in 0..<100 {
            cluster.propose(.put(PutRequest(key: Array("k\(number % 7)".utf8), value: [UInt8(number)])), on: leader.id)
            try cluster.run(for: .milliseconds(30))
        }
        try cluster.start(absent.id)
        try cluster.run(for: .seconds(5))
        #expect(cluster.counts.installations == 1)
        #expect(absent.published?.view.currentRevision == 101)
        let hashes = try cluster.members.map { try $0.published?.view.hashKeyValues(at: 0) }
        #expect(Set(hashes.map { $0?.hash }).count == 1)
    }
}
