import EtcdAPI
import Host
import Member
import Simulation
import Testing

@testable import ClusterSimulation

@Suite struct BadBlockTests {
    /// Writes from before and after the newest snapshot, both in the last segment.
    private static let (spent, needed) = (36, 52)
    private static let step = scaled(5, long: 1)

    /// Calls `body` with a fresh cluster for each block, and with the action that damages that block.
    private func forEachBlock(
        _ damage: BlockDamage, seed: UInt64, _ make: () throws -> DamagedCluster,
        _ body: (DamagedCluster, String, Int, () -> Void) throws -> Void
    ) throws {
        var random = SeededRandom(seed: seed)
        for (number, (path, start)) in try make().blocks().enumerated()
        where start == 0 || number % Self.step == Int(seed) % Self.step {
            let world = try make()
            let end = min(start + DamagedCluster.blockSize, world.victim.disk.size(path) ?? 0)
            let (offset, bit) = (Int.random(in: start..<end, using: &random), Int.random(in: 0..<8, using: &random))
            try body(world, path, start) { world.damage(path, damage, at: offset, bit: bit) }
            try world.expectHealth("seed \(seed): \(path) at \(offset), bit \(bit)")
        }
    }

    @Test(arguments: BlockDamage.allCases, UInt64(1)...scaled(1, long: 6))
    func aClusterRecoversFromAnyBlockOfAStoppedMember(damage: BlockDamage, seed: UInt64) throws {
        func stopped() throws -> DamagedCluster {
            let world = try DamagedCluster(seed: seed)
            try world.cluster.stop(world.victim.id, .lost)
            return world
        }
        try forEachBlock(damage, seed: seed, stopped) { world, _, _, strike in
            strike()
            try world.start()
        }
    }

    @Test(arguments: BlockDamage.allCases, scaled([1], long: [1, 3]))
    func aRunningMemberRewritesDamagedFiles(damage: BlockDamage, size: Int) throws {
        let make = { try DamagedCluster(seed: 2, size: size) { $0.shortestScrubPause = .seconds(1) } }
        try forEachBlock(damage, seed: 2, make) { world, path, start, strike in
            // The scrub does not read a trailer.
            let isTrailer = path.hasSuffix(".wal") && start > WALImage.endOfRecords(in: world.victim.disk.contents(path) ?? [])
            guard !path.hasSuffix("/db"), !isTrailer else { return }
            strike()
            for _ in 0..<5 {
                try world.write()
                try world.cluster.run(for: .milliseconds(500))
            }
            try world.cluster.stop(world.victim.id, .lost)
            try world.start()
            #expect(world.victim.isRunning && world.victim.notices.count == 1, "\(path): \(world.victim.notices)")
        }
    }

