import EtcdAPI
import Host
import Member
import Raft
import Records
import Simulation
import Testing

@testable import ClusterSimulation

/// A member loses records that only one other member, or none, has too.
@Suite struct LostRecordTests {
    private static let blockSize = DamagedCluster.blockSize

    enum Kind: CaseIterable { case flipped, zeroed, unreadable, outdated }

    /// All members are off. The last writes are only in the WALs of the victim and the witnesses, which are a bare quorum.
    private struct Outage {
        let world: DamagedCluster
        let witnesses: [SimulatedMember]
        let laggards: [SimulatedMember]
        /// The victim's last segment after each of those writes.
        var images: [[UInt8]] = []
        let path: String
        var cluster: SimulatedCluster { world.cluster }
        var victim: SimulatedMember { world.victim }

        init(seed: UInt64, size: Int = 3, adjust: @escaping (inout MemberSettings) -> Void = { _ in }) throws {
            let world = try DamagedCluster(seed: seed, size: size, segmentSize: 64 << 10, adjust: adjust)
            let leader = world.cluster.leaders.first
            self.world = world
            laggards = Array(world.others.filter { $0 !== leader }.suffix((size - 1) / 2))
            witnesses = world.others.filter { [laggards] member in !laggards.contains { $0 === member } }
            path = try #require(world.files(of: world.victim).last { $0.hasSuffix(".wal") })
            try cluster.run(for: .milliseconds(300))
            for member in laggards { try cluster.stop(member.id, .lost) }
            victim.pageDelay = .seconds(60)
            for _ in 0..<8 {
                try world.write()
                images.append(victim.disk.contents(path) ?? [])
            }
            for member in world.running { try cluster.stop(member.id, .lost) }
            victim.pageDelay = .seconds(0)
        }

        func zeroLastBlock(of member: SimulatedMember? = nil) {
            let member = member ?? victim
            world.damage(path, .zeroed, at: WALImage.endOfRecords(in: member.disk.contents(path) ?? []) - 1, of: member)
        }

        /// Returns whether they have elected a leader.
        @discardableResult
        func startWithoutWitnesses() throws -> Bool {
            for member in [victim] + laggards { try world.start(member) }
            return try cluster.run(within: .seconds(6)) { !$0.leaders.isEmpty }
        }

        func startWitnesses() throws { for member in witnesses { try world.start(member) } }

        func empty() throws {
            try cluster.empty(victim.id)
            victim.formerPeers = cluster.members.map { cluster.options.record($0.id) }
            victim.recorded = nil
        }
    }

