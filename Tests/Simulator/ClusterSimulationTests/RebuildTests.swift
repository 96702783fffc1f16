import Host
import Rebuild
import Records
import Simulation
import Testing

@testable import ClusterSimulation

/// Recoveries and restores that race with each other, with cancellations and with power failures. Each test's seed is its argument.
@Suite struct RebuildTests {
    /// No operator begins anew once a cluster has been decided on.
    /// - Parameter operators: the hosts on which commands are run.
    private func stir(_ world: RebuildWorld, _ kind: RebuildPlan.Kind, hosts: [RebuildHost], operators: [RebuildHost]) throws {
        world.lossPercent = 10
        for host in hosts { host.kills = { if case .report = $0 { true } else { false } } }
        for _ in 0..<25 {
            let host = try #require(hosts.randomElement(using: &world.random))
            switch Int.random(in: 0..<12, using: &world.random) {
            case 0: try host.powerOff()
            case 1: if world.founders.isEmpty { host.run(kind, cancels: true) }
            case 2: host.kill()
            case 3: world.proxy.restart()
            case 4...7: host.powerOn()
            default: (world.founders.first ?? operators.randomElement(using: &world.random))?.run(kind)
            }
            try world.cluster.run(for: .milliseconds(Int64.random(in: 10...1_000, using: &world.random)))
        }
        world.lossPercent = 0
        for host in hosts {
            host.kill()
            host.kills = { _ in false }
            host.powerOn()
        }
    }

    /// Runs the command on each host in turn, until one succeeds.
    private func finish(_ world: RebuildWorld, _ kind: RebuildPlan.Kind, hosts: [RebuildHost]) throws -> RebuildHost {
        // Two initiators refuse each other, and advise a cancellation.
        if world.founders.isEmpty {
            for host in try initiators(among: hosts).dropFirst() { try world.complete(kind, at: host, cancels: true) }
        }
        let isDone = try (hosts + hosts).contains { host in
            try world.cluster.run(for: .seconds(2))
            return try world.complete(kind, at: world.founders.first ?? host)
        }
        try #require(isDone && world.founders.count == 1, "\(hosts.map(\.error))")
        for host in try initiators(among: hosts) { try abandonOvertaken(world, kind, at: host) }
        try expectOneCluster(world, at: world.founders[0], hosts: hosts)
        return world.founders[0]
    }

    private func isProgress(_ prefix: String) -> (RebuildEffect) -> Bool {
        { if case .progress(let step) = $0 { step.hasPrefix(prefix) } else { false } }
    }

    private func initiators(among hosts: [RebuildHost]) throws -> [RebuildHost] {
        try hosts.filter { try $0.files.suspension()?.isOwn == true }
    }

    /// Only an operator ends an initiator's suspension, even if another host has replaced the cluster without it.
    private func abandonOvertaken(_ world: RebuildWorld, _ kind: RebuildPlan.Kind, at host: RebuildHost) throws {
        #expect(host.member == nil)
        try world.complete(kind, at: host)
        #expect(host.error.contains("already belongs to a cluster that has replaced this one") && world.founders.count == 1)
        try world.complete(kind, at: host, cancels: true)
    }

