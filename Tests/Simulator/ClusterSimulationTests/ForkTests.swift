import Host
import Member
import Raft
import Records
import Simulation
import Testing

@testable import ClusterSimulation

/// Hosts that are reverted to a time when they were a quorum. Each test's seed is its last argument.
@Suite struct ForkTests {
    enum Image: CaseIterable { case beforeFirstStart, alone, withLearners }

    private static var seeds: Range<UInt64> { Simulation.seeds(2, long: 30) }

    /// Three voters, of which the first has just been reverted and is off.
    private func reverted(
        to image: Image, seed: UInt64, autoReplace: Bool = true, others rules: PeerRules = .current
    ) throws -> RevertedCluster {
        let world = try RevertedCluster(seed: seed, autoReplace: autoReplace)
        if image == .beforeFirstStart { world.image(1) }
        try world.startAndWait(1)
        if image == .alone { world.image(1) }
        for id in [try world.addLearner(), try world.addLearner()] where rules != .current {
            world.cluster.member(id).rules = { _ in rules }
            try world.cluster.stop(id)
            try world.startAndWait(id)
        }
        if image == .withLearners { world.image(1) }
        try world.promote(2)
        try world.promote(3)
        try world.write(10, at: 1)
        try world.revert(1)
        try world.awaitLeader(among: [2, 3])
        try world.write(1, at: 2)
        return world
    }

    /// Each start raises its term by one.
    private func runFirstAlone(_ world: RevertedCluster, starts: UInt64) throws {
        world.partition([1], isCut: true)
        for _ in 0..<starts {
            if world.first.isRunning { try world.cluster.stop(1) }
            try world.startAndWait(1)
        }
        try world.write(5, at: 1, isDoomed: true)
    }

    /// It elects itself after one heartbeat interval at the earliest, which has to leave the others time to reach it.
    private func startFirstWithinReach(_ world: RevertedCluster) throws {
        world.first.adjustSettings = { $0.heartbeatInterval = .milliseconds(400) }
        try world.start(1)
    }

    private func leadership(_ world: RevertedCluster) -> [UInt64?] {
        [2, 3].flatMap { [world.status($0)?.leader, world.status($0)?.term] }
    }

    @Test(arguments: Image.allCases, seeds)
    func theFirstHostIsReplacedWithoutDisturbingTheOthers(image: Image, seed: UInt64) throws {
        // Without a start in isolation, it meets the others at once. The other counts give a lower, an equal and a higher term.
        for starts: UInt64 in [0, 1, 2, 5] {
            let world = try reverted(to: image, seed: seed)
            let before = leadership(world)
            if starts == 0 {
                try world.start(1)
            } else {
                try runFirstAlone(world, starts: starts)
                world.partition([1], isCut: false)
            }
            try world.expectHealth(voters: 3)
            #expect(world.first.isGone && leadership(world) == before, "\(starts) starts")
            #expect(try world.first.disk.exists("/data/member/snap.damaged-1/db"))
        }
    }

    @Test(arguments: Image.allCases, seeds)
    func itServesNothingIfALeaderReachesItDuringItsStart(image: Image, seed: UInt64) throws {
        for rules: PeerRules in [.current, .etcd] {
            let world = try reverted(to: image, seed: seed, autoReplace: false, others: rules)
            try world.cluster.run(for: .seconds(3))
            try startFirstWithinReach(world)
            try world.wait("it stops or serves") { world.status(1).map { $0.hold == nil } ?? !world.first.isRunning }
            #expect(world.first.failure?.contains("went back in time") == true, "beside \(rules)")
        }
    }

    @Test(arguments: [PeerRules.current, .etcd], seeds)
    func itServesNothingWhileTheOthersElectALeader(rules: PeerRules, seed: UInt64) throws {
        let world = try reverted(to: .alone, seed: seed, autoReplace: false, others: rules)
        for id: MemberID in [2, 3] { try world.cluster.stop(id) }
        try world.start(2)
        try startFirstWithinReach(world)
        try world.wait("it finds the fork") { !world.forks(of: 1).isEmpty }
        try world.start(3)
        try world.wait("it stops or serves") { world.status(1).map { $0.hold == nil } ?? !world.first.isRunning }
        #expect(world.first.failure?.contains("went back in time") == true)
    }

    @Test(arguments: seeds)
    func aLeaderThatItDoesNotYieldToDelaysItsStartOnlyForSeconds(seed: UInt64) throws {
        let world = try reverted(to: .alone, seed: seed, others: .etcd)
        try runFirstAlone(world, starts: 1)
        try world.addLearner()
        try world.cluster.stop(1)
        world.partition([1], isCut: false)
        try world.start(1)
        try world.wait("it serves", seconds: 10) { world.status(1)?.isReady == true }
        #expect(world.forks(of: 1).contains(.conflict))
    }

