import ClusterSimulation
import EtcdAPI
import Host
import Member
import Raft
import Records
import Testing

/// Leaders with a slow WAL in whole clusters. Member 1 leads at the start.
@Suite struct SlowLeaderTests {
    private static let slow: Instant.Span = .milliseconds(800)

    private func started(
        _ size: Int = 3, seed: UInt64, adjust: @escaping (inout MemberSettings) -> Void = { _ in }
    ) throws -> SimulatedCluster {
        let cluster = try SimulatedCluster(ClusterOptions(founders: size, seed: seed, adjust: adjust))
        try #require(try cluster.run(within: .seconds(20)) { $0.members.allSatisfy { $0.published?.status.isReady == true } })
        try moveLeader(to: 1, cluster)
        return cluster
    }

    private func moveLeader(to target: MemberID, _ cluster: SimulatedCluster) throws {
        cluster.call(.moveLeader(to: target), on: try #require(cluster.leaders.first).id)
        try #require(try cluster.run(within: .seconds(5)) { $0.leaders.first?.id == target })
        try cluster.run(for: .seconds(1))
    }

    /// One sequential client. Every put must succeed. Returns the latency of the last one.
    @discardableResult
    private func write(_ cluster: SimulatedCluster, on id: MemberID, for span: Instant.Span) throws -> Instant.Span {
        let end = cluster.now + span
        var latency = Instant.Span.seconds(0)
        while cluster.now < end {
            let began = cluster.now
            let call = cluster.propose(.put(PutRequest(key: [1], value: [2])), on: id).call
            try cluster.run(within: .seconds(10)) { $0.answer(call) != nil }
            let isApplied = if case .applied(.response)? = cluster.answer(call) { true } else { false }
            try #require(isApplied)
            latency = cluster.now - began
            try cluster.run(for: .milliseconds(200))
        }
        return latency
    }

    private func term(_ cluster: SimulatedCluster) -> Term? { cluster.leaders.first?.published?.status.term }

    private func handovers(_ cluster: SimulatedCluster) -> Int {
        cluster.members.flatMap(\.events).count { if case .givingWay = $0 { true } else { false } }
    }

    @Test(arguments: [3, 5], [MemberID(1), 2])
    func aSlowLeaderHandsOverOnce(size: Int, client: MemberID) throws {
        let cluster = try started(size, seed: UInt64(size) + client)
        let before = try #require(term(cluster))
        // The handover checkpoints it, which takes one more sync.
        cluster.propose(.leaseGrant(LeaseGrantRequest(ttl: 600, id: 7)), on: 1)
        try cluster.run(for: .seconds(3))
        cluster.member(1).diskDelay = Self.slow
        try write(cluster, on: client, for: .seconds(8))
        #expect(cluster.leaders.first?.id != 1)
        #expect(try write(cluster, on: 2, for: .seconds(10)) < .milliseconds(50))
        #expect(term(cluster) == before + 1 && handovers(cluster) == 1)
    }

    @Test(arguments: [[1, 2, 3], [1, 2], [2]] as [[MemberID]])
    func leadershipStaysUnlessAQuorumOfFollowersIsFaster(slowMembers: [MemberID]) throws {
        let cluster = try started(seed: 1)
        let before = term(cluster)
        for id in slowMembers { cluster.member(id).diskDelay = .milliseconds(400) }
        try write(cluster, on: 1, for: .seconds(30))
        #expect(term(cluster) == before && handovers(cluster) == 0)
    }

    @Test func slowPageFileCommitsMoveNothingWhenAllDisksAreSlow() throws {
        let cluster = try started(seed: 7)
        let before = term(cluster)
        for member in cluster.members {
            member.diskDelay = Self.slow
            member.pageDelay = Self.slow
        }
        try write(cluster, on: 1, for: .seconds(30))
        #expect(term(cluster) == before)
    }

    @Test func aSlowLeaderHandsOverWithClientsOnAllMembers() throws {
        let cluster = try started(seed: 8)
        cluster.member(1).diskDelay = Self.slow
        var calls: [UInt64] = []
        for _ in 0..<80 {
            calls += cluster.members.map { cluster.propose(.put(PutRequest(key: [1], value: [2])), on: $0.id).call }
            try cluster.run(for: .milliseconds(100))
        }
        #expect(cluster.leaders.first?.id != 1 && handovers(cluster) == 1)
        try cluster.run(for: .seconds(5))
        #expect(calls.allSatisfy { if case .applied(.response)? = cluster.answer($0) { true } else { false } })
    }

    @Test func aShortBurstMovesNothing() throws {
        let cluster = try started(seed: 2)
        for delay in [Self.slow, .seconds(0), Self.slow, .seconds(0)] {
            cluster.member(1).diskDelay = delay
            try write(cluster, on: 1, for: .seconds(3))
        }
        #expect(cluster.leaders.first?.id == 1 && handovers(cluster) == 0)
    }

    @Test func aStoppingFollowerDoesNotCount() throws {
        let cluster = try started(seed: 3)
        cluster.call(.announceStop, on: 3)
        cluster.member(1).diskDelay = Self.slow
        try write(cluster, on: 1, for: .seconds(15))
        #expect(cluster.leaders.first?.id == 1 && handovers(cluster) == 0)
    }

    @Test func aPreferredZoneGetsLeadershipBackOnlyAfterItsDiskRecovers() throws {
        let zones: [MemberID: String] = [1: "a", 2: "c", 3: "b"]
        let cluster = try started(seed: 4) {
            $0.zone = zones[$0.memberID] ?? ""
            $0.leaderZones = ["a", "b"]
        }
        for id in zones.keys.sorted() { cluster.call(.learnZones(zones), on: id) }
        let before = try #require(term(cluster))
        cluster.member(1).diskDelay = Self.slow
        try write(cluster, on: 2, for: .seconds(10))
        try cluster.run(for: .seconds(70))
        #expect(cluster.leaders.first?.id == 3 && term(cluster) == before + 1)
        cluster.member(1).diskDelay = .seconds(0)
        try write(cluster, on: 2, for: .seconds(3))
        #expect(try cluster.run(within: .seconds(65)) { $0.leaders.first?.id == 1 })
    }

    @Test func aStoppingLeaderAvoidsTheSlowMember() throws {
        let cluster = try started(seed: 5)
        cluster.member(2).diskDelay = .milliseconds(200)
        try write(cluster, on: 1, for: .seconds(3))
        // Both followers hold the whole log, and the lower ID would win.
        try cluster.run(for: .seconds(2))
        cluster.call(.handOverLeadership, on: 1)
        try cluster.run(for: .seconds(2))
        #expect(cluster.leaders.first?.id == 3)
    }

    @Test func anOperatorCanMoveLeadershipBackForTheLengthOfThePause() throws {
        let cluster = try started(seed: 6)
        cluster.member(1).diskDelay = .milliseconds(300)
        try write(cluster, on: 2, for: .seconds(8))
        try moveLeader(to: 1, cluster)
        try write(cluster, on: 2, for: .seconds(15))
        #expect(cluster.leaders.first?.id == 1 && handovers(cluster) == 1)
        try write(cluster, on: 2, for: .seconds(15))
        #expect(cluster.leaders.first?.id != 1 && handovers(cluster) == 2)
    }
}
