import EtcdAPI
import Host
import MVCC
import Member
import Records
import Simulation
import Testing

@testable import ClusterSimulation

@Suite struct PageDamageTests {
    private static let path = DamagedCluster.directory.pageFilePath
    private static let blockSize = DamagedCluster.blockSize
    private static let step = scaled(7, long: 1)

    enum Kind: CaseIterable { case flipped, zeroed, unreadable, outdated }

    /// The history overwrites and compacts keys, so pages are reused. Returns the victim's page file after each of those steps too.
    private func worldWithHistory(seed: UInt64, size: Int, adjust: @escaping (inout MemberSettings) -> Void = { _ in }) throws
        -> (world: DamagedCluster, images: [[UInt8]])
    {
        let world = try DamagedCluster(seed: seed, size: size, adjust: adjust)
        var images: [[UInt8]] = []
        for number in 0..<6 {
            let leader = try #require(world.cluster.leaders.first).id
            let put = PutRequest(key: Array("key \(number * 9)".utf8), value: DamagedCluster.value(100 + number))
            world.cluster.propose(number == 3 ? .compaction(CompactionRequest(revision: 63)) : .put(put), on: leader)
            try world.cluster.run(for: .milliseconds(300))
            images.append(world.victim.disk.contents(Self.path) ?? [])
        }
        return (world, images)
    }

    private func contents(of member: SimulatedMember) throws -> [[UInt8]] {
        let view = try #require(member.published).view
        var reader = try view.reader()
        return try withExtendedLifetime(view) {
            try (0..<60).map { number in
                try Array("key \(number)".utf8).withUnsafeBytes {
                    try reader.get($0, at: view.currentRevision).map(Array.init) ?? []
                }
            }
        }
    }

    @Test(arguments: Kind.allCases, scaled([1, 3], long: [1, 2, 3])) func noBlockOfThePageFileLosesOrChangesAValue(
        kind: Kind, size: Int
    ) throws {
        let seed = UInt64(size)
        var random = SeededRandom(seed: seed)
        let blocks = try worldWithHistory(seed: seed, size: size).world.blocks().filter { $0.path == Self.path }.map(\.offset)
        var repairs = 0
        for (number, start) in blocks.enumerated() where number < 2 || number % Self.step == size % Self.step {
            let (world, images) = try worldWithHistory(seed: seed, size: size)
            let expected = try contents(of: world.victim)
            try world.cluster.stop(world.victim.id, .lost)
            var bytes = try #require(world.victim.disk.contents(Self.path))
            let block = start..<start + Self.blockSize
            let offset = bytes[block].indices.filter { bytes[$0] != 0 }.randomElement(using: &random) ?? start
            switch kind {
            case .flipped: world.damage(Self.path, .flipped, at: offset, bit: Int.random(in: 0..<8, using: &random))
            case .zeroed: world.damage(Self.path, .zeroed, at: offset)
            case .unreadable: world.damage(Self.path, .unreadable, at: offset)
            case .outdated:
                guard let old = images.last(where: { $0.count >= block.upperBound && $0[block] != bytes[block] }) else {
                    continue
                }
                bytes[block] = old[block]
                world.victim.disk.setContents(Self.path, bytes)
                world.victim.isExpectedToFail = true
            }
            try world.start()
            try world.expectHealth("offset \(offset)")
            #expect(try contents(of: world.victim) == expected, "offset \(offset)")
            repairs += world.cluster.counts.repairs
        }
        #expect(repairs > 0)
    }

    private func flipValue(_ number: Int, of member: SimulatedMember, in world: DamagedCluster) throws {
        for place in try #require(member.disk.contents(Self.path)).ranges(of: DamagedCluster.value(number)) {
            world.damage(Self.path, .flipped, at: place.upperBound - 1, of: member)
        }
    }

    @Test(arguments: [1, 3]) func theScrubFindsADamagedValueThatNobodyReads(size: Int) throws {
        let world = try DamagedCluster(seed: 1, size: size) { $0.shortestScrubPause = .seconds(1) }
        try world.cluster.run(for: .milliseconds(300))
        try flipValue(7, of: world.victim, in: world)
        #expect(try world.cluster.run(within: .seconds(10)) { $0.counts.repairs == 1 })
        try world.expectHealth()
    }

    @Test(arguments: [false, true]) func twoDamagedMembersHealFromTheThird(thirdLags: Bool) throws {
        let world = try DamagedCluster(seed: 1)
        try world.cluster.run(for: .milliseconds(300))
        try world.cluster.stop(world.victim.id)
        for _ in 0..<(thirdLags ? 30 : 0) { try world.write() }
        try world.cluster.run(for: .milliseconds(300))
        for member in world.others {
            try world.cluster.stop(member.id)
            try flipValue(7, of: member, in: world)
        }
        for member in world.cluster.members { try world.start(member) }
        try world.expectHealth()
        #expect(world.cluster.counts.repairs == 2)
    }

    /// The first copy has no vote of its own, so there is no majority for the second.
    @Test func twoDamagedMembersHealOneAfterTheOther() throws {
        let world = try DamagedCluster(seed: 1)
        try world.cluster.run(for: .milliseconds(300))
        for member in world.others {
            try world.cluster.stop(member.id)
            try flipValue(7, of: member, in: world)
        }
        for member in world.others {
            try world.start(member)
            #expect(try world.cluster.run(within: .seconds(20)) { _ in member.published?.status.isReady == true })
        }
        try world.expectHealth()
    }

    private func expectRefusal(_ world: DamagedCluster) throws {
        try flipValue(7, of: world.victim, in: world)
        let damaged = world.victim.disk.contents(Self.path)
        try world.start()
        try world.cluster.run(for: .seconds(5))
        #expect(!world.victim.isRunning && world.victim.failure?.contains("checksum mismatch") == true)
        #expect(
            try world.victim.disk.contents(Self.path) == damaged
                && !world.files(of: world.victim).contains { $0.contains("/tmp") })
    }

    @Test func anOnlyMemberRefusesIfItsLogHasLostItsBeginning() throws {
        let world = try DamagedCluster(seed: 1, size: 1) { $0.maximumSegments = 1 }
        for _ in 0..<60 { try world.write() }
        try world.cluster.stop(world.victim.id)
        try expectRefusal(world)
    }

    @Test func anOnlyMemberRefusesIfItsPageFileWasChangedOutsideTheLog() throws {
        let world = try DamagedCluster(seed: 1, size: 1)
        try world.cluster.stop(world.victim.id)
        try world.victim.falsifyValues { row, value in if row == 30 { value[value.count - 1] ^= 1 } }
        // The earlier state would be a valid base.
        try world.victim.falsifyValues { row, value in if row == 31 { value[value.count - 1] ^= 1 } }
        try expectRefusal(world)
    }

    /// The power fails at each change to the disk in turn.
    @Test func aRebuildSurvivesAPowerCut() throws {
        for ordinal in 1... {
            let world = try DamagedCluster(seed: 1, size: 1)
            try world.cluster.run(for: .milliseconds(300))
            try world.cluster.stop(world.victim.id)
            try flipValue(7, of: world.victim, in: world)
            world.victim.disk.inject(DiskFault([.syncing, .rename, .remove], ordinal: ordinal, isLasting: true))
            world.victim.crashOnDiskFault = .mixed
            try world.start()
            try world.cluster.run(within: .seconds(30)) { _ in world.victim.isRunning }
            world.victim.disk.clearFaults()
            try world.expectHealth("operation \(ordinal)")
            if world.victim.disk.injectedFailures == 0 { return #expect(ordinal > 5) }
        }
    }
}
