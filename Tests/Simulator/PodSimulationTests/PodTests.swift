import Glibc
import Host
import Pods
import Simulation
import Testing

/// Each test's seed is its argument. `POD_SEEDS=500` runs more of the random ones.
@Suite struct PodTests {
    private static let count = getenv("POD_SEEDS").flatMap { UInt64(String(cString: $0)) }
    static let seeds = Simulation.seeds(count ?? 1, long: count ?? 4)

    private func settled(_ size: Int, seed: UInt64 = 1) throws -> PodWorld {
        let world = try PodWorld(size: size, seed: seed)
        try world.settle()
        try world.run(seconds: 2)
        return world
    }

    private func finish(_ world: PodWorld) throws {
        try world.settle()
        try world.run(seconds: 2)
        #expect(try world.lostWrites() == 0 && world.servingClusters.count == 1)
    }

    @Test func membersJoinAndLeaveOneAtATime() throws {
        let world = try settled(3)
        for (size, replicas) in [(5, 5), (3, 3), (0, 0), (3, 3), (1, 3), (5, 5)] {
            world.resize(size, replicas: replicas)
            try world.run(seconds: 1)
            try world.settle()
        }
        #expect(world.mostLearners == 1 && world.pods[1...4].allSatisfy { $0.oldData == ["member.removed"] })
        try finish(world)
    }

    @Test(arguments: [0, 1, 2]) func aPodWithADamagedLogReplacesItsMember(ordinal: Int) throws {
        let world = try settled(3)
        try world.run(seconds: 5)
        let (pod, old) = (world.pods[ordinal], world.pods[ordinal].id)
        try pod.stop()
        try pod.damageLog()
        try finish(world)
        #expect(pod.id != old && pod.status?.membership.removed.map(Optional.init) == [old])
    }

    @Test func aNewPodIsReadyOnceTheVotersThatItReachesCanReachIt() throws {
        let world = try settled(3)
        let pod = world.pods[2]
        world.staleNames[2] = 6
        try pod.stop()
        #expect(try !world.run(seconds: 10) { _ in pod.isReady } && pod.isServing)
        world.staleNames = [:]
        #expect(try world.run(seconds: 2) { _ in pod.isReady })
        world.staleNames[2] = 6
        #expect(try !world.run(seconds: 5) { _ in !pod.isReady })

        world.staleNames = [:]
        try world.pods[0].stop(for: .seconds(60))
        try pod.stop()
        #expect(try world.run(seconds: 10) { _ in pod.isReady })
    }

    @Test func stoppedPodsStayMembers() throws {
        let world = try settled(3)
        let ids = world.pods.map(\.id).prefix(3)
        for replicas in [2, 0, 5, 3] {
            world.replicas = replicas
            try world.run(seconds: 15)
        }
        #expect(world.pods.map(\.id).prefix(3) == ids)
        try finish(world)
    }

    @Test func podsThatWereStoppedTooEarlyAreAskedFor() throws {
        let world = try settled(3)
        world.resize(1)
        try world.run(seconds: 20)
        #expect(world.pods[0].reason?.hasSuffix("set-2 is beyond the size, but must run until it has left") == true)
        world.replicas = 3
        try finish(world)
    }

    @Test func aPodThatWasRemovedBeforeItJoinedDrawsAnotherID() throws {
        let world = try settled(3)
        world.resize(4, within: 0)
        #expect(try world.run(seconds: 5) { $0.pods[3].report != nil })
        // It responds, but hears nothing.
        world.staleNames = [0: 6, 1: 6, 2: 6]
        #expect(try world.run(seconds: 5) { $0.pods[0].status?.membership.members.count == 4 })
        let unused = world.pods[3].id
        world.resize(3, within: 0)
        try world.settle()
        world.staleNames = [:]
        world.resize(4, within: 0)
        try finish(world)
        #expect(world.pods[3].id != unused && world.pods[3].oldData.isEmpty)
    }

    @Test func noSizeChangesTheMembersUntilAllPodsHaveIt() throws {
        let world = try settled(5)
        let leader = try #require(world.pods.first { $0.status?.role == .leader })
        world.replicas = 7
        for size in [3, 7] {
            leader.size = size
            try world.run(seconds: 10)
            #expect(leader.status?.membership.members.count == 5)
        }
    }

    @Test(arguments: 0..<3)
    func emptyPodsWaitForTheOneWithData(survivor: Int) throws {
        let world = try settled(3)
        let empty = world.pods[0..<3].filter { $0.set.ordinal != survivor }
        for pod in empty { try pod.loseVolume() }
        try world.run(seconds: 10)
        #expect(empty.allSatisfy { $0.reason?.contains("have no quorum: set-\(survivor)") == true })
        // Its name now leads to an empty pod.
        world.staleNames[survivor] = empty[1].set.ordinal
        try world.run(seconds: 10)
        #expect(empty.allSatisfy { $0.reason?.contains("no response from set-\(survivor)") == true })
        world.staleNames = [:]
        try world.pods[survivor].loseVolume()
        try world.settle()
        #expect(world.servingClusters.count == 2)
    }