    @Test(arguments: [Image.alone, .withLearners], seeds)
    func othersWithoutALeaderDoNotFollowIt(image: Image, seed: UInt64) throws {
        let world = try reverted(to: image, seed: seed)
        try world.cluster.stop(3)
        try world.cluster.stop(2)
        try runFirstAlone(world, starts: 6)
        world.partition([1], isCut: false)
        try world.start(2)
        try world.cluster.run(for: .seconds(20))
        // No quorum has confirmed a leader on the other side, so it does not yield.
        #expect(world.forks(of: 1) == [.behind] && world.forks(of: 2) == [.ahead])
        #expect(world.status(1)?.role == .leader && world.status(2)?.leader == 0)
        try world.start(3)
        try world.expectHealth(voters: 3)
    }

    @Test(arguments: seeds)
    func anIdleMembersReportEndsWhenThePeerHasGone(seed: UInt64) throws {
        let world = try reverted(to: .alone, seed: seed)
        try world.cluster.stop(3)
        try world.cluster.run(for: .seconds(3))
        world.first.adjustSettings = { $0.corruption.scanInterval = nil }
        try world.start(1)
        try world.wait("it reports the fork") { world.forks(of: 1) == [.behind] }
        // Between two comparisons, because the simulator lets a request to a member that stops time out.
        try world.cluster.run(for: .milliseconds(5_500))
        try world.cluster.stop(2)
        try world.wait("the report ends", seconds: 7) { world.forks(of: 1).isEmpty }
    }

    @Test(arguments: [true, false], seeds)
    func itStopsIfOnlyOneSideCanDial(isItsOwn: Bool, seed: UInt64) throws {
        let world = try reverted(to: .withLearners, seed: seed, autoReplace: false)
        let before = leadership(world)
        try runFirstAlone(world, starts: 5)
        for other: MemberID in [2, 3] {
            world.cluster.rejectConnections(from: isItsOwn ? other : 1, to: isItsOwn ? 1 : other)
        }
        world.partition([1], isCut: false)
        try world.wait("it stops", seconds: 20) { !world.first.isRunning }
        #expect(world.first.failure?.contains("went back in time") == true && leadership(world) == before)
    }

    @Test(arguments: seeds)
    func withoutAutoReplaceItNeverStartsAgain(seed: UInt64) throws {
        let world = try reverted(to: .alone, seed: seed, autoReplace: false)
        try world.start(1)
        try world.wait("it stops", seconds: 2) { !world.first.isRunning }
        world.partition([1], isCut: true)
        try world.start(1)
        #expect(!world.first.isRunning && world.first.failure?.contains("went back in time") == true)
        try world.wait("the report ends", seconds: 20) { world.forks(of: 2) + world.forks(of: 3) == [] }
        #expect(try world.first.disk.exists("/data/member/snap/db") && world.status(2)?.membership.members.count == 3)
    }

