import Testing

@testable import Backup

@Suite struct YieldPolicyTests {
    /// Whether the backup yields in each of 200 intervals. `member` gives an interval's number of syncs and their mean duration.
    private func run(hasMetrics: Bool = true, _ member: (_ interval: Int, _ yields: Bool) -> (Double, Double)) -> [Bool] {
        var (policy, yields, count, seconds) = (YieldPolicy(), true, 0.0, 0.0)
        return (0..<200).map { interval in
            let (syncs, mean) = member(interval, yields)
            count += syncs
            seconds += syncs * mean
            yields = policy.shouldYield(after: .init(count: count, seconds: hasMetrics ? seconds : nil), wasYielding: yields)
            return yields
        }
    }

    @Test(arguments: [0.0, 500]) func aMemberThatIsIdleOrUnaffectedAllowsFullSpeed(syncs: Double) {
        #expect(!run { _, yields in (syncs, yields ? 0.001 : 0.0011) }.dropFirst(syncs == 0 ? 1 : 32).contains(true))
    }

    @Test func slowerSyncsMakeFullSpeedRareUntilTheyEnd() {
        let yields = run { interval, yields in (500, yields || interval >= 150 ? 0.001 : 0.002) }
        #expect((1...150).allSatisfy { length in yields[..<length].count { !$0 } <= length / 32 })
        #expect(!yields[185...].contains(true))
    }

    @Test func writesThatBeginAtFullSpeedAreNotTheirOwnBaseline() {
        let yields = run { interval, yields in (interval < 50 ? 0 : 500, yields ? 0.001 : 0.002) }
        #expect(yields[50...].count { !$0 } <= 8)
    }

    @Test func withoutMetricsEveryWriteCounts() {
        let yields = run(hasMetrics: false) { interval, _ in (interval < 50 ? 1 : 0, 0) }
        #expect(yields == (0..<200).map { $0 < 50 })
    }
}
