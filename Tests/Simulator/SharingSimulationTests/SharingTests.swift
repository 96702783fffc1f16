import Bytes
import ClusterIdentity
import Enrolment
import Rebuild
import Sharing
import Simulation
import Testing

struct SharingTests {
    @Test func anIncompleteCopyOfACorruptRecordDoesNotRenameTheCluster() {
        var named = ClusterRecord()
        named.name = "production"
        let world = SharingWorld(size: 3) { hosts in
            (hosts[0].files.record, hosts[1].files.record, hosts[1].side) = (.corrupt(reason: "corrupt"), .intact(named), 1)
        }
        world.run(milliseconds: 10_000)
        world.hosts[1].side = 0
        world.run(milliseconds: 30_000)
        #expect(world.hosts.allSatisfy { $0.files.intactRecord?.name == "production" })
    }

    @Test func revocationsSurviveCrashesPartitionsAndConcurrentCommands() {
        var acknowledged = 0
        for seed in seeds(15, long: 1_000, from: 0) {
            let world = SharingWorld(size: 2 + Int(seed % 4), seed: seed) { $0[1].isOld = seed.isMultiple(of: 3) }
            world.lossPercent = 10
            for step in 0..<80 {
                let host = world.hosts[.random(in: world.hosts.indices, using: &world.random)]
                switch Int.random(in: 0..<11, using: &world.random) {
                case 0: world.crash(host)
                case 1, 2, 3: world.start(host)
                case 4: host.side = .random(in: 0...1, using: &world.random)
                case 5: host.isDiskFull.toggle()
                case 6: host.isPeerPortBlocked.toggle()
                case 7: for other in world.hosts { world.revoke("\(other.record.name)-\(step)", at: other) }
                default: world.revoke("name\(step % 20)", at: host)
                }
                world.run(milliseconds: .random(in: 0...(step.isMultiple(of: 4) ? 2_000 : 100), using: &world.random))
            }
            if seed.isMultiple(of: 2) { world.hosts.forEach(world.crash) }
            world.lossPercent = 0
            for host in world.hosts { (host.side, host.isDiskFull, host.isPeerPortBlocked) = (0, false, false) }
            world.hosts.forEach(world.start)
            world.run(milliseconds: 20_000)
            let names = world.hosts[0].stored
            #expect(names.isSuperset(of: world.acknowledged) && names.isSubset(of: world.requested), "seed \(seed)")
            for host in world.hosts {
                #expect(host.isServing && host.enforced == names && host.stored == names, "seed \(seed)")
                #expect(host.files.intactRecord?.revoked == names, "seed \(seed)")
                #expect(host.files.intactRecord?.name == "cluster-of-m1", "seed \(seed)")
            }
            acknowledged += world.acknowledged.count
        }
        #expect(acknowledged > 100)
    }

    @Test func idleMembersExchangeOnlyDigests() {
        let world = SharingWorld(size: 3) { hosts in
            for host in hosts { host.files.settings = ["max-txn-ops": "\(host.record.id)"] }
            hosts[1].files.backup = BackupDefaults(["to": "s3://b"])
            hosts[2].files.retiredAuthorities = ["old"]
            hosts[2].files.origin = RebuildRecord(id: "r", command: "recover", predecessors: [5])
        }
        world.revoke("app", at: world.hosts[0])
        world.run(milliseconds: 15_000)
        world.traffic = .init()
        world.run(milliseconds: 60_000)
        #expect(world.traffic.connections == 0 && world.traffic.fullOffers == 0 && world.traffic.writes == 0)
        #expect(world.traffic.requests <= 6 * 7)
        for host in world.hosts {
            let record = host.files.intactRecord
            #expect(record?.retiredAuthorities == ["old"] && record?.backup.destination == "s3://b")
            #expect(record?.settings == ["max-txn-ops": "\(host.record.id)"] && host.files.origin?.predecessors == [5])
        }
    }

