import Addresses
import Balancing
import Host
import Testing

/// Pauses, distance and rejected connections.
@Suite struct RecoveryTests {
    private let seeds = World.endpoints(3)

    private func world(_ behaviour: World.Behaviour, _ settings: BalancingSettings = BalancingSettings(), seed: UInt64 = 1)
        -> World
    {
        var world = World(settings, seeds: seeds, seed: seed)
        world.run(3_000)
        for seed in seeds { world.behaviours[seed.address] = behaviour }
        return world
    }

    /// As calls do that wait for an endpoint. Returns the number of probes for each endpoint.
    private func insist(_ world: inout World, seconds: Int) -> Int {
        let before = world.probes
        for _ in 0..<seconds * 10 {
            for endpoint in world.view.endpoints { world.change { $0.suspect(endpoint.id, now: $1) } }
            world.run(100)
        }
        return (world.probes - before) / seeds.count
    }

    @Test func aPauseCostsOneProbeAndNoConnection() {
        var world = world(.hangs)
        #expect(insist(&world, seconds: 15) == 1)
        #expect(world.view.mayBePaused && world.disconnections == 0)
        world.forgetWhatHappened()
        for seed in seeds {
            world.behaviours[seed.address] = .works
            world.run(100)
        }
        world.run(600)
        #expect(world.view.endpoints.allSatisfy { $0.standing == .serving } && world.left.isEmpty)
    }

    @Test func silentConnectionsAreGivenUpInTheEnd() {
        var world = world(.hangs)
        let id = world.view.endpoints[0].id
        #expect(!world.view.keepsConnection(to: id, silentFor: .seconds(15), now: world.now))
        world.run(22_000)
        #expect(world.disconnections == 3)
        #expect([15, 60].map { world.view.keepsConnection(to: id, silentFor: .seconds($0), now: world.now) } == [true, false])
    }

    @Test(arguments: [false, true]) func distantMembersServeUnlessTheTimeoutIsSet(isSet: Bool) {
        var settings = BalancingSettings()
        (settings.isProbeTimeoutFixed, settings.isConnectTimeoutFixed) = (isSet, isSet)
        var world = world(.takes(1_300), settings)
        world.run(15_000)
        #expect(world.view.endpoints.allSatisfy { $0.standing == (isSet ? .down : .serving) })
        #expect(world.view.connectPatience == (isSet ? nil : .seconds(7)))
    }

    @Test func aSlowMemberGetsNoMoreTimeWhileAnotherIsFast() {
        var world = world(.takes(1_300))
        world.behaviours[seeds[0].address] = .works
        world.run(30_000)
        #expect(world.view.endpoints.map(\.standing) == [.serving, .down, .down] && world.left.count == 2)
    }

    @Test(arguments: [(ProbeFailure.rejected, 3...5), (.security, 3...5), (.garbled, 10...14), (.refused, 50...65)])
    func waitingCallsDoNotShortenTheBackoff(failure: ProbeFailure, probes: ClosedRange<Int>) {
        var world = world(.fails(failure))
        _ = insist(&world, seconds: 30)
        #expect(probes.contains(insist(&world, seconds: 60)))
        world.behaviours = [:]
        world.change { $0.credentialsChanged(now: $1) }
        world.run(400)
        #expect(world.view.endpoints.allSatisfy { $0.standing == .serving })
    }

    @Test func callsDialWithJitterUntilAProbeSucceeds() {
        var world = world(.refuses)
        world.run(2_000)
        let (down, id) = (world.view, world.view.endpoints[0].id)
        world.behaviours = [:]
        world.run(10_000)
        let lastDials = (0..<10).map { seed in
            var limiter = DialLimiter(seed: UInt64(seed))
            limiter.update(down)
            let dials = (0..<3_000).map { world.now + .milliseconds(10 * $0) }.filter { now in
                guard limiter.mayDial(id, now: now) else { return false }
                limiter.failed(id, wasAccepted: true, now: now)
                return true
            }
            #expect((12...15).contains(dials.count), "seed \(seed)")
            limiter.update(world.view)
            #expect((0..<5).allSatisfy { _ in limiter.mayDial(id, now: world.now) })
            return dials.last
        }
        #expect(Set(lastDials).count > 5)
    }

    @Test(arguments: [(3, 20...36), (2, 80...110)]) func probesAreRarerWhileAllMembersAreOverloaded(
        slow: Int, probes: ClosedRange<Int>
    ) {
        var settings = BalancingSettings()
        (settings.idleProbeInterval, settings.idleAfter) = (.seconds(30), .seconds(1_000))
        var world = world(.works, settings)
        for seed in seeds.prefix(slow) { world.behaviours[seed.address] = .takes(300) }
        let before = world.probes
        world.run(40_000)
        #expect(probes.contains(world.probes - before))
    }

    @Test func failuresFromBeforeARestartDoNotEject() {
        var world = world(.refuses)
        let id = world.view.endpoints[0].id
        for _ in 0..<4 { world.change { $0.requestFailed(id, successesBefore: 0, now: $1) } }
        world.run(100)
        world.behaviours = [:]
        world.run(3_000)
        world.change { $0.requestFailed(id, successesBefore: 0, now: $1) }
        #expect(world.view.isServing(id))
    }

    @Test func callsAvoidAnEndpointWhoseConnectionIsOverdue() {
        let world = world(.works)
        let ids = Set(world.view.endpoints.map(\.id))
        var picker = Picker(BalancingSettings(), seed: 1)
        picker.update(world.view)
        for overdue in [Set(ids.prefix(2)), ids, []] {
            let hasBetter = picker.avoid(overdue: overdue)
            let picked = Set((0..<100).compactMap { _ in picker.pick(.write, now: world.now) })
            #expect(hasBetter == (overdue != ids) && picked == (hasBetter ? ids.subtracting(overdue) : ids))
        }
    }
}
