import Balancing
import Host
import Testing

struct HeartbeatTests {
    private let addresses = World.endpoints(3).map(\.address)

    private func world(digest: String = "a", _ configure: (inout BalancingSettings) -> Void = { _ in }) -> World {
        var settings = BalancingSettings()
        (settings.reliesOnHeartbeats, settings.idleProbeInterval, settings.idleRefreshInterval) = (
            true, .seconds(30), .seconds(300)
        )
        configure(&settings)
        var world = World(settings, seeds: World.endpoints(3))
        world.membersDigest = digest
        world.listing = MemberListing(
            clusterID: World.cluster, members: zip(1..., addresses).map { .init(id: $0, clientAddresses: [$1]) })
        world.inUse = Set(addresses)
        world.run(heartbeats: 2)
        return world
    }

    @Test func heartbeatsReplaceProbesAndListsUntilTheMembersChange() {
        var world = world()
        let (probes, lists) = (world.probes, world.listers.count)
        world.run(heartbeats: 300)
        #expect(world.probes == probes && world.listers.count == lists && world.subscriptions == 3)
        world.membersDigest = "b"
        world.sendHeartbeats()
        world.run(1_000)
        #expect(world.listers.count == lists + 1)
    }

    @Test func etcdProbeFlagsAndTokensKeepTheirProbes() {
        let worlds = [world(digest: ""), world { $0.reliesOnHeartbeats = false }, world { $0.hasUser = true }]
        for (var world, expected) in zip(worlds, [170...190, 170...190, 6...6]) {
            let probes = world.probes
            world.run(heartbeats: 15)
            #expect(expected.contains(world.probes - probes))
        }
        #expect(worlds.map(\.subscriptions) == [0, 3, 3])
    }

    @Test(arguments: [true, false]) func aFrozenMemberIsLeftSoonerIfAPeerMissesIt(isMissed: Bool) {
        var world = world()
        world.behaviours[addresses[1]] = .hangs
        world.sendHeartbeats(silentMembers: isMissed ? [2] : [])
        world.run(1_000)
        #expect(world.standing(addresses[1]) == (isMissed ? .down : .serving))
        world.run(6_200)
        #expect(world.left.map(\.address) == [addresses[1]])
        #expect(world.monitor.unreachableMembers.map(\.address) == (isMissed ? [] : [addresses[1]]))
        world.sendHeartbeats()
        #expect(world.monitor.unreachableMembers.isEmpty == isMissed, "a member that returns gets time for a probe")
    }

    @Test func aPeersWordAloneTakesNoMemberOutOfService() {
        var world = world()
        let probes = world.probes
        for _ in 0..<5 {
            world.sendHeartbeats(silentMembers: [2])
            world.run(4_000)
        }
        #expect(world.left.isEmpty && world.probes == probes + 1)
    }

    @Test(arguments: [500, 1_100] as [Int64]) func onlyALastingLossOfTheLeaderMovesStreams(milliseconds: Int64) {
        var world = world()
        world.behaviours[addresses[1]] = .hasNoLeader
        for _ in 0..<3 { world.sendHeartbeats() }
        #expect(world.standing(addresses[1]) == .noLeader)
        world.run(milliseconds)
        world.behaviours = [:]
        world.sendHeartbeats()
        #expect(world.standing(addresses[1]) == .serving)
        #expect(world.left.map(\.reason) == (milliseconds > 1_000 ? [.noLeader] : []))
    }

    @Test func anIdleProxyProbesBeforeItForwards() {
        var world = world()
        world.run(heartbeats: 2)
        world.behaviours[addresses[1]] = .hangs
        world.change { $0.sawTraffic(now: $1) }
        #expect(world.view.endpoints.map(\.isIdle) == [true, true, true])
        world.run(10)
        #expect(world.view.endpoints.map(\.isIdle) == [false, true, false])
    }

    @Test func aRefusedStreamBringsProbesBackAndIsTriedRarely() throws {
        var world = world()
        let (id, probes) = (try #require(world.id(addresses[0])), world.probes)
        world.change { $0.heartbeatsEnded(id, wasRefused: true, now: $1) }
        world.run(heartbeats: 7)
        #expect(world.subscriptions == 3 && world.probes > probes + 23)
        world.run(heartbeats: 1)
        #expect(world.subscriptions == 4)
        world.change { $0.heartbeatsEnded(id, wasRefused: true, now: $1) }
        world.change { $0.connectionLost(id, now: $1) }
        world.run(1_500)
        #expect(world.subscriptions == 5, "the member may have been upgraded")
    }

    @Test func anEjectionEndsAlthoughHeartbeatsArrive() throws {
        var world = world()
        let id = try #require(world.id(addresses[0]))
        for _ in 0..<5 { world.change { $0.requestFailed(id, successesBefore: 0, now: $1) } }
        world.run(heartbeats: 1)
        #expect(world.standing(addresses[0]) == .ejected)
        world.run(heartbeats: 1)
        #expect(world.standing(addresses[0]) == .serving)
    }
}
