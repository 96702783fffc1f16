import Addresses
import Host
import Testing

@testable import Balancing

/// What many proxies together cost the members.
@Suite struct FleetTests {
    private let seeds = World.endpoints(3)

    private func idleWorld(seed: UInt64 = 1) -> World {
        var settings = BalancingSettings()
        (settings.idleProbeInterval, settings.idleRefreshInterval) = (.seconds(30), .seconds(300))
        var world = World(settings, seeds: seeds, seed: seed)
        world.listing = listing(of: [0, 1, 2])
        world.run(45_000)
        return world
    }

    private func listing(of indices: [Int]) -> MemberListing {
        MemberListing(
            clusterID: World.cluster, members: indices.map { .init(id: UInt64($0 + 1), clientAddresses: [seeds[$0].address]) })
    }

    @Test func anIdleProxyProbesAndListsRarely() {
        var world = idleWorld()
        let (probes, lists) = (world.probes, world.listers.count)
        world.run(3_000_000)
        #expect((270...330).contains(world.probes - probes) && (7...14).contains(world.listers.count - lists))
    }

    @Test func aProxyWithTrafficListsAtTheRegularInterval() {
        var world = idleWorld()
        let lists = world.listers.count
        for _ in 0..<120 {
            world.change { $0.sawTraffic(now: $1) }
            world.run(2_500)
        }
        #expect((9...11).contains(world.listers.count - lists))
    }

    @Test func anEndpointWithOpenStreamsIsProbedAsOftenAsWithTraffic() {
        var world = idleWorld()
        world.inUse = [seeds[0].address]
        world.change { $0.sawTraffic(now: $1) }
        world.run(60_000)
        #expect(world.view.endpoints.map(\.isIdle) == [false, true, true])
        world.behaviours[seeds[0].address] = .hangs
        world.run(2_300)
        #expect(world.left.map(\.reason) == [.hung])
    }

    @Test func theFirstRequestWaitsForProbesAndAvoidsAHungMember() throws {
        var world = idleWorld()
        var (gate, picker) = (WakeGate(BalancingSettings()), Picker(BalancingSettings(), seed: 1))
        world.behaviours[seeds[0].address] = .hangs
        gate.update(world.view)
        #expect(gate.isClosed)
        world.change { $0.sawTraffic(now: $1) }
        world.run(10)
        gate.update(world.view)
        #expect(gate.isClosed)
        gate.patienceEnded()
        picker.update(world.view)
        let picked = Set((0..<50).compactMap { _ in picker.pick(.write, now: world.now) })
        #expect(!gate.isClosed && picked == Set(seeds[1...].compactMap { world.id($0.address) }))
        world.run(20_000)
        gate.update(world.view)
        #expect(gate.isClosed, "idle again")
    }

    @Test func aStatusRequestAndALostConnectionAreNotLeftToTheIdleInterval() throws {
        var world = idleWorld()
        world.behaviours[seeds[0].address] = .refuses
        let id = try #require(world.id(seeds[0].address))
        world.change { $0.connectionLost(id, now: $1) }
        world.run(10)
        #expect(world.view.endpoints.map(\.standing) == [.down, .serving, .serving])
        for seed in seeds { world.behaviours[seed.address] = .refuses }
        world.run(1_000)
        world.change { $0.refreshStatus(now: $1) }
        #expect(!world.monitor.hasCurrentStatus(now: world.now) && !world.monitor.isCertainlyServing(now: world.now))
        world.run(10)
        #expect(world.monitor.hasCurrentStatus(now: world.now) && !world.monitor.isServing)
    }

    @Test func memberListsAreAskedOfAllMembers() {
        let asked = (1...60).flatMap { idleWorld(seed: $0).listers.suffix(1) }
        #expect(Dictionary(grouping: asked) { $0 }.values.filter { $0.count >= 10 }.count == 3)
    }

    @Test func aConfiguredEndpointIsAFormerMemberOnceItIsDownAndUnlisted() {
        var world = idleWorld()
        world.behaviours[seeds[2].address] = .refuses
        world.run(40_000)
        #expect(!world.monitor.status(now: world.now).contains { $0.isFormerMember })
        world.listing = listing(of: [0, 1])
        world.run(500_000)
        #expect(world.monitor.status(now: world.now).map(\.isFormerMember) == [false, false, true])
    }

    @Test(arguments: [("", 1, false), ("", 2, true), ("quorate", 2, false), ("quorate", 3, true)])
    func onlyAMemberThatCanReportItsWritesVouchesForThem(digest: String, failing: Int, isReported: Bool) {
        var world = World(BalancingSettings(), seeds: seeds, seed: 1)
        world.membersDigest = digest
        for seed in seeds.prefix(failing) { world.writeProblems[seed.address] = "they time out" }
        world.run(10_000)
        #expect((world.monitor.writeProblem != nil) == isReported)
    }

    @Test(arguments: [true, false])
    func anAddressThatNeverRespondedCountsOnlyWhileItIsListed(isListed: Bool) {
        var world = World(BalancingSettings(), seeds: seeds, seed: 1)
        world.behaviours[seeds[2].address] = .refuses
        world.listing = listing(of: isListed ? [0, 1, 2] : [0, 1])
        world.run(10_000)
        #expect(world.monitor.status(now: world.now).map(\.isFormerMember) == [false, false, !isListed])
    }

