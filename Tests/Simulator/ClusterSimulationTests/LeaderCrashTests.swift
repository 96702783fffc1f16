import ClusterSimulation
import EtcdAPI
import Host
import MVCC
import Member
import Raft
import Simulation
import Testing

/// Whole members, with the production transport logic, when their leader refuses connections.
@Suite struct LeaderCrashTests {
    private struct Scene {
        let cluster: SimulatedCluster
        let leader: MemberID
        let followers: [MemberID]

        init(founders: Int = 3, seed: UInt64 = 1, rules: PeerRules = .current) throws {
            cluster = try SimulatedCluster(ClusterOptions(founders: founders, seed: seed), started: false)
            for member in cluster.members {
                member.rules = { _ in rules }
                try cluster.start(member.id)
            }
            try cluster.run(for: .seconds(5))
            let id = try #require(cluster.leaders.first).id
            leader = id
            followers = cluster.members.map(\.id).filter { $0 != id }
        }

        func put(at id: MemberID) -> UInt64 { cluster.propose(.put(PutRequest(key: [1], value: [])), on: id).call }
        func isApplied(_ call: UInt64) -> Bool { if case .applied(.response)? = cluster.answer(call) { true } else { false } }

        func isInDoubt(_ call: UInt64) -> Bool {
            if case .refused(.timeoutDueToLeaderFail)? = cluster.answer(call) { true } else { false }
        }
    }

    /// Writes and reads arrive at every moment around the crash.
    @Test(arguments: [3, 5], UInt64(1)...6)
    func everyRequestIsAnsweredSoonAndNoWriteIsAppliedTwice(founders: Int, seed: UInt64) throws {
        let isFenced = seed.isMultiple(of: 2)
        let scene = try Scene(founders: founders, seed: seed, rules: isFenced ? .current : .earlierRelease)
        var (early, late, reads) = ([UInt64](), [UInt64](), [UInt64]())
        for step in 0..<60 {
            if step == 20 { try scene.cluster.stop(scene.leader, .kept) }
            let follower = scene.followers[step % scene.followers.count]
            // Closes take up to 0.7 ms to arrive.
            if step < 25 { early.append(scene.put(at: follower)) } else { late.append(scene.put(at: follower)) }
            reads.append(scene.cluster.call(.readIndex, on: follower))
            try scene.cluster.run(for: Instant.Span(nanoseconds: 200_000))
        }
        try scene.cluster.run(for: .milliseconds(140))
        #expect(late.allSatisfy { scene.isApplied($0) })
        #expect(early.allSatisfy { scene.isApplied($0) || scene.isInDoubt($0) })
        #expect(early.contains { scene.isInDoubt($0) } == !isFenced)
        #expect(reads.allSatisfy { if case .done? = scene.cluster.answer($0) { true } else { false } })
        try scene.cluster.run(for: .seconds(3))
        let applied = (early + late).count { scene.isApplied($0) }
        #expect(scene.cluster.leaders.first?.published?.view.currentRevision == Int64(1 + applied))
    }

    @Test func aWriteWhosePostIsRefusedGoesToTheNextLeader() throws {
        let scene = try Scene(rules: .earlierRelease)
        let follower = scene.followers[0]
        // Streams that have only just opened are not redialed at once, so the POST is the first to be refused.
        scene.cluster.breakStreams(of: scene.leader)
        scene.cluster.network.restoreStreams(of: scene.leader)
        try scene.cluster.run(for: .milliseconds(30))
        try scene.cluster.stop(scene.leader, .kept)
        try scene.cluster.run(for: .milliseconds(2))
        let call = scene.put(at: follower)
        try scene.cluster.run(for: .milliseconds(200))
        #expect(scene.isApplied(call) && scene.cluster.counts.unsentProposals > 0)
        #expect(scene.cluster.leaders.first?.published?.view.currentRevision == 2)
    }

    @Test func anUnfencedWriteFailsSoonWithoutAQuorum() throws {
        let scene = try Scene(rules: .earlierRelease)
        try scene.cluster.stop(scene.followers[1], .lost)
        let call = scene.put(at: scene.followers[0])
        try scene.cluster.stop(scene.leader, .kept)
        try scene.cluster.run(for: .milliseconds(150))
        #expect(scene.isInDoubt(call))
    }

    @Test func aLeaderThatLosesPowerTakesTheElectionTimeout() throws {
        let scene = try Scene()
        try scene.cluster.stop(scene.leader, .lost)
        #expect(try !scene.cluster.run(within: .milliseconds(850)) { !$0.leaders.isEmpty })
        #expect(try scene.cluster.run(within: .seconds(5)) { !$0.leaders.isEmpty })
    }

    @Test(arguments: [true, false])
    func aFollowerBehindAOneWayFirewallServesAsBefore(rejectsFollower: Bool) throws {
        let scene = try Scene()
        let follower = scene.cluster.member(scene.followers[0])
        let (from, to) = rejectsFollower ? (follower.id, scene.leader) : (scene.leader, follower.id)
        let (events, reports) = (follower.events.count, scene.cluster.counts.downReports)
        scene.cluster.rejectConnections(from: from, to: to)
        for _ in 0..<20 {
            try scene.cluster.run(for: .milliseconds(200))
            let call = scene.put(at: follower.id)
            #expect(try scene.cluster.run(within: .milliseconds(100)) { _ in scene.isApplied(call) })
        }
        #expect(scene.cluster.counts.downReports == reports)
        #expect(!follower.events[events...].contains { if case .leadership = $0 { true } else { false } })
    }
}
