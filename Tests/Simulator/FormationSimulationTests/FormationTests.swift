import ClusterIdentity
import Simulation
import Testing

struct FormationTests {
    @Test func killedCommandsPartitionsAndReimagedHostsNeverMakeTwoClusters() {
        var (replacements, repeatedBootstraps, complete) = (0, 0, 0)
        for seed in seeds(40, long: 3_000, from: 0) {
            let world = FormationWorld(size: 3 + Int(seed % 3), seed: seed)
            for _ in 0..<1_500 {
                let host = world.hosts[.random(in: world.hosts.indices, using: &world.random)]
                switch Int.random(in: 0..<(seed.isMultiple(of: 2) ? 300 : 1_500), using: &world.random) {
                case 0..<5: world.reimage(host)
                case 5: if host.hasStarted { world.loseData(host) }
                case 6: world.remove(host)
                case 7..<10: host.side = 1
                case 10..<20: (host.phase, host.isUp) = (nil, false)
                case 20..<50: host.side = 0
                case 50..<150: world.run(host)
                default: world.advance(host)
                }
            }
            for host in world.hosts { host.rejoins = true }
            world.settle()
            #expect(world.violations.isEmpty, "seed \(seed)")
            // Only a lost quorum may need the operator.
            if world.cluster == nil || world.hosts.contains(where: world.isServing) {
                #expect(world.voters.count == world.hosts.count, "seed \(seed): \(world.hosts.map(\.outcome))")
                complete += 1
            }
            replacements += world.replacements
            repeatedBootstraps += max(0, world.bootstraps - 1)
        }
        #expect(replacements > 20 && repeatedBootstraps > 0 && complete > 10)
    }

    /// Any two of the lists have a host in common, whose promise is all that connects them.
    @Test func editedListsNeverMakeTwoClusters() {
        var bootstraps = 0
        for seed in seeds(150, long: 5_000, from: 0) {
            let world = FormationWorld(size: 3, seed: seed)
            for _ in 0..<12 {
                let peers = Array(world.hosts.shuffled(using: &world.random).prefix(.random(in: 2...3, using: &world.random)))
                for host in peers {
                    host.phase = nil
                    world.run(host, peers: peers)
                }
                for _ in 0..<Int.random(in: 10...45, using: &world.random) {
                    world.advance(peers[.random(in: peers.indices, using: &world.random)])
                }
            }
            #expect(world.violations.isEmpty, "seed \(seed)")
            bootstraps += world.bootstraps
        }
        #expect(bootstraps > 30)
    }

    @Test(arguments: 0..<12) func aKilledReplacementNeedsNoRequestToReturn(steps: Int) {
        let world = FormationWorld(size: 3, seed: 1)
        world.settle()
        let first = world.hosts[0]
        world.reimage(first)
        world.run(first)
        for _ in 0..<steps { world.advance(first) }
        first.phase = nil
        world.settle()
        #expect(world.voters.count == 3 && world.bootstraps == 1 && world.replacements == 1)
    }
}
