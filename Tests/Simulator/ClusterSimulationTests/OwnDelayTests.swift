import ClusterSimulation
import EtcdAPI
import Host
import Member
import Raft
import Testing

/// A member's own delay deposes no leader and expires no lease, but a leader that hangs alone is replaced.
@Suite struct OwnDelayTests {
    private func grantLease(_ led: LedCluster, ttl: Int64) throws {
        try led.answer(led.cluster.propose(.leaseGrant(LeaseGrantRequest(ttl: ttl, id: 7)), on: 1).call)
        try led.cluster.run(for: .milliseconds(200))
    }

    private func isRenewed(_ answer: MemberAnswer?) -> Bool { if case .leaseRenewed? = answer { true } else { false } }
    private func hasLease(_ led: LedCluster) -> Bool { led.cluster.member(2).published?.status.leaseCount == 1 }

    private func lostLeader(_ led: LedCluster, since counts: [Int]) -> Bool {
        zip(led.cluster.members, counts).contains { member, count in
            member.events[count...].contains { if case .leadership = $0 { true } else { false } }
        }
    }

    /// A sync on shared storage takes twice as long if it waits for another.
    @Test(arguments: [(500, 1_000), (1_000, 500), (1_400, 700), (700, 1_400), (2_000, 2_000)] as [(Int64, Int64)], [3, 5])
    func slowSharedStorageCausesNoElection(milliseconds: (leader: Int64, followers: Int64), size: Int) throws {
        let led = try LedCluster(size, seed: UInt64(milliseconds.leader))
        try grantLease(led, ttl: 30)
        for member in led.cluster.members {
            member.diskDelay = .milliseconds(member.id == 1 ? milliseconds.leader : milliseconds.followers)
        }
        for _ in 0..<8 {
            let renewal = led.cluster.call(.renewLease(7), on: 1)
            #expect(try led.writes(at: 2))
            #expect(isRenewed(try led.answer(renewal)))
        }
        #expect(led.elections == 0)
    }

    @Test func aRenewalDoesNotWaitForTheSyncOfItsTurn() throws {
        let led = try LedCluster(seed: 1)
        try grantLease(led, ttl: 30)
        led.cluster.member(1).diskDelay = .milliseconds(800)
        led.put(at: 1)
        #expect(isRenewed(try led.answer(led.cluster.call(.renewLease(7), on: 1), within: .milliseconds(10))))
    }

    @Test func aLeaderIsElectedAlthoughEverySyncTakesLongerThanTheTimeout() throws {
        let led = try LedCluster(seed: 1)
        for member in led.cluster.members { member.diskDelay = .seconds(3) }
        try led.cluster.stop(1, .kept)
        try #require(try led.cluster.run(within: .seconds(12)) { !$0.leaders.isEmpty })
        try led.cluster.run(for: .seconds(20))
        #expect(led.elections == 1 && led.cluster.leaders.count == 1)
    }

    /// The seconds that each member takes. No quorum is far faster than the leader.
    @Test(arguments: [[4, 4, 0], [0, 4, 4], [4, 4, 4], [5, 3, 3]] as [[Int64]])
    func aLongApplyCausesNoElection(seconds: [Int64]) throws {
        let led = try LedCluster(seed: 2)
        let counts = led.cluster.members.map(\.events.count)
        for (member, seconds) in zip(led.cluster.members, seconds) { member.applyDelay = .seconds(seconds) }
        #expect(try led.writes(at: 1))
        try led.cluster.run(for: .seconds(6))
        #expect(!lostLeader(led, since: counts) && led.cluster.counts.busyHeartbeats > 0)
        let complains = led.cluster.member(1).events[counts[0]...].contains {
            if case .stalled = $0 { true } else if case .heartbeatLate = $0 { true } else { false }
        }
        #expect(!complains)
    }

    @Test(arguments: [3, 5], [0, 1_500] as [Int64])
    func aLeaderThatAppliesFarMoreSlowlyThanAQuorumIsReplaced(size: Int, followerMilliseconds: Int64) throws {
        let led = try LedCluster(size, seed: 2)
        for member in led.cluster.members { member.applyDelay = .milliseconds(member.id == 1 ? 20_000 : followerMilliseconds) }
        #expect(try led.writes(at: 2))
        for member in led.cluster.members.dropFirst() { member.applyDelay = .seconds(0) }
        #expect(try led.writes(at: 2, within: .milliseconds(2_300 + followerMilliseconds)))
        #expect(led.elections == 1)
    }

    /// They do not report what they have applied, and may be as slow.
    @Test func followersThatRunEtcdDeposeNoSlowLeader() throws {
        let led = try LedCluster(seed: 2) { cluster in for member in cluster.members.dropFirst() { member.rules = { _ in .etcd } }
        }
        led.cluster.member(1).applyDelay = .seconds(4)
        #expect(try led.writes(at: 1) && led.elections == 0)
    }

