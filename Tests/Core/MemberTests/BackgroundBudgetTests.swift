import Host
import Testing

@testable import Member

@Suite struct BackgroundBudgetTests {
    private let budget = BackgroundBudget()
    private let start = Instant(nanoseconds: 0) + .seconds(100)

    /// The volume grants a tenth of its operations every 100 ms, and makes further ones wait. The WAL is synced every 10 ms.
    @Test(arguments: [600, 3_000, 16_000], [1, 3])
    func deferrableJobsShareWhatTheVolumeHas(limit: Int, jobs: Int) {
        var due = Array(repeating: start, count: jobs)
        var (queued, done, delayed) = (0, 0, 0)
        for millisecond in 0..<120_000 {
            let now = start + .milliseconds(Int64(millisecond))
            if millisecond % 100 == 0 { queued = max(0, queued - limit / 10) }
            if millisecond % 10 == 0 {
                let wait = queued > limit / 10 ? 100 - millisecond % 100 : 0
                budget.recordSync(took: .milliseconds(Int64(1 + wait)), now: now)
                if wait > 0 { delayed += 1 }
            }
            for job in due.indices where due[job] <= now && queued <= limit / 10 {
                let operations = budget.operationsPerStep(now: now) ?? limit
                (queued, done) = (queued + operations, done + operations)
                due[job] =
                    now
                    + budget.charge(
                        .init(diskOperations: operations, cpuTime: .seconds(0), duration: .seconds(0)), .deferrable, now: now)
            }
        }
        #expect(done / 120 > limit / 2)
        #expect(delayed < 12_000 / 50)
    }

    @Test func anIdleMemberPausesNothing() {
        budget.recordSync(took: .milliseconds(1), now: start)
        let cost = BackgroundBudget.Cost(diskOperations: 500, cpuTime: .milliseconds(5), duration: .milliseconds(10))
        #expect(budget.charge(cost, .deferrable, now: start) == .milliseconds(490))
        #expect(budget.charge(cost, .deferrable, now: start + .seconds(1)) == .seconds(0))
        #expect(budget.operationsPerStep(now: start + .seconds(1)) == nil)
    }

    @Test(arguments: [(50, 1, 1), (1_000, 25, 25), (100_000, 100, 300)])
    func theCPUIsYieldedInProportionToTheRequests(perSecond: Int, awaited: Int, deferrable: Int) {
        let cost = BackgroundBudget.Cost(cpuTime: .milliseconds(100), duration: .milliseconds(100))
        #expect(budget.charge(cost, .awaited, now: start) == .seconds(0))
        budget.recordRequests(perSecond)
        let pauses = [.awaited, .deferrable].map {
            Int((budget.charge(cost, $0, now: start + .seconds(1)).seconds * 1000).rounded())
        }
        #expect(pauses == [awaited, deferrable])
    }

    @Test func awaitedWorkYieldsTheDiskOnlyAfterADelayedSync() {
        let cost = BackgroundBudget.Cost(diskOperations: 5_000, cpuTime: .milliseconds(5), duration: .milliseconds(80))
        budget.recordSync(took: .milliseconds(1), now: start)
        #expect(budget.charge(cost, .awaited, now: start) == .seconds(0))
        budget.recordSync(took: .milliseconds(50), now: start)
        #expect(budget.charge(cost, .awaited, now: start) == .milliseconds(75))
    }
}
