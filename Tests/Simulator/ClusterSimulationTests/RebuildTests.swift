import ClusterSimulation
import EtcdAPI
import Host
import MVCC
import Member
import PageStore
import Raft
import Rebuild
import Records
import Simulation
import Testing

/// Recoveries and restores that race with each other, with cancellations and with power failures. Each test's seed is its argument.
@Suite struct RebuildTests {
    private func keys(in directory: DataDirectory, on disk: FaultyDisk) throws -> Set<String> {
        let file = try PageFile.open(disk: disk, path: directory.pageFilePath)
        defer { file.close() }
        var keys: Set<String> = []
        try withExtendedLifetime(file.beginRead()) { pages in
            try pages.bucket(BucketName.key.name)?.forEachEntry { _, value in
                keys.insert(String(decoding: try KeyValue(decoding: Array(value)).key, as: UTF8.self))
            }
        }
        return keys
    }

    /// - Parameter operators: the hosts on which commands are run.
    private func stir(_ world: RebuildWorld, _ kind: RebuildPlan.Kind, hosts: [MemberID], operators: [MemberID]) throws {
        world.lossPercent = 10
        for _ in 0..<25 {
            let host = try #require(hosts.randomElement(using: &world.random))
            switch Int.random(in: 0..<10, using: &world.random) {
            case 0: try world.powerOff(host)
            case 1: try world.cancel(at: host)
            case 2...5: world.powerOn(host)
            default: world.run(kind, at: try #require(operators.randomElement(using: &world.random)))
            }
            try world.cluster.run(for: .milliseconds(Int64.random(in: 10...500, using: &world.random)))
        }
        world.lossPercent = 0
        hosts.forEach(world.powerOn)
    }

    /// Runs the command on each host in turn, until one succeeds.
    private func finish(_ world: RebuildWorld, _ kind: RebuildPlan.Kind, hosts: [MemberID]) throws -> MemberID {
        for host in hosts + hosts where world.founders.isEmpty {
            try world.cluster.run(for: .seconds(3))
            world.run(kind, at: host)
        }
        try world.cluster.run(for: .seconds(5))
        try #require(world.founders.count == 1, "\(world.lastRefusal)")
        return try #require(world.founders.keys.first)
    }

    @Test(arguments: UInt64(1)...scaled(4, long: 12))
    func restoresNeverLeaveTwoClusters(seed: UInt64) throws {
        let world = try RebuildWorld(size: [3, 4, 5][Int(seed % 3)], seed: seed)
        // Each half of four voters may restore without the other.
        try stir(world, .restore, hosts: world.hosts, operators: world.hosts.count == 4 ? [1] : world.hosts)
        _ = try finish(world, .restore, hosts: world.hosts)
        try world.cluster.run(for: .seconds(5))
        #expect(world.acknowledged(late: true).isEmpty)
    }

    @Test(arguments: UInt64(1)...scaled(4, long: 12))
    func halfOfTheVotersRecoverEveryAcknowledgedWrite(seed: UInt64) throws {
        let world = try RebuildWorld(size: 4, seed: seed)
        let order = world.hosts.shuffled(using: &world.random)
        let (survivors, lost) = (Array(order[..<2]), order[2...])
        // Its log falls behind.
        for host in [survivors[0], order[2]] {
            try world.cluster.run(for: .seconds(3))
            try world.powerOff(host)
        }
        try world.powerOff(order[3])
        let kind = RebuildPlan.Kind.recover(lost: lost.map { "m\($0)" })
        try stir(world, kind, hosts: survivors, operators: survivors)
        let founder = try finish(world, kind, hosts: survivors)
        lost.forEach(world.powerOn)
        try world.cluster.run(for: .seconds(5))
        #expect(world.founders[founder]?.blocksEveryQuorum == true)
        #expect(!world.acknowledged().isEmpty)
        #expect(try keys(in: RebuildWorld.data, on: world.cluster.member(founder).disk).isSuperset(of: world.acknowledged()))
    }

    @Test(arguments: UInt64(1)...scaled(2, long: 6))
    func aCancelledRestoreLeavesTheOldClusterServing(seed: UInt64) throws {
        let world = try RebuildWorld(size: 3, seed: seed)
        world.run(.restore, at: 1)
        #expect(try world.cluster.run(within: .seconds(5)) { _ in (try? world.files(2).suspension()) != nil })
        try world.cancel(at: 1)
        try world.cluster.run(for: .seconds(6))
        let before = world.acknowledged().count
        try world.cluster.run(for: .seconds(1))
        #expect(world.founders.isEmpty && world.cluster.members.allSatisfy(\.isRunning) && world.acknowledged().count > before)
    }

    @Test func aPowerFailureAtAnyPointOfTheExchangeLosesNeitherDirectory() throws {
        let world = try RebuildWorld(size: 1, seed: 1)
        try world.cluster.run(for: .seconds(1))
        world.run(.restore, at: 1)
        #expect(try world.cluster.run(within: .seconds(5)) { _ in !world.founders.isEmpty })
        let original = world.cluster.member(1).disk
        let old = try RebuildReport(stopped: RebuildWorld.data, on: original)
        for ordinal in 1... {
            let disk = original.copy()
            let files = RebuildFiles(disk, RebuildWorld.data)
            disk.inject(DiskFault(.changing, ordinal: ordinal, isLasting: true))
            let isWhole = (try? files.finishReplacing()) != nil
            disk.clearFaults()
            disk.crash(choosing: &world.random)
            try files.finishReplacing()
            #expect(try files.suspension() == nil && files.record()?.predecessors == [old.cluster], "call \(ordinal)")
            #expect(try RebuildReport(stopped: files.kept(by: "attempt-1"), on: disk) == old, "call \(ordinal)")
            #expect(try RebuildReport(stopped: RebuildWorld.data, on: disk).member == 101, "call \(ordinal)")
            #expect(try keys(in: RebuildWorld.data, on: disk).isSuperset(of: world.acknowledged()), "call \(ordinal)")
            if isWhole { break }
        }
    }
}
