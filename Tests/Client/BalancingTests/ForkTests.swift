import Addresses
import Balancing
import Host
import Testing

/// The first of three members leads a second cluster with the same ID. An empty digest stands for etcd, which reports none.
@Suite struct ForkTests {
    private let seeds = World.endpoints(3)
    private var first: EndpointAddress { seeds[0].address }
    private var others: [EndpointAddress] { seeds.dropFirst().map(\.address) }

    private func listing(_ count: Int) -> MemberListing {
        let members = seeds.prefix(count).enumerated().map {
            MemberListing.Member(id: UInt64($0 + 1), clientAddresses: [$1.address])
        }
        return MemberListing(clusterID: World.cluster, members: members)
    }

    private func started(digest: String, seedCount: Int = 3) -> World {
        let ids = Dictionary(uniqueKeysWithValues: seeds.enumerated().map { ($1.address, UInt64($0 + 1)) })
        var world = World(seeds: Array(seeds.prefix(seedCount)), memberIDs: ids, leaderID: 2)
        world.membersDigest = digest
        world.listing = listing(3)
        world.inUse = Set(seeds.map(\.address))
        world.run(3_000)
        return world
    }

    private func revertFirst(_ world: inout World) {
        world.behaviours[first] = .refuses
        world.run(2_000)
        world.forks[first] = world.membersDigest.isEmpty ? "" : "alone"
        world.behaviours[first] = .works
    }

    private func expectNeverUsed(_ world: inout World, seconds: Int, sourceLocation: SourceLocation = #_sourceLocation) {
        var standings: Set<Standing?> = []
        for _ in 0..<seconds * 100 {
            world.run(10)
            standings.insert(world.standing(first))
        }
        #expect(
            standings.isSubset(of: [.down, .unproven, .forbidden]) && world.standing(first) == .forbidden,
            sourceLocation: sourceLocation)
    }

    @Test(arguments: ["three", ""], [UInt64(1), 9])
    func aRevertedHostIsNeverUsedWhateverItsTerm(digest: String, term: UInt64) {
        var world = started(digest: digest)
        world.terms = [first: term, others[0]: 5, others[1]: 5]
        revertFirst(&world)
        expectNeverUsed(&world, seconds: 20)
        #expect(others.allSatisfy { world.standing($0) == .serving })
        #expect(world.monitor.status(now: world.now)[0].problem?.contains("a second cluster with the same ID") == true)
    }

    @Test(arguments: ["three", ""])
    func aForkThatWasNeverSeenDownIsLeftWithinSeconds(digest: String) {
        var world = started(digest: digest)
        world.forks[first] = digest.isEmpty ? "" : "alone"
        world.run(5_000)
        #expect(world.standing(first) == .forbidden && world.left.map(\.reason) == [.wrongCluster])
    }

    @Test func itStaysOutWhileTheMajorityHasNoLeader() {
        var world = started(digest: "three")
        revertFirst(&world)
        world.run(10_000)
        world.behaviours[others[0]] = .refuses
        world.behaviours[others[1]] = .hasNoLeader
        expectNeverUsed(&world, seconds: 120)
    }

    @Test func itIsUsedOnceAllOthersHaveBeenDownForAMinute() {
        var world = started(digest: "three")
        revertFirst(&world)
        world.run(10_000)
        for address in others { world.behaviours[address] = .refuses }
        expectNeverUsed(&world, seconds: 55)
        world.run(10_000)
        #expect(world.standing(first) == .serving)
    }

    @Test(arguments: [5, 100] as [UInt64])
    func withoutAMajorityOnlyLostEntriesShowAFork(applied: UInt64) {
        var world = started(digest: "three")
        world.appliedIndexes[first] = 100
        world.behaviours[others[0]] = .refuses
        world.run(3_000)
        world.behaviours[others[1]] = .hasNoLeader
        revertFirst(&world)
        world.appliedIndexes[first] = applied
        if applied < 100 { return expectNeverUsed(&world, seconds: 90) }
        // It was started with --force-new-cluster.
        world.run(10_000)
        #expect(world.standing(first) == .serving)
    }

    @Test func aMemberThatKnowsItWentBackIsNotUsed() {
        var world = started(digest: "three")
        for address in others { world.behaviours[address] = .refuses }
        world.knowsItWentBack = [first]
        revertFirst(&world)
        expectNeverUsed(&world, seconds: 10)
        world.knowsItWentBack = []
        world.run(2_000)
        #expect(world.standing(first) == .serving)
    }

    @Test func aRestartedProxyLeavesTheForkWhenTheMajorityResponds() {
        var world = started(digest: "three", seedCount: 1)
        for address in others { world.behaviours[address] = .refuses }
        world.listing = listing(1)
        revertFirst(&world)
        world.run(30_000)
        var restarted = World(
            seeds: [seeds[0]], known: world.stored.last, behaviours: [first: .refuses, others[0]: .takes(300)],
            memberIDs: world.memberIDs, leaderID: 2)
        restarted.forks = world.forks
        restarted.behaviours[first] = .works
        restarted.run(400)
        expectNeverUsed(&restarted, seconds: 10)
    }

    @Test func aMemberThatReturnsWithNewsOfAnElectionIsNotBlamed() {
        var world = started(digest: "")
        world.behaviours[first] = .refuses
        world.run(2_000)
        for address in others { world.behaviours[address] = .takes(900) }
        world.run(1_000)
        world.leaderID = 1
        world.behaviours[first] = .works
        world.change { $0.credentialsChanged(now: $1) }
        var standings: Set<Standing?> = []
        for _ in 0..<500 {
            world.run(10)
            standings.insert(world.standing(first))
        }
        #expect(standings == [.down, .unproven, .serving] && world.standing(first) == .serving)
    }

    @Test func itsSuccessorIsUsed() {
        var world = started(digest: "three")
        revertFirst(&world)
        world.run(10_000)
        world.forks = [:]
        world.memberIDs[first] = 4
        world.run(2_000)
        #expect(world.standing(first) == .serving)
    }

    @Test(arguments: [1, 3])
    func aListOfOneDoesNotMakeTheProxyForgetTheMajority(seedCount: Int) {
        var world = started(digest: "three", seedCount: seedCount)
        for address in others { world.behaviours[address] = .refuses }
        world.listing = listing(1)
        revertFirst(&world)
        world.run(30_000)
        // It may as well have been started with --force-new-cluster.
        #expect(world.standing(first) == .serving)
        #expect(world.monitor.status(now: world.now).map(\.isFormerMember) == [false, true, true])
        world.behaviours = [:]
        world.listing = listing(3)
        world.run(20_000)
        #expect(world.standing(first) == .forbidden && others.allSatisfy { world.standing($0) == .serving })
    }

    @Test(arguments: ["three", ""])
    func anElectionIsNoFork(digest: String) {
        var world = started(digest: digest)
        // The new leader reports first, and has also removed the old one.
        world.forks[first] = digest.isEmpty ? "" : "two"
        world.run(1_200)
        world.leaderID = 1
        world.run(10_000)
        #expect(world.left.isEmpty && seeds.allSatisfy { world.standing($0.address) == .serving })
    }
}
