import Addresses
import Balancing
import Host
import Testing

/// With the shipped timeouts.
@Suite struct NetworkBreakTests {
    private let addresses = World.endpoints(3).map(\.address)

    /// Only a waiting call causes a probe, so the other endpoints still count as serving when the first one is late.
    private func quietWorld(seed: UInt64 = 1) -> World {
        var settings = BalancingSettings()
        settings.reliesOnHeartbeats = true
        var world = World(settings, seeds: World.endpoints(3), seed: seed)
        world.membersDigest = "members"
        world.run(heartbeats: 3)
        return world
    }

    private func suspectFirst(_ world: inout World) {
        let id = world.view.endpoints[0].id
        world.change { $0.suspect(id, now: $1) }
    }

    @Test(arguments: [World.Behaviour.hangs, .refuses], 1...5 as ClosedRange<UInt64>)
    func nothingIsGivenUpWhileAllAreSilent(behaviour: World.Behaviour, seed: UInt64) {
        var world = quietWorld(seed: seed)
        for address in addresses { world.behaviours[address] = behaviour }
        suspectFirst(&world)
        world.run(25_000)
        #expect(world.view.leaderlessSince != nil && world.view.noLeaderReportedSince == nil)
        world.behaviours = [:]
        world.run(10_000)
        #expect(world.left.allSatisfy { !$0.reason.memberIsSilent }, "\(world.left)")
        #expect(world.view.endpoints.allSatisfy { $0.standing == .serving })
    }

    @Test func oneSilentMemberIsLeftAtItsFirstTimeout() {
        var world = quietWorld()
        world.behaviours[addresses[0]] = .hangs
        suspectFirst(&world)
        world.run(1_000)
        #expect(world.left.map(\.reason) == [.hung])
    }

    /// TCP's retransmissions come after 0.2, 0.6, 1.4, 3.0 and 6.2 s.
    @Test(arguments: [(700, 1_400), (1_500, 3_000), (3_100, 6_200)] as [(Int64, Int64)])
    func aConnectionThatRecoversLaterKeepsItsWrites(others: Int64, first: Int64) {
        var world = quietWorld()
        for address in addresses { world.behaviours[address] = .hangs }
        suspectFirst(&world)
        world.run(others)
        world.behaviours = [addresses[0]: .hangs]
        world.run(first - others)
        world.behaviours = [:]
        world.run(2_000)
        #expect(world.left.map(\.reason) == [.delayed])
    }

    @Test func aMemberThatStaysSilentAfterABreakIsLeft() {
        var world = quietWorld()
        for address in addresses { world.behaviours[address] = .hangs }
        suspectFirst(&world)
        world.run(15_000)
        world.behaviours = [addresses[0]: .hangs]
        world.run(5_100)
        #expect(world.left.map(\.reason) == [.delayed, .hung])
    }

    /// While it alone responds, its probes have the longest timeout. The others return at several phases of such a probe.
    @Test(arguments: 20...26 as ClosedRange<Int64>)
    func aVerySlowLastResortIsLeftWhenTheOthersReturn(outageSeconds: Int64) {
        var world = World(
            seeds: World.endpoints(3), behaviours: [addresses[0]: .takes(6_000), addresses[1]: .refuses, addresses[2]: .refuses])
        world.run(1_000 * outageSeconds)
        world.behaviours = [addresses[0]: .takes(6_000)]
        for _ in 0..<100 where !world.monitor.isServing { world.run(100) }
        world.run(1_500)
        #expect(world.left.contains { $0.address == addresses[0] })
    }

    @Test func aMemberThatFallsSilentAfterLosingItsLeaderIsLeftAgain() {
        var world = World(seeds: World.endpoints(3))
        for behaviour in [World.Behaviour.hasNoLeader, .hangs] {
            world.behaviours[addresses[0]] = behaviour
            world.run(5_000)
        }
        #expect(world.left.map(\.reason) == [.noLeader, .hung])
    }

    @Test func aConnectionOutlastsABreakThatLeavesNoRoute() {
        var world = quietWorld()
        for address in addresses { world.behaviours[address] = .refuses }
        world.run(25_000)
        #expect(world.view.keepsConnection(to: world.view.endpoints[0].id, silentFor: .seconds(25), now: world.now))
    }

    @Test func aConnectionMayStaySilentForTwiceTheBreak() {
        var world = quietWorld()
        for address in addresses { world.behaviours[address] = .hangs }
        suspectFirst(&world)
        world.run(13_000)
        world.behaviours = [:]
        let kept = [Int64(26), 28].map { seconds in
            world.run(seconds == 26 ? 13_000 : 2_000)
            return world.view.keepsConnection(to: world.view.endpoints[0].id, silentFor: .seconds(seconds), now: world.now)
        }
        #expect(kept == [true, false])
    }

    @Test(arguments: [World.Behaviour.hasNoLeader, .isStarting])
    func onlyARunningMemberReportsThatThereIsNoLeader(behaviour: World.Behaviour) {
        var world = World(seeds: World.endpoints(3))
        world.run(1_000)
        world.behaviours = [addresses[0]: .hangs, addresses[1]: .refuses, addresses[2]: behaviour]
        world.run(5_000)
        #expect(world.view.leaderlessSince != nil && (world.view.noLeaderReportedSince != nil) == (behaviour == .hasNoLeader))
    }
}