    @Test(arguments: [World.Behaviour.isStarting, .passesHealthCheck])
    func aMemberWhoseLastResponseHadNoIDBecomesAFormerMemberToo(last: World.Behaviour) {
        var world = idleWorld()
        world.behaviours[seeds[2].address] = last
        world.run(60_000)
        world.behaviours[seeds[2].address] = .refuses
        world.listing = listing(of: [0, 1])
        world.run(500_000)
        #expect(world.monitor.status(now: world.now).map(\.isFormerMember) == [false, false, true])
    }

    @Test func aConfiguredEndpointIsAFormerMemberOnceItsMemberRespondsElsewhere() throws {
        var world = idleWorld()
        let moved = try EndpointAddress("http://10.9.9.9:2379")
        world.memberIDs[moved] = 3
        world.behaviours = [seeds[2].address: .refuses, moved: .refuses]
        world.listing = MemberListing(
            clusterID: World.cluster, members: listing(of: [0, 1]).members + [.init(id: 3, clientAddresses: [moved])])
        world.run(500_000)
        #expect(world.monitor.status(now: world.now).map(\.isFormerMember) == [false, false, false, false])
        world.behaviours[moved] = .works
        world.run(60_000)
        #expect(world.monitor.status(now: world.now).map(\.isFormerMember) == [false, false, true, false])
    }

    @Test func aConfiguredEndpointOfAReplacedClusterIsAFormerMemberOnceItIsDown() {
        var world = idleWorld()
        let successor: UInt64 = 0xc2
        world.behaviours[seeds[0].address] = .inSuccessor(successor, of: [World.cluster])
        world.behaviours[seeds[1].address] = .refuses
        world.listing = MemberListing(clusterID: successor, members: [.init(id: 1, clientAddresses: [seeds[0].address])])
        world.run(500_000)
        let status = world.monitor.status(now: world.now)
        #expect(status.map(\.standing) == [.serving, .forbidden, .forbidden])
        #expect(status.map(\.isFormerMember) == [false, true, false])
    }

    @Test func loginsAreSpreadAndComeSoonerWhenNoMemberAcceptsTheToken() {
        let start = Instant(nanoseconds: 0) + .seconds(60)
        func waiting(after seconds: Int64, refusedBy members: [Int]) -> Int {
            (0..<1_000).count { seed in
                var schedule = LoginSchedule<Int>(refreshInterval: .seconds(30), seed: UInt64(seed))
                schedule.tokenChanged(hasToken: true, now: Instant(nanoseconds: 0))
                for member in 0..<3 { schedule.accepted(by: member) }
                for member in members { schedule.refused(by: member, now: start) }
                return schedule.isWaiting(for: 0, now: start + .seconds(seconds))
            }
        }
        #expect((870...930).contains(waiting(after: 60, refusedBy: [0])) && waiting(after: 600, refusedBy: [0]) == 0)
        #expect(
            (450...550).contains(waiting(after: 60, refusedBy: [0, 1, 2])) && waiting(after: 120, refusedBy: [0, 1, 2]) == 0)
        #expect(waiting(after: 0, refusedBy: [1]) == 0)
    }

    @Test func aNewTokenThatIsRefusedIsTriedAgainWithoutALogin() {
        let start = Instant(nanoseconds: 0)
        var schedule = LoginSchedule<Int>(refreshInterval: .seconds(30), seed: 1)
        schedule.tokenChanged(hasToken: true, now: start)
        schedule.accepted(by: 0)
        let soon = start + .seconds(1)
        for member in [1, 2] {
            schedule.refused(by: member, now: soon)
            #expect(schedule.postponesLogin(at: member, now: soon) && !schedule.isWaiting(for: member, now: soon))
        }
        schedule.accepted(by: 1)
        #expect(!schedule.postponesLogin(at: 1, now: soon))
        // A member that still refuses it later has lost it.
        let later = start + .seconds(10)
        schedule.refused(by: 2, now: later)
        #expect(schedule.isWaiting(for: 2, now: later) && !schedule.postponesLogin(at: 2, now: later + .seconds(600)))
    }

    @Test(arguments: [1, 2, 10, 900])
    func streamsEndUpEvenAcrossAFleet(streamsPerProxy: Int) {
        let targets = (1...3).map { EndpointID(rawValue: $0) }
        var total: [EndpointID: Int] = [:]
        for proxy in 0..<(900 / streamsPerProxy) {
            var placement = StreamPlacement(period: .seconds(180), seed: UInt64(proxy))
            _ = placement.update(targets: targets)
            var watchers: [EndpointID: Int] = [:]
            for _ in 0..<streamsPerProxy { watchers[placement.target(among: watchers)!, default: 0] += 1 }
            total.merge(watchers, uniquingKeysWith: +)
        }
        #expect(total.count == 3 && total.values.allSatisfy { (260...340).contains($0) })
    }

    @Test func onlyAMemberThatWasLeftOrIsNewCausesAReview() {
        let targets = (1...3).map { EndpointID(rawValue: $0) }
        var placement = StreamPlacement(period: .seconds(180), seed: 1)
        var reviews = [targets, [], targets].map { placement.update(targets: $0) }
        placement.endpointLeft(targets[0])
        reviews += [Array(targets[1...]), targets].map { placement.update(targets: $0) }
        #expect(reviews == [true, false, false, false, true])
    }
}
