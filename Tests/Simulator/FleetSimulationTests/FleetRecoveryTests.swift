import Balancing
import Host
import Simulation
import Testing

struct FleetRecoveryTests {
    private static let size = 200
    private static let seeds: ClosedRange<UInt64> = scaled(1...1, long: 1...3)

    private func fleet(_ rules: Fleet.Rules, after trouble: Fleet.Trouble, seed: UInt64) -> Fleet {
        let fleet = Fleet(size: Self.size, rules, seed: seed)
        #expect(fleet.lostLeases == 0 && fleet.handshakes == 0)
        fleet.suffer(trouble, at: fleet.members, for: .seconds(5))
        fleet.run(seconds: 25)
        return fleet
    }

    @Test(arguments: Fleet.Trouble.allCases, seeds)
    func troubleAtAllMembersCostsNoLeaseAndAtMostOneHandshakeEach(trouble: Fleet.Trouble, seed: UInt64) {
        let fleet = fleet(.current, after: trouble, seed: seed)
        defer { fleet.close() }
        #expect(fleet.lostLeases == 0)
        #expect(fleet.handshakes <= (trouble == .pause ? Self.size / 10 : 3 * Self.size))
        #expect(fleet.connections == 3 * Self.size)
    }

    @Test(.enabled(if: isLongRun, "long"), arguments: Fleet.Trouble.allCases, [1] as [UInt64])
    func probesAloneLoseNoLeaseEither(trouble: Fleet.Trouble, seed: UInt64) {
        let fleet = fleet(.probesOnly, after: trouble, seed: seed)
        defer { fleet.close() }
        #expect(fleet.lostLeases == 0)
    }

    @Test(.enabled(if: isLongRun, "long"), arguments: Fleet.Trouble.allCases, [1] as [UInt64])
    func abandonedHandshakesAreFoundToLoseLeases(trouble: Fleet.Trouble, seed: UInt64) {
        let fleet = fleet(.impatient, after: trouble, seed: seed)
        defer { fleet.close() }
        #expect(fleet.lostLeases > Self.size / 10)
    }

    @Test(arguments: Fleet.Trouble.allCases, seeds)
    func aRenewalSoonLeavesOneTroubledMember(trouble: Fleet.Trouble, seed: UInt64) throws {
        let fleet = Fleet(size: 50, seed: seed)
        defer { fleet.close() }
        fleet.suffer(trouble, at: [fleet.members[1]], for: .seconds(10))
        #expect(try #require(fleet.workers.map(\.longestWait).max()) < .milliseconds(1_750))
    }

    @Test(arguments: Simulation.seeds(1, long: 15))
    func randomTroublesLeaveNoEffects(seed: UInt64) {
        let fleet = Fleet(size: 20, seed: seed)
        defer { fleet.close() }
        for trouble in (Fleet.Trouble.allCases + Fleet.Trouble.allCases).shuffled(using: &fleet.random) {
            let affected = fleet.members.shuffled(using: &fleet.random).prefix(Int.random(in: 1...3, using: &fleet.random))
            fleet.suffer(trouble, at: Array(affected), for: fleet.draw(100..<25_000))
            fleet.run(fleet.draw(0..<5_000))
        }
        fleet.run(seconds: 90)
        let before = (probes: fleet.probes, handshakes: fleet.handshakes)
        fleet.run(seconds: 35)
        #expect(fleet.probes == before.probes && fleet.handshakes == before.handshakes)
        for worker in fleet.workers {
            let view = worker.proxy.balancer.view
            #expect(view.endpoints.allSatisfy { $0.standing == .serving && $0.sendsHeartbeats })
            #expect(view.connectPatience == .seconds(1) && worker.wait < .seconds(1))
        }
    }
}
