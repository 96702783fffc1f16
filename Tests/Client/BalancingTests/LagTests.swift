import Addresses
import Balancing
import Host
import Testing

/// Members that answer their probes, and complete linearizable reads slowly or not at all. With the shipped timeouts.
@Suite struct LagTests {
    private let addresses = World.endpoints(3).map(\.address)

    private func makeWorld(heartbeats: Bool = false, _ change: (inout BalancingSettings) -> Void = { _ in }) -> World {
        var settings = BalancingSettings()
        settings.reliesOnHeartbeats = heartbeats
        change(&settings)
        var world = World(settings, seeds: World.endpoints(3))
        if heartbeats { world.membersDigest = "members" }
        world.run(heartbeats: 2)
        return world
    }

    /// Calls wait at these endpoints all the while, unless they are ejected.
    private func run(_ world: inout World, _ milliseconds: Int64, lateAt indices: [Int] = [0]) {
        for _ in 0..<(milliseconds / 125) {
            for endpoint in indices.map({ world.view.endpoints[$0] }) where endpoint.standing == .serving {
                world.change { $0.callIsLate(endpoint.id, by: nil, now: $1) }
            }
            world.run(125)
        }
    }

    private func standings(_ world: World) -> [Standing] { world.view.endpoints.map(\.standing) }
    private func ejections(_ world: World) -> Int {
        world.events.count { if case .lagging(_, _, isNew: true) = $0 { true } else { false } }
    }