    @Test(arguments: seeds)
    func ifBothSidesHaveChangedBothReportItAndGoOn(seed: UInt64) throws {
        let world = try reverted(to: .alone, seed: seed)
        let before = leadership(world)
        try runFirstAlone(world, starts: 4)
        let learner = try world.addLearner()
        if seed.isMultiple(of: 2) { try world.promote(learner) }
        world.partition([1], isCut: false)
        try world.cluster.run(for: .seconds(30))
        #expect(
            world.forks(of: 1) == [.conflict, .conflict] && world.forks(of: 2) + world.forks(of: 3) == [.conflict, .conflict])
        #expect(leadership(world) == before && world.status(2)?.alarms == [])
        try world.write(1, at: 1, isDoomed: true)
        try world.write(30, at: 2)
        // A side that has no leader, and has forgotten the fork, does not follow the other.
        try world.cluster.stop(learner)
        try world.cluster.stop(1)
        try world.start(1)
        try world.cluster.run(for: .seconds(15))
        #expect(world.status(1)?.keyCount == 5 && world.forks(of: 1).contains(.conflict) && leadership(world) == before)
    }

    @Test(arguments: seeds)
    func aLeadersMessageInItsFirstTurnIsCheckedToo(seed: UInt64) throws {
        let world = try reverted(to: .alone, seed: seed, autoReplace: false)
        let status = try #require(world.status(2))
        try world.start(1)
        world.first.process?.inbox.messages = [Message(kind: .heartbeat, to: 1, from: status.leader, term: status.term)]
        try world.wait("it stops", seconds: 2) { !world.first.isRunning }
        #expect(world.first.failure?.contains("went back in time") == true)
    }

    @Test(arguments: seeds)
    func aFirstMemberWithoutDataCatchesUpThroughItsTimeAsOnlyVoter(seed: UInt64) throws {
        let world = try RevertedCluster(seed: seed) { $0.maximumAppendBytes = 4 << 10 }
        try world.startAndWait(1)
        try world.write(150, at: 1, bytes: 4_000)
        try world.addVoters(2)
        try world.cluster.wipe(1)
        try world.awaitLeader(among: [2, 3])
        world.first.initialMembers = []
        world.cluster.network.bandwidth = 40_000
        try world.start(1)
        try world.cluster.run(for: .seconds(15))
        #expect(world.status(1)?.isOnlyVoter == true)
        world.cluster.network.bandwidth = nil
        try world.expectHealth(voters: 3)
        #expect(!world.first.isGone)
    }

    @Test(arguments: [Image.alone, .withLearners], seeds)
    func itAlsoYieldsToEtcd(image: Image, seed: UInt64) throws {
        let world = try reverted(to: image, seed: seed, autoReplace: false, others: .etcd)
        let before = leadership(world)
        try runFirstAlone(world, starts: 5)
        world.partition([1], isCut: false)
        try world.wait("it stops", seconds: 15) { !world.first.isRunning }
        #expect(world.first.failure?.contains("went back in time") == true && leadership(world) == before)
    }

    /// With the last seed, the leader gets a reverted member's digest before it has compared their histories.
    @Test(arguments: [false, true], Array(seeds) + [1_799_423_003])
    func twoOfFiveThatWereAQuorumOfThreeBothStop(othersWereOff: Bool, seed: UInt64) throws {
        let world = try RevertedCluster(seed: seed, autoReplace: false)
        try world.startAndWait(1)
        try world.addVoters(2)
        for id: MemberID in [1, 2] { world.image(id) }
        try world.addVoters(2)
        try world.write(10, at: 1)
        for id: MemberID in [1, 2] { try world.revert(id) }
        try world.awaitLeader(among: [3, 4, 5])
        let term = world.status(3)?.term
        world.partition([1, 2], isCut: true)
        for _ in 0...seed % 4 {
            for id: MemberID in [1, 2] where world.cluster.member(id).isRunning { try world.cluster.stop(id) }
            for id: MemberID in [1, 2] { try world.start(id) }
            try world.awaitLeader(among: [1, 2])
        }
        try world.write(50, at: 1, isDoomed: true)
        for id: MemberID in [3, 4, 5] where othersWereOff { try world.cluster.stop(id) }
        world.partition([1, 2], isCut: false)
        for id: MemberID in [3, 4, 5] where othersWereOff {
            try world.start(id)
            try world.cluster.run(for: .seconds(3))
        }
        try world.wait("both stop", seconds: 15) { world.cluster.members.count(where: \.isRunning) == 3 }
        #expect(world.cluster.members.prefix(2).allSatisfy { $0.failure?.contains("went back in time") == true })
        #expect(othersWereOff || world.status(3)?.term == term)
        try world.write(1, at: 3)
        #expect(world.status(3)?.keyCount == world.acknowledged)
    }

    @Test(arguments: seeds)
    func aLearnerCatchesUpWithAnOnlyVoterThatItHasNeverHeardOf(seed: UInt64) throws {
        let world = try RevertedCluster(seed: seed)
        try world.startAndWait(1)
        try world.cluster.stop(world.addLearner())
        try world.addVoters(1)
        world.cluster.call(.takeLeadership, on: 3)
        try world.wait("the new voter leads") { world.status(3)?.role == .leader }
        try world.remove(1, at: 3)
        try world.write(3, at: 3)
        try world.cluster.run(for: .seconds(3))
        try world.start(2)
        try world.wait("it catches up", seconds: 1) { world.status(2)?.keyCount == 3 }
    }

    @Test(arguments: seeds)
    func anotherMembersNewAddressIsNoChangeOfTheRevertedSide(seed: UInt64) throws {
        let world = try reverted(to: .withLearners, seed: seed)
        let urls = ["http://m2:2380", "http://m2:12380"]
        try world.change(.update(2, peerURLs: urls), at: 2) { $0.contains { $0.peerURLs == urls } }
        try world.start(1)
        try world.expectHealth(voters: 3)
    }

    @Test(arguments: seeds)
    func aMemberThatMissedChangesCatchesUp(seed: UInt64) throws {
        let world = try RevertedCluster(seed: seed)
        try world.startAndWait(1)
        try world.addVoters(2)
        try world.addVoters(1)
        // It is cut off while it leads, or is down, and returns to a leader that it has never heard of.
        if seed.isMultiple(of: 2) { try world.cluster.stop(1) }
        world.partition([1], isCut: true)
        try world.awaitLeader(among: [2, 3, 4])
        try world.addVoters(1, at: 2)
        world.cluster.call(.takeLeadership, on: 5)
        try world.wait("the newest member leads") { world.status(5)?.role == .leader }
        try world.write(3, at: 5)
        world.partition([1], isCut: false)
        if !world.first.isRunning { try world.start(1) }
        try world.expectHealth(voters: 5)
        let events = world.cluster.members.flatMap(\.events)
        #expect(!world.first.isGone && !events.contains { if case .forkFound = $0 { true } else { false } })
    }
}