    @Test func dataThatWasSetAsidePreventsABootstrap() throws {
        let world = try settled(3)
        world.resize(1, replicas: 3)
        try world.settle()
        try world.run(seconds: 5)
        try world.pods[0].loseVolume()
        try world.run(seconds: 10)
        #expect(world.pods[0].reason?.contains("set aside on set-1, set-2") == true)
    }

    @Test func aQuorumOfAnEarlierInstallationIsSetAside() throws {
        let world = try settled(3)
        let old = try #require(world.pods[0].status).clusterID
        world.resize(0)
        try world.run(seconds: 1)
        try world.pods[0].loseVolume()
        world.resize(1)
        try world.settle()
        let new = try #require(world.pods[0].status).clusterID
        world.resize(3)
        try world.settle()
        #expect(world.pods[2].status?.clusterID == new && world.pods[2].oldData == ["member.cluster-" + String(old, radix: 16)])
    }

    /// Pod 0 bootstraps, pod 1 joins as a founder, and pod 3 joins as a learner, leaves, and sets its data aside.
    @Test(arguments: [0, 1, 3], Array(stride(from: 1, through: 40, by: seeds.count > 4 ? 1 : 8)))
    func thePowerFailsAtAnyStepOnAVolume(ordinal: Int, step: Int) throws {
        let world = try PodWorld(size: 3, seed: UInt64(step))
        world.pods[ordinal].disk.inject(DiskFault(.changing, ordinal: step, isLasting: true))
        try world.settle()
        if ordinal == 3 {
            for size in [4, 3] {
                world.resize(size, within: 1)
                try world.settle()
            }
            world.pods[3].disk.inject(DiskFault([.rename, .removeTree, .syncDirectory], ordinal: step % 7 + 1, isLasting: true))
            world.resize(4, within: 1)
        }
        try finish(world)
        #expect(world.pods[ordinal].disk.injectedFailures > 0)
    }

    @Test(arguments: seeds)
    func noWriteIsLostWhileAQuorumOfVolumesSurvives(seed: UInt64) throws {
        let world = try PodWorld(size: seed.isMultiple(of: 2) ? 3 : 5, seed: seed)
        for _ in 0..<25 {
            switch Int.random(in: 0..<10, using: &world.random) {
            case 0, 1:
                let size = Int.random(in: 0...7, using: &world.random)
                world.resize(size, replicas: size > 0 && Bool.random(using: &world.random) ? max(size, world.replicas) : size)
            case 2, 3, 4:
                guard world.size >= 3, try world.run(seconds: 10, until: \.isSettled) else { break }
                for pod in world.pods.prefix(world.size).shuffled(using: &world.random).prefix((world.size - 1) / 2) {
                    try pod.loseVolume()
                }
            default: try disturb(world)
            }
            try world.run(seconds: Int.random(in: 0...6, using: &world.random))
        }
        heal(world)
        world.resize(max(world.size, 1), replicas: 7)
        try finish(world)
    }

    @Test(arguments: seeds)
    func thereIsOneClusterWhileAnyVolumeSurvives(seed: UInt64) throws {
        let world = try settled(seed.isMultiple(of: 2) ? 3 : 5, seed: seed)
        let survivor = Int.random(in: 0..<world.size, using: &world.random)
        for _ in 0..<25 {
            let ordinal = Int.random(in: 0..<2 * world.size, using: &world.random)
            if ordinal < world.size, ordinal != survivor { try world.pods[ordinal].loseVolume() } else { try disturb(world) }
            try world.run(seconds: Int.random(in: 0...6, using: &world.random))
        }
        heal(world)
        try world.run(seconds: 10)
        #expect(world.servingClusters.count == 1 && world.pods[survivor].oldData.isEmpty)
    }

    private func disturb(_ world: PodWorld) throws {
        func draw(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &world.random) }
        let ordinals = 0...max(world.replicas - 1, 0)
        switch draw(0...6) {
        case 0: try world.pods[draw(ordinals)].stop(.mixed, for: .seconds(Int64(draw(1...20))))
        case 1: for pod in world.pods { try pod.stop(.mixed, for: .milliseconds(Int64(draw(100...4_000)))) }
        case 2: world.pods[draw(ordinals)].disk.inject(DiskFault(.changing, ordinal: draw(1...40), isLasting: true))
        case 3: world.isolated = Set(ordinals.filter { _ in draw(0...2) == 0 })
        case 4: (world.staleNames, world.isSlow) = ([draw(ordinals): draw(0...6)], true)
        default: heal(world)
        }
    }

    private func heal(_ world: PodWorld) {
        (world.isolated, world.staleNames, world.isSlow) = ([], [:], false)
        for pod in world.pods { pod.disk.clearFaults() }
    }
}