    @Test(arguments: Kind.allCases, [1, 3]) func noBlockOfTheLogLosesAWrite(kind: Kind, size: Int) throws {
        for seed in UInt64(2)...scaled(2, long: 5) {
            var random = SeededRandom(seed: seed)
            let sample = try Outage(seed: seed, size: size)
            let end = WALImage.endOfRecords(in: try #require(sample.images.last))
            let blocks = try sample.world.blocks().filter { $0.path == sample.path }.map(\.offset)
            for start in blocks where isLongRun || (end - 2 * Self.blockSize..<end).contains(start) {
                let outage = try Outage(seed: seed, size: size)
                var bytes = try #require(outage.victim.disk.contents(outage.path))
                let block = start..<start + Self.blockSize
                let offset = bytes[block].indices.filter { bytes[$0] != 0 }.randomElement(using: &random) ?? start
                switch kind {
                case .flipped: outage.world.damage(outage.path, .flipped, at: offset, bit: Int.random(in: 0..<8, using: &random))
                case .zeroed: outage.world.damage(outage.path, .zeroed, at: offset)
                case .unreadable: outage.world.damage(outage.path, .unreadable, at: offset)
                case .outdated:
                    // With other voters, an earlier version of the last block is a valid earlier log, which nothing can detect.
                    guard size == 1 || !block.contains(end - 1),
                        let old = outage.images.last(where: { $0[block] != bytes[block] })
                    else { continue }
                    bytes[block] = old[block]
                    outage.victim.disk.setContents(outage.path, bytes)
                    outage.victim.isExpectedToFail = true
                }
                try outage.startWithoutWitnesses()
                try outage.startWitnesses()
                try outage.world.expectHealth("seed \(seed), offset \(offset)")
            }
        }
    }

    @Test(arguments: [3, 5]) func theWaitOutlastsARestartAndNamesTheAbsentVoters(size: Int) throws {
        let outage = try Outage(seed: 2, size: size)
        outage.zeroLastBlock()
        #expect(try !outage.startWithoutWitnesses())
        try outage.cluster.stop(outage.victim.id, .lost)
        try outage.world.start()
        try outage.cluster.run(for: .seconds(6))
        let names = outage.witnesses.map { "m\($0.id)" }.joined(separator: ",")
        #expect(outage.cluster.leaders.isEmpty)
        #expect(outage.victim.published?.status.abstention?.contains("quorate recover --lost \(names) ") == true)
        try outage.world.start(outage.witnesses[0])
        #expect(try outage.cluster.run(within: .seconds(10)) { _ in outage.victim.published?.status.abstention == nil })
        #expect(try !outage.world.files(of: outage.victim).contains { $0.hasSuffix(".json") })
        for member in outage.witnesses.dropFirst() { try outage.world.start(member) }
        try outage.world.expectHealth()
    }

    /// Its page file proves the loss, and takes the place of the lost entries.
    @Test(arguments: [2, 3]) func aMemberWhosePageFileIsAheadKeepsItsID(size: Int) throws {
        let outage = try Outage(seed: 2, size: size)
        try outage.world.start()
        try outage.startWitnesses()
        try outage.cluster.run(for: .seconds(5))
        for member in outage.world.running { try outage.cluster.stop(member.id, .lost) }
        outage.zeroLastBlock()
        #expect(try !outage.startWithoutWitnesses() && outage.victim.published?.status.abstention != nil)
        #expect(outage.victim.notices.contains { if case .logRewritten = $0 { true } else { false } })
        try outage.startWitnesses()
        try outage.world.expectHealth()
        #expect(!outage.victim.isGone)
    }

    @Test func aFollowerDoesNotWaitIfItsLeaderIsThere() throws {
        let outage = try Outage(seed: 1)
        outage.zeroLastBlock()
        try outage.world.start()
        try outage.startWitnesses()
        #expect(try outage.cluster.run(within: .seconds(6)) { _ in outage.victim.published?.status.isReady == true })
    }

    /// One of five stays away.
    @Test(arguments: [1, 2, 3, 4, 5]) func aClusterStartsAfterEveryMemberHasTornAWrite(size: Int) throws {
        let outage = try Outage(seed: 1, size: size)
        let present = outage.cluster.members.prefix(4)
        for member in present {
            var bytes = try #require(member.disk.contents(outage.path))
            let end = WALImage.endOfRecords(in: bytes)
            bytes.replaceSubrange(end..<end + 2, with: [0, 8])
            member.disk.setContents(outage.path, bytes)
            try outage.world.start(member)
            #expect(member.notices.contains { if case .tornTail = $0 { true } else { false } })
        }
        #expect(try outage.cluster.run(within: .seconds(10)) { _ in present.allSatisfy { $0.published?.status.isReady == true } })
        for member in outage.cluster.members.dropFirst(4) { try outage.world.start(member) }
        try outage.world.expectHealth()
    }

    @Test(arguments: [2, 3, 5], [true, false]) func anEmptiedMemberWaitsForTheOthers(size: Int, isFounder: Bool) throws {
        let outage = try Outage(seed: 2, size: size)
        if isFounder { try outage.cluster.wipe(outage.victim.id) } else { try outage.empty() }
        outage.victim.recorded = nil
        #expect(try !outage.startWithoutWitnesses())
        try outage.startWitnesses()
        try outage.world.expectHealth()
        #expect(!outage.victim.isGone)
    }

    @Test(arguments: [true, false]) func aLeaderThatRemembersMoreMakesWay(isEmptied: Bool) throws {
        let world = try DamagedCluster(seed: 1) { $0.replacesDamagedMembers = false }
        try world.cluster.run(for: .milliseconds(300))
        world.victim.pageDelay = .seconds(60)
        for _ in 0..<4 { try world.write() }
        try world.cluster.stop(world.victim.id, .lost)
        world.victim.pageDelay = .seconds(0)
        let path = try #require(world.files(of: world.victim).last { $0.hasSuffix(".wal") })
        world.damage(path, .zeroed, at: WALImage.endOfRecords(in: world.victim.disk.contents(path) ?? []) - 1)
        if isEmptied { try world.cluster.empty(world.victim.id) }
        try world.start()
        try world.expectHealth()
    }

    @Test func anOnlyMemberWithoutItsTrailerRaisesTheRevision() throws {
        let world = try DamagedCluster(seed: 1, size: 1, segmentSize: 64 << 10)
        try world.cluster.run(for: .milliseconds(300))
        try world.cluster.stop(world.victim.id, .lost)
        let path = try #require(world.files(of: world.victim).last { $0.hasSuffix(".wal") })
        let bytes = try #require(world.victim.disk.contents(path))
        world.victim.disk.setContents(path, Array(bytes.prefix(WALImage.endOfRecords(in: bytes) - 1_000)))
        try world.start()
        #expect(try world.cluster.run(within: .seconds(10)) { _ in world.victim.published?.status.isReady == true })
        try world.write()
        let view = try #require(world.victim.published).view
        #expect(view.compactRevision == 1_000_000_061 && view.currentRevision == 1_000_000_062)
    }

    /// A reverted member cannot know that it has forgotten anything.
    @Test func theLastCopyOfLostWritesIsKeptAndReported() throws {
        let world = try DamagedCluster(seed: 2)
        let (witness, reverted, laggard) = (world.victim, world.others[0], world.others[1])
        try world.cluster.stop(laggard.id)
        let image = reverted.disk.copy()
        for _ in 0..<3 { try world.write() }
        // The commit index of the last one is not in the WAL yet.
        for member in [witness, reverted] { try world.cluster.stop(member.id) }
        reverted.disk = image
        for member in [reverted, laggard] { try world.start(member) }
        try #require(try world.cluster.run(within: .seconds(10)) { _ in laggard.published?.status.isReady == true })
        for _ in 0..<2 {
            try world.start(witness)
            try world.cluster.run(for: .seconds(8))
            #expect(world.running.map { $0.published?.status.forks.map(\.kind) } == Array(repeating: [.lostWrites], count: 3))
            #expect(witness.published?.status.hold == .contradicted && witness.published?.status.keyCount == 63)
            try world.cluster.stop(witness.id)
            // The leader no longer has the entries that would show the contradiction.
            for _ in 0..<60 { try world.write() }
        }
    }
}
