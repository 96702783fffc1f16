import Host
import Member
import Pods
import Simulation
import Testing

/// An installation bootstraps once, and each request of the operator works once.
@Suite struct BootstrapTests {
    private func installed(size: Int = 3, seed: UInt64 = 1) throws -> PodWorld {
        let world = try PodWorld(size: size, seed: seed)
        (world.installation.settings.record, world.installation.settings.backups) = ("record", "http://backups")
        return world
    }

    private func loseEverything(_ world: PodWorld) throws { for pod in world.pods { try pod.loseVolume() } }

    private func expectWaiting(_ world: PodWorld, _ reason: String, at location: SourceLocation = #_sourceLocation) throws {
        try world.run(seconds: 8)
        for pod in world.pods.prefix(world.size) {
            #expect(
                pod.report?.unusedID != nil && pod.reason?.contains(reason) == true, "\(pod.reason ?? "")",
                sourceLocation: location)
        }
    }

    /// Runs the cluster for a while, and loses all volumes. Returns a page file with at least five keys.
    private func backUpAndLose(_ world: PodWorld) throws -> [UInt8] {
        try world.settle()
        try world.run(seconds: 6)
        try world.pods[0].stop()
        let database = try #require(try world.pods[0].disk.contents(of: "/data/member/snap/db", limit: 64 << 20))
        try loseEverything(world)
        return database
    }

    private func expectRestored(_ world: PodWorld) throws {
        #expect(try world.run(seconds: 30) { $0.pods[0].status != nil })
        #expect(world.pods[0].status?.keyCount ?? 0 >= 5)
        try world.settle()
    }

    @Test(arguments: [1, 3])
    func anEmptyClusterNeedsANewRequest(size: Int) throws {
        let world = try installed(size: size)
        for request in ["first", "second"] {
            try world.settle()
            try loseEverything(world)
            try expectWaiting(world, "has existed, according to the ConfigMap record")
            world.installation.settings.request = .empty(request)
        }
        try world.settle()
        try loseEverything(world)
        world.installation.settings.request = .empty("first")
        try expectWaiting(world, "set bootstrap.empty to a new value")
    }

    @Test func onlyEmptyPodsDependOnTheRecord() throws {
        let world = try installed()
        (world.installation.isAPIDown, world.installation.backups) = (true, .failed("access denied"))
        try expectWaiting(world, "connection refused")
        world.installation.isAPIDown = false
        try expectWaiting(world, "access denied")
        world.installation.backups = .absent
        try world.settle()

        (world.installation.isAPIDown, world.installation.record) = (true, nil)
        for pod in world.pods { try pod.stop() }
        try world.pods[0].loseVolume()
        try world.settle()
        world.installation.isAPIDown = false
        #expect(try world.run(seconds: 20) { $0.installation.record?.cluster.isEmpty == false })
    }

    @Test func theBackupsReplaceALostRecord() throws {
        let world = try installed()
        world.installation.backups = .found(InstallationRecord(["cluster": "abc", "requests": "old"]))
        world.installation.settings.request = .restore("old")
        try expectWaiting(world, "cluster abc has existed, according to the backups; restore.from was set before")
        world.installation.settings.request = .empty("new")
        try world.settle()
        #expect(world.installation.record?.requests == ["old", "new"])
    }

    @Test func aRestoreWorksOnceAndNeverTouchesData() throws {
        let world = try installed()
        let database = try backUpAndLose(world)
        try world.installation.requestRestore("first", of: database, as: world.newID())
        try expectRestored(world)

        try world.installation.requestRestore("second", of: database, as: world.newID())
        #expect(try world.pods[0].receive(world.installation.chunks[0]) != RestoreChunk.accepted)
        try world.pods[0].loseVolume()
        try world.settle()
        #expect(world.servingClusters.count == 2)
        try loseEverything(world)
        try expectWaiting(world, "set restore.id to a new value")
    }

    @Test func aTransferContinuesWhileAPodIsSilentButIsNotUsed() throws {
        let world = try installed()
        try world.installation.requestRestore("long", of: backUpAndLose(world), as: world.newID())
        let chunks = exchange(&world.installation.chunks, with: [])
        try expectWaiting(world, "waiting for the restore Job")
        #expect(try world.pods[0].receive(chunks[0]) == RestoreChunk.accepted)
        world.isolated = [2]
        try expectWaiting(world, "no response from")
        for chunk in chunks.dropFirst() { #expect(try world.pods[0].receive(chunk) == RestoreChunk.accepted) }
        try expectWaiting(world, "no response from")
        world.isolated = []
        try expectRestored(world)
    }

    @Test func aPodThatWaitsOpensDataThatIsCopiedToItsVolume() throws {
        let world = try installed()
        try world.installation.requestRestore("by-hand", of: backUpAndLose(world), as: world.newID())
        world.installation.settings.request = nil
        try expectWaiting(world, "has existed")
        let disk = world.pods[0].disk
        for name in ["/data/member/snap", "/data/member/wal", "/data.restore"] {
            try disk.createDirectory(name, permissions: 0o700)
        }
        for (file, chunks) in Dictionary(grouping: world.installation.chunks.dropLast(), by: \.file) {
            try disk.replace("/data/member/" + file, with: chunks.flatMap(\.bytes), in: "/data/member")
        }
        try expectRestored(world)
        #expect(try disk.exists("/data.restore"), "the operator's own directory stays")
    }

    @Test func aRestoreThatIsIncompleteBlocksABootstrap() throws {
        let world = try PodWorld(size: 3, seed: 1)
        try world.installation.requestRestore("broken", of: backUpAndLose(world), as: world.newID())
        world.installation.chunks.remove(at: 1)
        try expectWaiting(world, "waiting for the restore Job")
        world.installation.settings.request = nil
        try world.pods[0].stop()
        try expectWaiting(world, "a restore was requested")
        try loseEverything(world)
        world.installation.settings.wasRestoreRequested = true
        try expectWaiting(world, "a restore was requested")
        world.installation.settings.request = .empty("anyway")
        try world.settle()
    }

    @Test(arguments: Array(stride(from: 1, through: 48, by: PodTests.seeds.count > 1 ? 1 : 7)))
    func thePowerFailsDuringABootstrapAndARestore(step: Int) throws {
        let world = try installed(size: 1, seed: UInt64(step))
        world.installation.losesResponses = step.isMultiple(of: 2)
        world.pods[0].disk.inject(DiskFault(.changing, ordinal: step % 24 + 1, isLasting: true))
        try world.installation.requestRestore("once", of: backUpAndLose(world), as: world.newID())
        world.pods[0].disk.inject(DiskFault(.changing, ordinal: step, isLasting: true))
        #expect(try world.run(seconds: 30) { $0.pods[0].disk.injectedFailures > 0 })
        try expectRestored(world)
    }

    @Test(arguments: PodTests.seeds)
    func noLossLeadsToASecondCluster(seed: UInt64) throws {
        let world = try installed(seed: seed)
        if seed.isMultiple(of: 2) { world.installation.settings.request = .empty("in-git") }
        for round in 0..<30 {
            switch Int.random(in: 0..<6, using: &world.random) {
            case 0: world.installation.isAPIDown.toggle()
            case 1: world.installation.losesResponses.toggle()
            case 2: world.isSlow.toggle()
            case 3: try world.pods[round % 3].stop(.mixed)
            default: if !world.servingClusters.isEmpty { try loseEverything(world) }
            }
            try world.run(seconds: Int.random(in: 0...6, using: &world.random))
        }
        (world.installation.isAPIDown, world.isSlow) = (false, false)
        try world.run(seconds: 15)
        #expect(world.servingClusters.count == 1)
    }

    @Test func aFollowerEnablesAuthentication() throws {
        let world = try installed()
        try world.settle()
        world.requiresAuthentication = true
        try world.pods.first { $0.status?.role == .follower }?.stop()
        #expect(try world.run(seconds: 10) { $0.pods.prefix(3).allSatisfy { $0.status?.authentication.isEnabled == true } })
    }

    @Test(arguments: ["r&1&0&../x", "r&1&0&snap/../../x", "r&1&0&/etc/x", "r&1&0&pod.json", "r&1&x&snap/db", ""])
    func aChunkStaysInTheMembersDirectories(query: String) { #expect(RestoreChunk(query: query, body: []) == nil) }
}