    @Test func aLeaderConfirmsNoLeaseAfterASuspendUntilItHasHeardAQuorum() throws {
        let led = try LedCluster(seed: 7)
        try grantLease(led, ttl: 3)
        led.cluster.suspend(led.cluster.member(1), for: .seconds(8))
        for other: MemberID in [2, 3] { led.cluster.network.block(other, 1) }
        try led.cluster.run(for: .seconds(8))
        #expect(!hasLease(led))
        #expect(!isRenewed(try led.answer(led.cluster.call(.renewLease(7), on: 1))))
    }

    @Test func aSuspendOfAllHostsCostsNeitherTheLeaderNorALease() throws {
        let led = try LedCluster(seed: 7)
        try grantLease(led, ttl: 3)
        for member in led.cluster.members { led.cluster.suspend(member, for: .seconds(60)) }
        try led.cluster.run(for: .seconds(60))
        #expect(isRenewed(try led.answer(led.cluster.call(.renewLease(7), on: 1), within: .milliseconds(200))))
        #expect(led.elections == 0)
    }

    /// Its thread is blocked, or caught in a loop.
    @Test(arguments: [(0, 1_800), (100, 2_100)] as [(Int64, Int64)])
    func aLeaderThatHangsInAnApplyIsReplaced(percent: Int64, milliseconds: Int64) throws {
        let led = try LedCluster(seed: 3)
        led.cluster.member(1).applyDelay = .seconds(60)
        led.cluster.member(1).applyCPUPercent = percent
        led.put(at: 2)
        #expect(try led.cluster.run(within: .milliseconds(milliseconds)) { $0.leaders.first?.id != 1 })
    }

    @Test func aLeaderWhoseSyncAloneExceedsTheTimeoutHandsOverAtOnce() throws {
        let led = try LedCluster(seed: 4)
        led.cluster.member(1).diskDelay = .milliseconds(1_010)
        led.put(at: 1)
        #expect(try led.cluster.run(within: .milliseconds(1_100)) { $0.leaders.first?.id != 1 })
    }

    @Test(arguments: [2_000, 6_000, 20_000] as [Int64])
    func aPauseOfAllMembersCostsNeitherTheLeaderNorALease(milliseconds: Int64) throws {
        let led = try LedCluster(seed: 5)
        try grantLease(led, ttl: 3)
        let (counts, streams) = (led.cluster.members.map(\.events.count), led.cluster.counts.streams)
        let end = led.cluster.now + .milliseconds(milliseconds)
        // The followers wake first.
        for member in led.cluster.members { member.pausedUntil = end + .milliseconds(member.id == 1 ? 50 : 0) }
        try led.cluster.run(until: end + .seconds(2))
        #expect(!lostLeader(led, since: counts) && hasLease(led))
        #expect(led.cluster.counts.streams == streams)
        try led.cluster.run(for: .seconds(2))
        #expect(!hasLease(led))
    }

    @Test func aLeaseExpiresDuringStallsInARow() throws {
        let led = try LedCluster(seed: 6)
        try grantLease(led, ttl: 5)
        for member in led.cluster.members { member.diskDelay = .milliseconds(1_200) }
        for _ in 0..<110 {
            led.put(at: 1)
            try led.cluster.run(for: .milliseconds(100))
        }
        #expect(!hasLease(led) && led.elections == 0)
    }

    /// The followers' acknowledgements wait for it, but no message of the new term reaches it.
    @Test func aDeposedLeaderTrustsNoResponseFromBeforeItsStall() throws {
        let led = try LedCluster(seed: 7)
        try grantLease(led, ttl: 60)
        led.cluster.member(1).diskDelay = .seconds(4)
        led.put(at: 1)
        try led.cluster.run(for: .milliseconds(50))
        led.cluster.member(1).diskDelay = .seconds(0)
        for other: MemberID in [2, 3] { led.cluster.network.block(other, 1) }
        let renewal = led.cluster.call(.renewLease(7), on: 1)
        let query = led.cluster.call(.leaseTimeToLive(7, keys: false), on: 1)
        guard case .refused? = try led.answer(renewal), case .refused(.noLeader)? = led.cluster.answer(query) else {
            Issue.record("\(String(describing: led.cluster.answer(renewal))), \(String(describing: led.cluster.answer(query)))")
            return
        }
        #expect(led.elections == 1)
    }

    @Test func aDeafLeaderWithSlowSyncsStillStepsDown() throws {
        let led = try LedCluster(seed: 8)
        led.cluster.member(1).diskDelay = .milliseconds(250)
        for other: MemberID in [2, 3] { led.cluster.network.block(other, 1) }
        for _ in 0..<70 {
            led.put(at: 1)
            try led.cluster.run(for: .milliseconds(100))
        }
        #expect(led.cluster.member(1).published?.status.role != .leader)
    }
}
