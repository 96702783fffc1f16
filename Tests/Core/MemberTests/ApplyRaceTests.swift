import Host
import Testing

@testable import Member

@Suite struct ApplyRaceTests {
    private func at(_ seconds: Int64) -> Instant { Instant(nanoseconds: 0) + .seconds(seconds) }

    @Test(arguments: [(7, 7, false), (9, 9, true), (3, 0, false), (5, 1, true)] as [(Int64, Int64, Bool)])
    func aStarvedLeaderLosesSooner(seconds: Int64, cpuSeconds: Int64, isLost: Bool) {
        var race = ApplyRace(through: 10, voters: [1, 2, 3])
        race.record(2, applied: 10, now: at(1))
        race.record(3, applied: 10, now: at(2))
        #expect(race.isLost(began: at(0), cpuTime: .seconds(cpuSeconds), now: at(seconds)) == isLost)
    }

    @Test func learnersAndFollowersThatLagDoNotCount() {
        var race = ApplyRace(through: 10, voters: [1, 2, 3])
        race.record(2, applied: 10, now: at(1))
        race.record(3, applied: 9, now: at(1))
        race.record(4, applied: 10, now: at(1))
        #expect(!race.isLost(began: at(0), cpuTime: .seconds(0), now: at(60)))
    }
}