    @Test(arguments: [false, true]) func aStartWaitsForOneTimeoutAtMostAndLearnsTheNamesFirst(isOld: Bool) {
        let world = SharingWorld(size: 3) { $0[0].isOld = isOld }
        let late = world.hosts[2]
        world.run(milliseconds: 5_000)
        world.hosts.dropFirst().forEach(world.crash)
        world.revoke("app", at: world.hosts[0])
        world.start(late)
        for _ in 0..<2_600 where !late.isServing { world.run(milliseconds: 1) }
        #expect(late.isServing && late.enforced == ["app"])
    }

    @Test func commandsThatPassTheLimitTogetherLoseNothing() throws {
        var almostFull = Revocations()
        try almostFull.add((1..<Revocations.limit).map(String.init))
        let world = SharingWorld(size: 2) { hosts in
            for host in hosts { host.files.revocations = almostFull }
        }
        for host in world.hosts { world.revoke(host.record.name, at: host) }
        world.run(milliseconds: 5_000)
        world.revoke("further", at: world.hosts[0])
        #expect(world.hosts.allSatisfy { $0.stored.isSuperset(of: ["m1", "m2"]) })
        #expect(world.errors == ["at most 1000 names can be revoked"])
    }

    @Test func aFullDiskFailsTheCommandButDelaysNoEnforcement() {
        let world = SharingWorld(size: 2) { $0[0].isDiskFull = true }
        world.revoke("app", at: world.hosts[0])
        world.run(milliseconds: 5_000)
        #expect(world.errors.count == 1 && world.hosts.allSatisfy { $0.enforced == ["app"] })
        world.hosts[0].isDiskFull = false
        world.run(milliseconds: 6_000)
        #expect(world.hosts[0].stored == ["app"])
    }

    @Test(arguments: [false, true]) func nothingIsMergedFromAnUnverifiedPeerPort(isPlaintext: Bool) {
        let world = SharingWorld(size: 2) { hosts in
            if isPlaintext { hosts[1].record.peerURLs = ["http://m2:2380"] } else { hosts[0].verifiesPeers = false }
            hosts[1].files.retiredAuthorities = ["forged"]
        }
        world.revoke("app", at: world.hosts[1])
        world.run(milliseconds: 10_000)
        #expect(world.hosts[0].files.intactRecord?.retiredAuthorities == [] && world.hosts[0].stored == ["app"])
        var served: JSON?
        world.requestOffer(of: world.hosts[1], "digest=", isAuthenticated: false) { served = $0 }
        #expect(served?["revoked"] == .array([]))
    }

    @Test func aRevocationSpreadsInOneRoundTrip() {
        let world = SharingWorld(size: 5)
        world.run(milliseconds: 15_000)
        world.revoke("app", at: world.hosts[3])
        world.run(milliseconds: 600)
        #expect(world.hosts.allSatisfy { $0.enforced == ["app"] })
    }

    @Test func aRemovedMemberRevokesNothing() {
        let world = SharingWorld(size: 3)
        world.run(milliseconds: 5_000)
        let removed = world.members.removeLast()
        world.run(milliseconds: 2_000)
        world.revoke("root", at: removed)
        world.run(milliseconds: 10_000)
        #expect(world.members.allSatisfy { $0.enforced.isEmpty })
    }

    @Test func damagedFilesAreRewrittenButThoseOfALaterReleaseAreNot() {
        let world = SharingWorld(size: 3)
        world.revoke("app", at: world.hosts[0])
        world.run(milliseconds: 10_000)
        let (damaged, later, intact) = (world.hosts[1], world.hosts[2], world.hosts[1].files)
        (damaged.files.record, damaged.files.revocations) = (.corrupt(reason: "empty"), nil)
        later.files.record = .unreadable(reason: "format 2")
        world.run(milliseconds: 10_000)
        #expect(damaged.files == intact && later.files.record == .unreadable(reason: "format 2"))
    }

    @Test func anOnlyMemberTakesItsRecordFromARestore() {
        let world = SharingWorld(size: 1) { $0[0].files.record = .corrupt(reason: "empty") }
        var record = ClusterRecord()
        (record.name, record.revoked) = ("production", ["app"])
        world.send(.restore(record), named: "app", to: world.hosts[0])
        world.run(milliseconds: 2_000)
        #expect(world.acknowledged == ["app"] && world.hosts[0].files.intactRecord?.name == "production")
    }
}
