import Addresses
import Balancing
import Host
import Testing

@Suite struct IdentityTests {
    private let addresses = World.endpoints(3).map(\.address)

    @Test func requestsWaitUntilAMajorityOrAllHaveBeenProbed() {
        var split = World(seeds: World.endpoints(3), behaviours: [addresses[0]: .inCluster(2), addresses[1]: .takes(500)])
        split.run(100)
        #expect(split.view.endpoints.allSatisfy { $0.awaitsProbe } && split.view.expectsEndpoint)
        split.run(500)
        #expect(split.view.clusterRule == ClusterRule(served: World.cluster) && !split.view.endpoints[1].awaitsProbe)
        var agreed = World(seeds: World.endpoints(3), behaviours: [addresses[0]: .hangs])
        agreed.run(10)
        #expect(agreed.view.clusterRule == ClusterRule(served: World.cluster) && !agreed.view.endpoints[1].awaitsProbe)
    }

    @Test(arguments: [
        (World.Behaviour.works, true), (.hasNoLeader, true), (.inCluster(2), false), (.isStarting, false), (.refuses, false),
        (.fails(.rejected), false), (.passesHealthCheck, false),
    ])
    func aRelayedConnectionNeedsAProbeThatBeginsAfterIt(behaviour: World.Behaviour, isAdmitted: Bool) throws {
        var world = World(seeds: World.endpoints(3))
        world.run(100)
        let id = world.view.endpoints[0].id
        world.change { $0.suspect(id, now: $1) }
        world.run(1)
        world.behaviours[addresses[0]] = behaviour
        let connected = world.now
        world.change { $0.identify(id, now: $1) }
        world.run(5)
        #expect(world.identified.filter { $0.asOf >= connected }.map(\.isAdmitted) == [isAdmitted])
    }

    @Test func membersThatRejectOnlyTheProxysCertificateAreStillRelayedTo() {
        var world = World(seeds: World.endpoints(3))
        world.run(100)
        world.behaviours[addresses[0]] = .fails(.rejected)
        world.run(5_000)
        #expect(world.view.endpoints.map(\.hidesCluster) == [true, false, false])
    }

    @Test func theProbesReconnectWhenANewConnectionReachesAnotherCluster() {
        var world = World(seeds: World.endpoints(3))
        world.run(100)
        world.behaviours[addresses[0]] = .inCluster(2)
        let id = world.view.endpoints[0].id
        world.change { $0.reachedOtherCluster(id, now: $1) }
        world.run(5)
        #expect(world.disconnections == 1 && world.standing(addresses[0]) == .forbidden)
    }

    @Test func anUnreadableMemberListIsReportedWhileThatLasts() {
        var world = World(seeds: World.endpoints(1))
        world.run(5_000)
        #expect(world.monitor.memberListObstacle == .requestsFail)
        world.listing = MemberListing(clusterID: World.cluster, members: [.init(id: 1, clientAddresses: [addresses[0]])])
        world.membersDigest = "one"
        world.run(5_000)
        #expect(world.monitor.memberListObstacle == nil)
        world.behaviours[addresses[0]] = .requiresLogin
        world.run(2_000)
        #expect(world.monitor.memberListObstacle == .needsLogin && !world.monitor.isMemberListOutdated)
        world.membersDigest = "two"
        world.run(2_000)
        #expect(world.monitor.isMemberListOutdated)
        world.behaviours = [:]
        world.run(2_000)
        #expect(world.monitor.memberListObstacle == nil && !world.monitor.isMemberListOutdated)
    }
}
