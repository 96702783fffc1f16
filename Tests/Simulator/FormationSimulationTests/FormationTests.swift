import ClusterIdentity
import Simulation
import Testing

@testable import ClusterSimulation

struct FormationTests {
    private func formed(_ size: Int = 3) throws -> FormationWorld {
        let world = try FormationWorld(size: size, seed: 1)
        try world.settle()
        try #require(world.voters.count == size)
        return world
    }

    @Test func aFirstStartAdvisesNoRecovery() throws {
        var reasons: Set<String> = []
        for seed in UInt64(1)...5 {
            let world = try FormationWorld(size: 3, seed: seed)
            for host in world.hosts { world.run(host) }
            for _ in 0..<150 {
                let host = world.hosts[.random(in: world.hosts.indices, using: &world.random)]
                try world.advance(host)
                reasons.insert(host.outcome)
            }
        }
        #expect(reasons.contains { $0.contains("no quorum yet") } && !reasons.contains { $0.contains("recover") }, "\(reasons)")
    }

    /// With every fourth seed, the leaders lack the route.
    @Test func killedCommandsPartitionsAndLostHostsNeverMakeTwoClustersOrLoseAWrite() throws {
        var (replacements, complete) = (0, 0)
        for seed in seeds(16, long: 600, from: 0) {
            let world = try FormationWorld(size: 3 + Int(seed % 3), seed: seed)
            world.simulation.leadersLackSeatRoute = seed % 4 == 3
            for _ in 0..<1_500 {
                let host = world.hosts[.random(in: world.hosts.indices, using: &world.random)]
                switch Int.random(in: 0..<(seed.isMultiple(of: 4) ? 400 : 2_000), using: &world.random) {
                case 0..<4: try world.reimage(host)
                case 4: if host.process != nil { try world.loseData(host) }
                case 5: try world.remove(host)
                case 6..<10: try world.repair(host)
                case 10..<13: host.side = 1
                case 13..<20: try world.kill(host)
                case 20..<50: host.side = 0
                case 50..<100: world.join(host)
                case 100..<300: world.run(host)
                default: try world.advance(host)
                }
            }
            for host in world.hosts { host.rejoins = true }
            try world.settle()
            #expect(world.violations.isEmpty, "seed \(seed)")
            // Only a lost quorum may need the operator. A learner does not campaign, so it may still name the last leader then.
            if world.cluster == nil || !world.voters.isEmpty {
                #expect(world.voters.count == world.hosts.count, "seed \(seed): \(world.hosts.map(\.outcome))")
                #expect(try world.hasAllWrites(), "seed \(seed)")
                complete += 1
            } else {
                let leaders = Set(world.hosts.compactMap(\.status).filter { $0.role == .leader }.map(\.memberID))
                for learner in world.hosts.filter(\.isServing).compactMap(\.status) {
                    #expect(!leaders.contains(learner.leader), "seed \(seed)")
                }
            }
            replacements += world.removed.count
        }
        #expect(replacements > 10 && complete > 3)
    }

    /// Any two of the lists have a host in common, whose promise is all that connects them.
    @Test func editedListsNeverMakeTwoClusters() throws {
        var bootstraps = 0
        for seed in seeds(75, long: 2_000, from: 0) {
            let world = try FormationWorld(size: 3, seed: seed)
            for _ in 0..<12 {
                let peers = Array(world.hosts.shuffled(using: &world.random).prefix(.random(in: 2...3, using: &world.random)))
                for host in peers {
                    host.phase = nil
                    world.run(host, peers: peers)
                }
                for _ in 0..<Int.random(in: 10...45, using: &world.random) {
                    try world.advance(peers[.random(in: peers.indices, using: &world.random)])
                }
            }
            #expect(world.violations.isEmpty, "seed \(seed)")
            bootstraps += world.bootstraps
        }
        #expect(bootstraps > 15)
    }

    @Test(arguments: ["init", "join", "repair"], scaled([false], long: [false, true]))
    func aReplacementThatIsKilledAtAnyStepRemovesOneMember(command: String, leadersLackRoute: Bool) throws {
        let world = try formed()
        world.simulation.leadersLackSeatRoute = leadersLackRoute
        for steps in 0..<16 {
            let host = world.hosts[steps % 3]
            if command == "repair" { try world.repair(host) } else { try world.reimage(host) }
            for _ in 0..<80 { try world.tick() }
            if command == "join" { world.join(host) } else { world.run(host) }
            let before = world.removed.count
            for _ in 0..<steps { try world.advance(host) }
            let isUntouched = command == "repair" && host.replacement?.oldID != host.member && world.removed.count == before
            host.phase = nil
            try world.settle()
            #expect(world.voters.count == 3 && world.removed.count == before + (isUntouched ? 0 : 1), "after \(steps) steps")
        }
        #expect(try world.hasAllWrites() && world.bootstraps == 1 && world.violations.isEmpty)
    }
}