    @Test func anIdleMemberRewritesItsNewestSnapshot() throws {
        let world = try DamagedCluster(seed: 1) { $0.shortestScrubPause = .seconds(1) }
        for round in 1...2 {
            world.damage(try #require(world.files(of: world.victim).last { $0.hasSuffix(".snap") }), .flipped, at: 30)
            try world.cluster.run(for: .seconds(5))
            #expect(world.victim.events.count { if case .damagedFilesRewritten(true) = $0 { true } else { false } } == round)
        }
        let applied = try #require(world.victim.published).status.appliedIndex
        try world.cluster.stop(world.victim.id, .lost)
        try world.start()
        #expect(world.victim.notices == [.restarted(commit: applied, snapshot: applied)])
    }

    @Test(arguments: BlockDamage.allCases) func damageToSpentRecordsOfAllMembersCostsNoID(damage: BlockDamage) throws {
        let world = try DamagedCluster(seed: 1) { $0.replacesDamagedMembers = false }
        for member in world.cluster.members {
            try world.cluster.stop(member.id, .lost)
            try world.damage(write: Self.spent, damage, of: member)
        }
        for member in world.cluster.members { try world.start(member) }
        try world.expectHealth()
        #expect(try world.files(of: world.victim).contains { $0.hasSuffix(".wal.broken") })
    }

    /// Its trailer restores only one block, so there are two holes.
    @Test(arguments: BlockDamage.allCases) func anOnlyMemberReplaysTheRecordsAfterHolesThatItsPageFileCovers(damage: BlockDamage)
        throws
    {
        for isCovered in [true, false] {
            let world = try DamagedCluster(seed: 1, size: 1, segmentSize: 64 << 10) { $0.snapshotCount = 1_000 }
            try world.cluster.run(for: .seconds(1))
            world.victim.pageDelay = .seconds(5)
            for _ in 0..<40 { try world.write() }
            try world.cluster.stop(world.victim.id, .lost)
            for write in isCovered ? [30, 50] : [64, 80] { try world.damage(write: write, damage) }
            try world.start()
            if isCovered { try world.expectHealth() } else { #expect(!world.victim.isRunning) }
        }
    }

    private func withLostRecords(size: Int = 3, adjust: @escaping (inout MemberSettings) -> Void = { _ in }) throws
        -> DamagedCluster
    {
        let world = try DamagedCluster(seed: 1, size: size, adjust: adjust)
        try world.cluster.stop(world.victim.id)
        try world.damage(write: Self.needed, .flipped)
        return world
    }

    /// The power fails at each change to the disk in turn.
    @Test(arguments: [(spent, 3), (needed, 3), (needed, 1)]) func aRecoverySurvivesAPowerCut(write: Int, size: Int) throws {
        for ordinal in stride(from: 1, to: .max, by: scaled(3, long: 1)) {
            let world = try DamagedCluster(seed: 1, size: size)
            try world.cluster.run(for: .milliseconds(300))
            try world.cluster.stop(world.victim.id)
            try world.damage(write: write, .flipped)
            world.victim.disk.inject(DiskFault([.syncing, .rename, .remove, .write], ordinal: ordinal, isLasting: true))
            world.victim.crashOnDiskFault = .mixed
            try world.start()
            try world.cluster.run(within: .seconds(30)) { _ in world.running.count == size }
            world.victim.disk.clearFaults()
            try world.expectHealth("operation \(ordinal)")
            #expect(world.victim.isGone == (write == Self.needed && size == 3))
            if world.victim.disk.injectedFailures == 0 { return #expect(ordinal > 10) }
        }
    }

    @Test func aRewriteByARunningMemberSurvivesAPowerCut() throws {
        for ordinal in 1... {
            let world = try DamagedCluster(seed: 1) { $0.shortestScrubPause = .seconds(2) }
            try world.cluster.run(for: .milliseconds(300))
            try world.damage(write: Self.needed, .flipped)
            world.victim.disk.inject(DiskFault([.syncDirectory, .rename, .remove], ordinal: ordinal, isLasting: true))
            world.victim.crashOnDiskFault = .mixed
            try world.cluster.run(for: .seconds(3))
            if world.victim.isRunning { return #expect(ordinal > 4) }
            try world.start()
            try world.expectHealth("operation \(ordinal)")
            // The snapshot's directory is synced, the new segment renamed, and its directory synced.
            #expect(ordinal <= 3 || !world.victim.isGone)
        }
    }

    @Test func aReplacementSurvivesTheLeadersCrash() throws {
        for milliseconds in stride(from: Int64(0), to: 200, by: 5 * Self.step) {
            let world = try withLostRecords()
            try world.start()
            try world.cluster.run(for: .milliseconds(milliseconds))
            let leader = try #require(world.cluster.leaders.first)
            try world.cluster.stop(leader.id, .lost)
            try world.cluster.start(leader.id)
            try world.expectHealth("after \(milliseconds) ms")
        }
    }

    @Test func aReplacementWaitsForAllOtherVotersAndDisarmsAlarms() throws {
        let world = try withLostRecords(size: 5)
        let (leader, files) = (try #require(world.cluster.leaders.first), try world.files(of: world.victim))
        world.cluster.propose(.alarm(AlarmRequest(action: .activate, memberID: world.victim.id, alarm: .corrupt)), on: leader.id)
        let late = try #require(world.others.first { $0 !== leader })
        try world.cluster.stop(late.id)
        try world.start()
        try world.cluster.run(for: .seconds(30))
        #expect(try world.files(of: world.victim) == files && leader.published?.status.membership.removed == [])
        try world.cluster.start(late.id)
        try world.expectHealth()
    }

    @Test func aMemberReplacesItselfOnceADay() throws {
        let world = try withLostRecords { $0.snapshotCount = 1_000 }
        try world.start()
        try world.expectHealth()
        let successor = try #require(world.cluster.members.last)
        try world.cluster.stop(successor.id, .lost)
        try world.damage(write: 60, .flipped, of: successor)
        try world.start(successor)
        #expect(successor.recovery == nil && successor.failure != nil)
        let later = Int64(world.cluster.now.nanoseconds / 1_000_000_000) + 24 * 3_600
        let step = try SelfReplacement(successor.disk, DamagedCluster.directory).begin(nil, unixSeconds: later)
        if case .giveUp(let reason) = step { Issue.record("\(reason)") }
    }

    @Test(arguments: ["setting off", "two voters", "removed", "no WAL", "outage"]) func nothingIsReplaced(because reason: String)
        throws
    {
        let world = try withLostRecords(size: reason == "two voters" ? 2 : 3) {
            $0.replacesDamagedMembers = reason != "setting off"
        }
        let leader = try #require(world.cluster.leaders.first)
        if reason == "removed" { world.cluster.call(.changeMembership(.remove(world.victim.id)), on: leader.id) }
        if reason == "no WAL" { try world.victim.disk.removeTree(DamagedCluster.directory.walPath) }
        if reason == "outage" {
            try world.damage(write: 55, .unreadable)
            world.victim.disk.inject(DiskFault(.read, pathSuffix: ".tmp", isLasting: true))
        }
        try world.cluster.run(for: .seconds(1))
        let before = leader.published?.status.membership
        try world.start()
        try world.cluster.run(for: .seconds(1))
        #expect(world.victim.failure != nil && world.victim.recovery == nil && leader.published?.status.membership == before)
    }

    @Test func aRepairWaitsForMembersThatBootLate() throws {
        let world = try DamagedCluster(seed: 1)
        for member in world.cluster.members { try world.cluster.stop(member.id, .lost) }
        for offset in [0, 1024] { world.damage(DamagedCluster.directory.pageFilePath, .unreadable, at: offset) }
        try world.start()
        try world.cluster.run(for: .seconds(3_600))
        for member in world.others { try world.cluster.start(member.id) }
        try world.expectHealth()
        #expect(world.cluster.counts.repairs == 1)
    }
}
