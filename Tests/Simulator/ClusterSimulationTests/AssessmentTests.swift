import ClusterSimulation
import EtcdAPI
import Host
import Member
import MemberControl
import Raft
import Testing

/// A member's assessment follows what its requests experience.
@Suite struct AssessmentTests {
    private struct Scene {
        let cluster: SimulatedCluster
        let leader: MemberID
        let followers: [MemberID]

        init(voters: Int = 3, seed: UInt64) throws {
            cluster = try SimulatedCluster(ClusterOptions(founders: voters, seed: seed) { $0.electionTimeout = .seconds(1) })
            try cluster.run(for: .seconds(15))
            let first = try #require(cluster.leaders.first).id
            leader = first
            followers = cluster.members.map(\.id).filter { $0 != first }
        }

        func assessment(_ id: MemberID) throws -> MemberAssessment {
            let member = cluster.member(id)
            return MemberAssessment(try #require(member.published).status, stall: nil, now: member.clock.reading(cluster.now))
        }

        func health(_ id: MemberID) throws -> ClusterHealth { try assessment(id).cluster { _ in nil }.health }

        func separate(_ one: MemberID, _ other: MemberID) {
            cluster.network.block(one, other)
            cluster.network.block(other, one)
        }

        func put(on id: MemberID, bytes: Int) {
            cluster.propose(.put(PutRequest(key: [1], value: [UInt8](repeating: 0, count: bytes))), on: id)
        }

        /// The verdicts that these members have at any time in that span.
        func verdicts(of ids: [MemberID], forSeconds seconds: Int) throws -> Set<Verdict> {
            var seen: Set<Verdict> = []
            for _ in 0..<seconds * 20 {
                try cluster.run(for: .milliseconds(50))
                for id in ids { seen.insert(try assessment(id).verdict) }
            }
            return seen
        }
    }

    @Test func anIdleClusterProvesItsHealthWithoutWriting() throws {
        let scene = try Scene(seed: 1)
        let before = try scene.assessment(scene.leader).status.lastIndex
        #expect(try scene.verdicts(of: [scene.leader] + scene.followers, forSeconds: 30) == [.readWrite])
        #expect(try scene.assessment(scene.leader).status.lastIndex == before)
    }

    @Test(arguments: UInt64(1)...5)
    func anElectionChangesNoVerdict(seed: UInt64) throws {
        let scene = try Scene(seed: seed)
        scene.put(on: scene.followers[0], bytes: 1)
        try scene.cluster.stop(scene.leader)
        #expect(try scene.verdicts(of: scene.followers, forSeconds: 15) == [.readWrite])
    }

    @Test func anIdleFollowerThatIsNotHeardNoticesItAndRecovers() throws {
        let scene = try Scene(seed: 2)
        let mute = scene.followers[0]
        let others = [scene.leader, scene.followers[1]]
        for other in others { scene.cluster.network.block(mute, other) }
        try scene.cluster.run(for: .seconds(9))
        #expect(try scene.verdicts(of: [mute], forSeconds: 20) == [.staleReads])
        #expect(try scene.assessment(scene.leader).verdict == .readWrite)
        for other in others { scene.cluster.network.unblock(mute, other) }
        try scene.cluster.run(for: .seconds(3))
        #expect(try scene.verdicts(of: [mute], forSeconds: 10) == [.readWrite])
    }

    @Test func nobodyClaimsWritesWhileLargePacketsAreLostEverywhere() throws {
        let scene = try Scene(seed: 3)
        let all = [scene.leader] + scene.followers
        scene.cluster.network.losesLargePackets = Set(all)
        scene.put(on: scene.leader, bytes: 4_000)
        try scene.cluster.run(for: .seconds(8))
        #expect(try !scene.verdicts(of: all, forSeconds: 10).contains(.readWrite))
        #expect(try scene.health(scene.leader).failureTolerance == 0)
        scene.cluster.network.losesLargePackets = []
        try scene.cluster.run(for: .seconds(20))
        #expect(try scene.verdicts(of: all, forSeconds: 5) == [.readWrite])
    }

    @Test(arguments: [(3, 0), (5, 1)])
    func aBrokenLinkBetweenFollowersLowersTheTolerance(voters: Int, tolerance: Int) throws {
        let scene = try Scene(voters: voters, seed: 4)
        let (one, other) = (scene.followers[0], scene.followers[1])
        scene.separate(one, other)
        try scene.cluster.run(for: .seconds(12))
        for id in [scene.leader, one] {
            let health = try scene.health(id)
            #expect(health.failureTolerance == tolerance && health.healthyVoterCount == voters)
            #expect(health.allowsRestart(of: scene.leader) == (tolerance > 0))
            #expect(health.allowsRestart(of: one) && health.allowsRemoval(of: other))
            #expect(try scene.assessment(id).warnings.count == 1)
        }
        scene.cluster.network.unblock(one, other)
        scene.cluster.network.unblock(other, one)
        try scene.cluster.run(for: .seconds(10))
        #expect(try scene.health(one).failureTolerance == tolerance + 1)
    }

    @Test func aFollowerThatRestartsBreaksNoLink() throws {
        let scene = try Scene(seed: 5)
        try scene.cluster.stop(scene.followers[0])
        try scene.cluster.run(for: .seconds(20))
        try scene.cluster.start(scene.followers[0])
        #expect(try !scene.cluster.run(within: .seconds(15)) { _ in (try? scene.health(scene.leader).brokenLinks) != [] })
    }
}
