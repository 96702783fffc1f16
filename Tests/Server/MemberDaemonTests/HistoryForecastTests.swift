import Configuration
import Host
import Testing

@testable import MemberDaemon

@Suite struct HistoryForecastTests {
    /// A store with a quota of 1 GB, sampled every 10 seconds.
    private struct Store {
        var forecast: HistoryForecast = HistoryForecast(automatic: nil)
        var sample: HistoryForecast.Sample = .init(
            time: Instant(nanoseconds: 0), revision: 1, compactRevision: 0, keyCount: 0, bytesInUse: 0)

        /// Ten revisions per step. Returns the estimate after each step.
        mutating func run(minutes: Int, bytesPerSecond: Int64 = 100_000, addsKeys: Bool = false) -> [Int64?] {
            (0..<minutes * 6).map { _ in
                sample.time = sample.time + .seconds(10)
                sample.revision += 10
                sample.keyCount += addsKeys ? 10 : 0
                sample.bytesInUse += 10 * bytesPerSecond
                return forecast.update(sample, freeBytes: 1_000_000_000 - sample.bytesInUse)
            }
        }

        mutating func compact() { (sample.compactRevision, sample.bytesInUse) = (sample.revision, 0) }
    }

    @Test func overwritesGiveTheTimeLeft() {
        var store: Store = Store()
        #expect(store.run(minutes: 1) == [nil, nil, nil, nil, nil, 9_940])
        #expect(store.run(minutes: 200).last == 1)
    }

    @Test func newKeysAndSlowGrowthGiveNoWarning() {
        var (keys, slow): (Store, Store) = (Store(), Store())
        #expect(keys.run(minutes: 120, addsKeys: true).allSatisfy { $0 == nil })
        #expect(slow.run(minutes: 600, bytesPerSecond: 300).allSatisfy { $0 == nil })
        #expect(slow.run(minutes: 60, bytesPerSecond: 500).last != .some(nil))
    }

    @Test func aBurstIsNotAveragedAwayAndIsForgottenAfterAnHour() {
        var store: Store = Store()
        _ = store.run(minutes: 59, bytesPerSecond: 0)
        #expect(store.run(minutes: 2).last == 9_880)
        #expect(store.run(minutes: 61, bytesPerSecond: 0).last == .some(nil))
    }

    @Test(arguments: [5, 120]) func aClientThatCompactsRegularlyEndsTheWarningUntilItStops(minutes: Int) {
        var store: Store = Store()
        for round in 0..<5 {
            let estimates: [Int64?] = store.run(minutes: minutes)
            // A long interval is known after two compactions.
            #expect(estimates.contains { $0 != nil } == (round == 0 || (round == 1 && minutes > 15)))
            store.compact()
        }
        #expect(store.run(minutes: 2 * minutes + 6).last != .some(nil))
    }

    @Test(arguments: [(6_000_000, false), (100_000_000, true)] as [(Int64, Bool)])
    func oneBurstWarnsOnlyIfItIsLarge(bytes: Int64, warns: Bool) {
        var store: Store = Store()
        _ = store.run(minutes: 1, bytesPerSecond: 10)
        store.sample.bytesInUse += bytes
        #expect(store.run(minutes: 70, bytesPerSecond: 10).contains { $0 != nil } == warns)
    }

    /// The quota holds 10,000 seconds of history, with one revision per second.
    @Test(
        arguments: [
            (.periodic(.seconds(3_600)), false), (.periodic(.seconds(7_200)), true), (.revisions(9_000), false),
            (.revisions(11_000), true),
        ] as [(AutoCompaction, Bool)])
    func aRetentionWarnsIfItKeepsTooMuch(automatic: AutoCompaction, warns: Bool) {
        var store: Store = Store(forecast: HistoryForecast(automatic: automatic))
        #expect(store.run(minutes: 60).contains { $0 != nil } == warns)
    }

    @Test func aRetentionThatKeepsUpWarnsOnlyOnceTheRateRises() {
        var store: Store = Store(forecast: HistoryForecast(automatic: .periodic(.seconds(3_600))))
        _ = store.run(minutes: 60)
        for _ in 0..<3 {
            #expect(store.run(minutes: 60).allSatisfy { $0 == nil })
            (store.sample.compactRevision, store.sample.bytesInUse) = (store.sample.revision - 3_600, 360_000_000)
        }
        #expect(store.run(minutes: 2, bytesPerSecond: 1_000_000).last != .some(nil))
    }

    @Test(arguments: [.periodic(.seconds(86_400)), .revisions(1_000_000)] as [AutoCompaction])
    func aLongRetentionGivesNoWarningWhileAClientCompacts(automatic: AutoCompaction) {
        var store: Store = Store(forecast: HistoryForecast(automatic: automatic))
        for _ in 0..<5 {
            store.compact()
            #expect(store.run(minutes: 5).allSatisfy { $0 == nil })
        }
        #expect(store.run(minutes: 11).last != .some(nil))
    }

    @Test func aRestartedMemberWaitsForTheNextCompaction() {
        var store: Store = Store()
        store.compact()
        #expect(store.run(minutes: 15).allSatisfy { $0 == nil })
        #expect(store.run(minutes: 1).allSatisfy { $0 != nil })
    }
}