    @Test(arguments: [World.ReadBehaviour.hangs, .ends(.failed)])
    func aStalledMemberIsLeftUntilItsReadsPassAgain(behaviour: World.ReadBehaviour) {
        var world = makeWorld()
        world.readBehaviours[addresses[0]] = behaviour
        run(&world, 1_250)
        #expect(standings(world) == [.ejected, .serving, .serving])
        world.run(2_500)
        #expect(world.left.last?.reason == .stalled)
        world.run(1_000)
        #expect(world.left.last?.reason == .failing)
        #expect(
            world.events.contains { if case .lagging(_, let reason, _) = $0 { reason.contains("not complete") } else { false } })
        #expect(world.monitor.status(now: world.now)[0].problem?.contains("does not complete linearizable reads") == true)
        let reads = world.reads
        world.run(120_000)
        #expect(standings(world) == [.ejected, .serving, .serving] && ejections(world) == 1)
        #expect(world.reads - reads < 40, "only the stalled member is read, and rarely")
        world.readBehaviours = [:]
        world.run(4_000)
        #expect(world.standing(addresses[0]) == .ejected)
        world.run(6_500)
        #expect(standings(world) == [.serving, .serving, .serving])
        let quiet = world.reads
        world.run(60_000)
        #expect(world.reads == quiet)
    }

    @Test func aSlowMemberIsLeftOnlyByCallsThatLoseNothing() {
        var world = makeWorld()
        world.readBehaviours[addresses[0]] = .takes(400)
        run(&world, 1_000)
        #expect(standings(world) == [.ejected, .serving, .serving])
        world.run(60_000)
        #expect(world.left.map(\.reason) == [.slow] && world.standing(addresses[0]) == .ejected)
    }

    @Test(arguments: [(suspect: 90, others: 1), (400, 50), (900, 100), (3_000, 3_000)] as [(Int64, Int64)])
    func aMemberHasToBeBothSlowAndTenTimesSlower(suspect: Int64, others: Int64) {
        var world = makeWorld()
        for address in addresses { world.readBehaviours[address] = .takes(address == addresses[0] ? suspect : others) }
        run(&world, 30_000)
        #expect(world.reads > 0 && ejections(world) == 0 && world.left.isEmpty)
    }

    @Test func aLongerProbeTimeoutAcceptsASlowerMember() {
        var world = makeWorld { $0.probeTimeout = .seconds(5) }
        world.readBehaviours[addresses[0]] = .takes(400)
        run(&world, 10_000)
        #expect(world.reads > 0 && ejections(world) == 0)
    }

    @Test(arguments: [false, true]) func aBulkTransferExcusesOnlyASlowLink(isLinkSlow: Bool) {
        var world = makeWorld()
        world.readBehaviours[addresses[0]] = .takes(400)
        if isLinkSlow { world.behaviours[addresses[0]] = .takes(400) }
        let id = world.view.endpoints[0].id
        for _ in 0..<40 {
            world.change { $0.sawBulkTransfer(id, now: $1) }
            run(&world, 125)
        }
        #expect(ejections(world) == (isLinkSlow ? 0 : 1))
        run(&world, 2_500)
        #expect(ejections(world) == 1)
    }

    @Test(arguments: [false, true]) func aMemberWhoseLinkLosesLargePacketsIsLeftAndStaysOut(isResponseStuckHalfway: Bool) {
        var world = makeWorld()
        world.readBehaviours[addresses[0]] = .hangsIfPadded
        let id = world.view.endpoints[0].id
        // Probes wait behind the lost packet, as they would on a full link.
        if isResponseStuckHalfway { world.behaviours[addresses[0]] = .takes(60) }
        for _ in 0..<12 {
            if isResponseStuckHalfway { world.change { $0.sawBulkTransfer(id, now: $1) } }
            run(&world, 125)
        }
        #expect(standings(world) == [.ejected, .serving, .serving])
        world.run(60_000)
        #expect(standings(world) == [.ejected, .serving, .serving])
        world.readBehaviours = [:]
        world.run(15_000)
        #expect(standings(world) == [.serving, .serving, .serving])
    }

    @Test func paddingThatIsSlowEverywhereEjectsNobody() {
        var world = makeWorld()
        for address in addresses { world.readBehaviours[address] = .takesIfPadded(1_500) }
        run(&world, 30_000)
        #expect(world.reads > 0 && ejections(world) == 0)
    }

    @Test(arguments: [false, true]) func aMemberThatReturnsFromAPartitionServesOnlyWhenItCompletesReads(isStillCutFromPeers: Bool)
    {
        var world = makeWorld()
        world.behaviours[addresses[0]] = .hangs
        world.run(10_000)
        world.behaviours = [:]
        if isStillCutFromPeers { world.readBehaviours[addresses[0]] = .hangs }
        var seen: Set<Standing?> = []
        for _ in 0..<400 {
            world.run(10)
            seen.insert(world.standing(addresses[0]))
        }
        #expect(seen.contains(.serving) != isStillCutFromPeers)
        #expect(ejections(world) == (isStillCutFromPeers ? 1 : 0))
    }

    @Test func theOnlyMemberThatReturnsServesWithoutARead() {
        var world = makeWorld()
        for address in addresses { world.behaviours[address] = .hangs }
        world.run(10_000)
        world.behaviours[addresses[0]] = .works
        world.readBehaviours[addresses[0]] = .hangs
        world.run(1_000)
        #expect(standings(world) == [.serving, .down, .down])
    }

    @Test func aMemberJustBelowTheLimitDoesNotReturn() {
        var world = makeWorld()
        world.readBehaviours[addresses[0]] = .takes(160)
        run(&world, 1_000)
        world.readBehaviours[addresses[0]] = .takes(130)
        world.run(30_000)
        #expect(world.standing(addresses[0]) == .ejected)
    }

    @Test func aLaggingMemberThatServesIsStillEjectedForFailures() {
        var world = makeWorld()
        world.readBehaviours[addresses[0]] = .takes(400)
        run(&world, 2_000)
        for address in addresses[1...] { world.behaviours[address] = .refuses }
        world.run(1_500)
        let id = world.view.endpoints[0].id
        for _ in 0..<5 { world.change { $0.requestFailed(id, successesBefore: 0, now: $1) } }
        #expect(world.standing(addresses[0]) == .ejected)
    }

    @Test func oneHiccupEjectsNobody() {
        var world = makeWorld()
        world.readBehaviours[addresses[0]] = .hangs
        run(&world, 750)
        world.readBehaviours = [:]
        world.run(10_000)
        #expect(ejections(world) == 0 && world.left.isEmpty)
    }

    @Test(arguments: [World.ReadBehaviour.hangs, .ends(.failed)], [0, 125, 500] as [Int64])
    func anElectionEjectsNobody(behaviour: World.ReadBehaviour, lastMemberWaitsFor: Int64) {
        var world = makeWorld()
        for address in addresses { world.readBehaviours[address] = behaviour }
        run(&world, 1_750, lateAt: [0, 1, 2])
        world.readBehaviours = [addresses[0]: behaviour]
        run(&world, lastMemberWaitsFor, lateAt: [0, 1, 2])
        world.readBehaviours = [:]
        run(&world, 10_000, lateAt: [0, 1, 2])
        #expect(ejections(world) == 0 && world.left.isEmpty)
    }

    @Test(arguments: [false, true]) func aStalledLeaderIsLeftSoonAfterTheElection(isProbeStuck: Bool) {
        var world = makeWorld()
        for address in addresses { world.readBehaviours[address] = .hangs }
        if isProbeStuck {
            world.behaviours[addresses[0]] = .hangs
            world.isHeard = [addresses[0]]
            world.acknowledgesChecks = [addresses[0]]
        }
        run(&world, 1_750, lateAt: [0, 1, 2])
        world.readBehaviours = [addresses[0]: .hangs]
        run(&world, 1_375)
        #expect(standings(world) == [.ejected, .serving, .serving])
    }

    @Test(arguments: [300, 600] as [Int64], [6_000, 6_375, 6_750] as [Int64])
    func aSlowLeaderIsLeftSoonAfterItHasGivenWay(readsTake: Int64, leadsFor: Int64) {
        var world = makeWorld()
        for address in addresses { (world.readBehaviours[address], world.terms[address]) = (.takes(readsTake), 2) }
        run(&world, leadsFor, lateAt: [0, 1, 2])
        #expect(ejections(world) == 0)
        for address in addresses { world.terms[address] = 3 }
        world.readBehaviours = [addresses[0]: .takes(readsTake)]
        run(&world, 4_000)
        #expect(standings(world) == [.ejected, .serving, .serving])
    }

    @Test func aBulkTransferDoesNotExcuseALinkThatWasSlowWithoutIt() {
        var world = makeWorld()
        for address in addresses { (world.readBehaviours[address], world.terms[address]) = (.takes(400), 2) }
        world.behaviours[addresses[0]] = .takes(300)
        run(&world, 6_000, lateAt: [0, 1, 2])
        for address in addresses { world.terms[address] = 3 }
        world.readBehaviours = [addresses[0]: .takes(400)]
        let id = world.view.endpoints[0].id
        for _ in 0..<40 {
            world.change { $0.sawBulkTransfer(id, now: $1) }
            run(&world, 125)
        }
        #expect(standings(world) == [.ejected, .serving, .serving])
    }

    @Test func shortDeadlinesCostFewReadsAndEjectNobody() {
        var world = makeWorld()
        run(&world, 60_000)
        #expect(ejections(world) == 0 && (1..<100).contains(world.reads), "\(world.reads)")
    }

    @Test func aSlowClusterGetsFewReads() {
        var world = makeWorld()
        for address in addresses { world.readBehaviours[address] = .takes(1_500) }
        run(&world, 60_000, lateAt: [0, 1, 2])
        #expect(world.reads < 3 * 16, "\(world.reads)")
        world.run(10_000)
        let reads = world.reads
        world.run(60_000)
        #expect(world.reads == reads, "reads do not keep each other going")
    }

    @Test func theUsualWaitOfADistantClusterCausesNoReads() {
        var world = makeWorld()
        for address in addresses { world.readBehaviours[address] = .takes(200) }
        let id = world.view.endpoints[0].id
        for _ in 0..<20 {
            world.change { $0.callIsLate(id, by: .milliseconds(250), now: $1) }
            world.run(2_000)
        }
        #expect(world.reads == 3)
    }

    @Test func aFlappingMemberStaysOut() {
        var world = makeWorld()
        for _ in 0..<10 {
            world.behaviours[addresses[0]] = .hangs
            run(&world, 2_000)
            world.behaviours = [:]
            run(&world, 2_000)
            #expect(world.standing(addresses[0]) != .serving)
        }
    }

    @Test func aSlowMemberServesWhenNoOtherDoes() {
        var world = makeWorld()
        world.readBehaviours[addresses[0]] = .takes(400)
        run(&world, 2_000)
        for address in addresses[1...] { world.behaviours[address] = .refuses }
        world.run(1_500)
        #expect(standings(world) == [.serving, .down, .down])
    }

    @Test func theLastMemberThatWorksIsUsedAtOnce() {
        var world = makeWorld()
        world.readBehaviours[addresses[0]] = .hangs
        run(&world, 2_000)
        world.readBehaviours = [addresses[1]: .hangs, addresses[2]: .hangs]
        run(&world, 4_000, lateAt: [1, 2])
        #expect(standings(world) == [.serving, .ejected, .ejected])
    }

    @Test(arguments: [false, true]) func aMemberThatFallsBehindIsFoundWithoutCalls(heartbeats: Bool) {
        var world = makeWorld(heartbeats: heartbeats)
        world.readBehaviours[addresses[0]] = .hangs
        world.revisions = [addresses[0]: 7, addresses[1]: 9, addresses[2]: 9]
        world.run(heartbeats: 2)
        world.run(1_250)
        #expect(standings(world) == [.ejected, .serving, .serving])
    }

    @Test func aMemberThatItsPeersMissIsFoundWithoutCalls() {
        var world = makeWorld(heartbeats: true)
        world.readBehaviours[addresses[0]] = .hangs
        world.sendHeartbeats(silentMembers: [1])
        world.run(1_250)
        #expect(standings(world) == [.ejected, .serving, .serving])
    }

    @Test func aHigherTermOrRevisionDrawsNoTraffic() {
        var world = makeWorld()
        world.terms = [addresses[0]: 90, addresses[1]: 3, addresses[2]: 3]
        world.revisions = [addresses[0]: 900, addresses[1]: 9, addresses[2]: 9]
        world.readBehaviours[addresses[0]] = .hangs
        world.run(30_000)
        #expect(standings(world).dropFirst() == [.serving, .serving])
        run(&world, 2_500)
        #expect(standings(world) == [.ejected, .serving, .serving])
    }

    /// Its probes wait in the same queue.
    @Test func aReadBehindWatchEventsEjectsNobody() {
        var world = makeWorld()
        world.revisions = [addresses[0]: 7, addresses[1]: 9, addresses[2]: 9]
        world.behaviours[addresses[0]] = .takes(1_500)
        world.isHeard = [addresses[0]]
        world.run(30_000)
        #expect(world.reads > 3 && ejections(world) == 0)
    }

    @Test(arguments: [ReadResult.unsupported, .inconclusive]) func aReadThatShowsNothingEjectsNobody(result: ReadResult) {
        var world = makeWorld()
        world.readBehaviours[addresses[0]] = .ends(result)
        run(&world, 20_000)
        #expect(world.reads > 0 && ejections(world) == 0)
    }

    @Test(arguments: [false, true]) func anEjectionEndsIfItsEndpointCanNoLongerBeRead(refusesStatus: Bool) {
        var world = makeWorld()
        world.readBehaviours[addresses[0]] = .hangs
        run(&world, 2_000)
        if refusesStatus {
            world.behaviours[addresses[0]] = .passesHealthCheck
        } else {
            world.readBehaviours[addresses[0]] = .ends(.unsupported)
        }
        world.run(3_000)
        #expect(world.standing(addresses[0]) == .serving)
    }

    @Test func otherKindsOfProbeSendNoReads() {
        var world = makeWorld { $0.identifiesClusters = false }
        run(&world, 2_000)
        #expect(world.reads == 0)
    }

    @Test func failuresWithoutALeaderDoNotOutlastTheElection() {
        var world = makeWorld()
        for address in addresses { world.behaviours[address] = .hasNoLeader }
        world.run(2_000)
        for endpoint in world.view.endpoints {
            for _ in 0..<10 { world.change { $0.requestFailed(endpoint.id, successesBefore: 0, now: $1) } }
        }
        world.behaviours = [:]
        world.run(1_500)
        #expect(standings(world) == [.serving, .serving, .serving])
    }
}