    /// Each host has joined it or has exited, the proxy serves it, it has all its writes, and the second cluster still runs.
    private func expectOneCluster(_ world: RebuildWorld, at founder: RebuildHost, hosts: [RebuildHost]) throws {
        let id = try #require(founder.status?.clusterID)
        try #require(
            try world.cluster.run(within: .seconds(90)) { _ in
                world.proxy.cluster == id && hosts.allSatisfy { $0.status?.clusterID == id || $0.exit == "superseded" }
            })
        try world.cluster.run(for: .seconds(1))
        let acknowledged = world.acknowledged(by: id)
        try world.cluster.run(for: .milliseconds(500))
        #expect(try !acknowledged.isEmpty && world.contents(of: founder.disk).keys.isSuperset(of: acknowledged))
        #expect(world.bystanders[0].status?.hasLeader == true)
    }

    @Test(arguments: seeds(3, long: 24))
    func restoresNeverLeaveTwoClusters(seed: UInt64) throws {
        let world = try RebuildWorld(size: [3, 4, 5][Int(seed % 3)], seed: seed)
        // Each half of four voters may restore without the other.
        try stir(world, .restore, hosts: world.hosts, operators: world.hosts.count == 4 ? [world.hosts[0]] : world.hosts)
        _ = try finish(world, .restore, hosts: world.hosts)
        #expect(world.acknowledged(by: world.firstCluster, late: true).isEmpty)
    }

    @Test(arguments: seeds(3, long: 24))
    func halfOfTheVotersRecoverEveryAcknowledgedWrite(seed: UInt64) throws {
        let world = try RebuildWorld(size: 4, seed: seed)
        let order = world.hosts.shuffled(using: &world.random)
        let (survivors, lost) = (Array(order[..<2]), order[2...])
        // Its log falls behind.
        for host in [survivors[0], order[2]] {
            try world.cluster.run(for: .seconds(3))
            try host.powerOff()
        }
        try order[3].powerOff()
        let kind = RebuildPlan.Kind.recover(lost: lost.map(\.name))
        try stir(world, kind, hosts: survivors, operators: survivors)
        let founder = try finish(world, kind, hosts: survivors)
        for host in lost { host.powerOn() }
        try expectOneCluster(world, at: founder, hosts: world.hosts)
        let acknowledged = world.acknowledged(by: world.firstCluster)
        #expect(world.lastPlan?.hasEveryWrite == true && founder.status?.membership.members.count == 2)
        #expect(try !acknowledged.isEmpty && world.contents(of: founder.disk).keys.isSuperset(of: acknowledged))
    }

    @Test(arguments: seeds(2, long: 12))
    func aRepeatedRestoreKeepsItsRecoveryPointAndTheWritesSince(seed: UInt64) throws {
        let world = try RebuildWorld(size: 3, seed: seed)
        let host = world.hosts[Int(seed % 3)]
        host.kills = { if case .build = $0 { true } else { false } }
        try world.complete(.restore, at: host)
        try world.backUp()
        var hasReachedReport = false
        for _ in 0..<100 where !hasReachedReport {
            host.kills = { [unowned world] in
                if case .report = $0 { hasReachedReport = true }
                return hasReachedReport || Int.random(in: 0..<20, using: &world.random) == 0
            }
            try world.complete(.restore, at: host)
        }
        let other = world.hosts[Int((seed + 1) % 3)]
        #expect(try !world.complete(.restore, at: other) && other.error.hasSuffix("run it again on \(host.name)"))
        host.kills = { _ in false }
        _ = try finish(world, .restore, hosts: world.hosts)
        #expect(try world.contents(of: host.disk).keys.intersection(world.backups[1].keys) == world.backups[0].keys)
        #expect(world.backups[0].keys != world.backups[1].keys && world.hosts.allSatisfy { $0.member != nil })
        // After the success, the same words are a new restore.
        #expect(try world.complete(.restore, at: host) && world.founders.count == 2)
    }

    @Test(arguments: seeds(2, long: 6))
    func aKilledRestoreAfterAnUnfinishedOneCanBeRepeatedOrCancelled(seed: UInt64) throws {
        let world = try RebuildWorld(size: 3, seed: seed)
        let (host, cancels) = (world.hosts[0], seed.isMultiple(of: 2))
        host.kills = { if case .report = $0 { true } else { false } }
        try world.complete(.restore, at: host)
        host.arguments = "--revision 5"
        host.kills = isProgress("suspended")
        try world.complete(.restore, at: host)
        try #require(try host.files.suspension()?.state == .waiting)
        host.kills = { _ in false }
        try world.complete(.restore, at: host, cancels: cancels)
        try world.cluster.run(for: .seconds(6))
        #expect(host.error == "" && world.founders.count == (cancels ? 1 : 2))
        try expectOneCluster(world, at: host, hosts: world.hosts)
    }

    @Test func ofTwoInterruptedRestoresOneFinishesAfterTheOtherIsCancelled() throws {
        let world = try RebuildWorld(size: 3, seed: 1)
        let rivals = Array(world.hosts[..<2])
        for host in rivals {
            host.kills = isProgress("began to suspend")
            host.run(.restore)
        }
        try world.cluster.run(for: .seconds(5))
        for (host, other) in zip(rivals, rivals.reversed()) {
            host.kills = { _ in false }
            #expect(try !world.complete(.restore, at: host) && host.error.contains("was begun on \(other.name)"))
        }
        #expect(try finish(world, .restore, hosts: world.hosts) === rivals[0])
        #expect(world.hosts.allSatisfy { $0.member != nil })
    }

    @Test(arguments: seeds(1, long: 6))
    func anInterruptedRestoreCannotUndoOneThatHasOvertakenIt(seed: UInt64) throws {
        let world = try RebuildWorld(size: 3, seed: seed)
        let overtaken = world.hosts[2]
        overtaken.kills = isProgress("began to suspend")
        try world.complete(.restore, at: overtaken)
        try overtaken.powerOff()
        try #require(try world.complete(.restore, at: world.hosts[0]))
        overtaken.kills = { _ in false }
        overtaken.powerOn()
        try world.cluster.run(for: .seconds(6))
        try abandonOvertaken(world, .restore, at: overtaken)
        try expectOneCluster(world, at: world.hosts[0], hosts: world.hosts)
        #expect(overtaken.exit == "superseded" && world.acknowledged(by: world.firstCluster, late: true).isEmpty)
    }

    @Test(arguments: seeds(2, long: 12))
    func aRestartedProxyAvoidsOldMembersThatBootFirst(seed: UInt64) throws {
        let world = try RebuildWorld(size: 3, seed: seed)
        let (survivor, lost) = (world.hosts[0], world.hosts[1...])
        for host in lost { try host.powerOff() }
        if seed.isMultiple(of: 2) {
            try world.initialize(survivor)
        } else {
            try world.complete(.recover(lost: lost.map(\.name)), at: survivor)
        }
        try world.cluster.run(for: .seconds(2))
        try expectOneCluster(world, at: survivor, hosts: [survivor])
        try survivor.powerOff()
        for host in lost { host.powerOn() }
        for seconds: Int64 in [3, 20] {
            world.proxy.restart()
            try world.cluster.run(for: .seconds(seconds))
        }
        #expect(lost.allSatisfy { $0.status?.hasLeader == true } && world.proxy.cluster == nil)
        survivor.powerOn()
        try world.cluster.run(for: .seconds(2))
        try expectOneCluster(world, at: survivor, hosts: world.hosts)
    }

    @Test(arguments: seeds(1, long: 6))
    func clonesAndCopiesLeaveTheOriginalAlone(seed: UInt64) throws {
        let world = try RebuildWorld(size: 3, seed: seed)
        let clone = world.clone(world.hosts[Int(seed % 3)])
        #expect(try !world.complete(.restore, at: clone))
        #expect([clone.error, clone.exit].allSatisfy { $0?.contains("duplicate of \(clone.name)") == true })
        // The second has a member's files and address, but the other members respond.
        for host in [clone, world.hosts[2]] { try world.initialize(host) }
        try world.cluster.run(for: .seconds(12))
        #expect(world.hosts[..<2].allSatisfy { $0.status?.clusterID == world.firstCluster })
        #expect(try clone.status?.hasLeader == true && clone.files.record() == nil)
        try expectOneCluster(world, at: world.hosts[0], hosts: [])
    }

    @Test(arguments: seeds(2, long: 6))
    func aCancelledRestoreLeavesTheOldClusterServing(seed: UInt64) throws {
        let world = try RebuildWorld(size: 3, seed: seed)
        world.hosts[0].run(.restore)
        #expect(try world.cluster.run(within: .seconds(10)) { _ in (try? world.hosts[1].files.suspension()) != nil })
        try world.complete(.restore, at: world.hosts[0], cancels: true)
        try world.cluster.run(for: .seconds(6))
        let before = world.acknowledged(by: world.firstCluster).count
        try world.cluster.run(for: .seconds(1))
        #expect(
            world.founders.isEmpty && world.hosts.allSatisfy { $0.member != nil }
                && world.acknowledged(by: world.firstCluster).count > before)
    }

    @Test func aPowerFailureAtAnyPointOfTheExchangeLosesNeitherDirectory() throws {
        let world = try RebuildWorld(size: 1, seed: 1)
        let host = world.hosts[0]
        host.run(.restore)
        #expect(try world.cluster.run(within: .seconds(10)) { _ in !world.founders.isEmpty })
        let (old, new) = (
            try RebuildReport(stopped: RebuildHost.data, on: host.disk),
            try RebuildReport(stopped: host.files.staged, on: host.disk)
        )
        let id = try #require(try host.files.suspension()?.id)
        for ordinal in 1... {
            let disk = host.disk.copy()
            let files = RebuildFiles(disk, RebuildHost.data)
            disk.inject(DiskFault(.changing, ordinal: ordinal, isLasting: true))
            let isWhole = (try? files.finishReplacing()) != nil
            disk.clearFaults()
            disk.crash(choosing: &world.random)
            try files.finishReplacing()
            #expect(try files.suspension() == nil && files.record()?.predecessors == [old.cluster], "call \(ordinal)")
            #expect(try RebuildReport(stopped: files.kept(by: id), on: disk) == old, "call \(ordinal)")
            #expect(try RebuildReport(stopped: RebuildHost.data, on: disk) == new, "call \(ordinal)")
            #expect(try world.contents(of: disk).keys == world.backups[0].keys, "call \(ordinal)")
            if isWhole { break }
        }
    }
}
