import EtcdAPI
import Host
import Testing

@testable import MVCC
@testable import Member

@Suite struct QuotaCompactionTests {
    private static let quota: Int64 = 4 << 20
    private let bench = Bench()
    private let value = String(repeating: "v", count: 3_800)

    init() {
        bench.settings.quota = Self.quota
        bench.settings.compactsNearQuota = true
    }

    /// Returns whether all were applied. Each has about a thousandth of the quota.
    private func write(_ keys: [String]) throws -> Bool {
        for start in stride(from: 0, to: keys.count, by: 10) {
            let answers = try bench.propose(keys[start...].prefix(10).map { put($0, value) })
            try bench.run(to: bench.now + .milliseconds(100))
            if answers.contains(where: { $0?.refusal != nil }) { return false }
        }
        return true
    }

    private var kept: Int64 { bench.published.view.currentRevision - bench.published.view.compactRevision }

    @Test func mostOfTheHistoryThatFitsIsKept() throws {
        try bench.start()
        #expect(try write([String](repeating: "k", count: 600)) && bench.published.view.compactRevision < 0)
        for _ in 0..<20 {
            #expect(try write([String](repeating: "k", count: 100)))
            #expect((550...750).contains(kept), "\(kept)")
        }
        #expect(bench.published.status.alarms.isEmpty)
    }

    @Test func historyBehindMuchLiveDataIsFound() throws {
        try bench.start()
        #expect(try write((0..<780).map { "k\($0)" }) && bench.published.view.compactRevision < 0)
        #expect(try write([String](repeating: "k", count: 1_000)) && kept > 5)
    }

    @Test func nothingIsCompactedIfLiveDataFillsTheDatabase() throws {
        try bench.start()
        #expect(try !write([String](repeating: "k", count: 20) + (0..<1_200).map { "k\($0)" }))
        #expect(bench.published.view.compactRevision < 0)
    }

    @Test func aBulkDeleteCanBeUndoneWhileItFits() throws {
        try bench.start()
        #expect(try write((0..<740).map { "k\($0)" }))
        _ = try bench.propose([.deleteRange(DeleteRangeRequest(key: [0], rangeEnd: [0]))])
        #expect(try write([String](repeating: "k", count: 30)) && bench.published.view.compactRevision < 0)
        #expect(try write([String](repeating: "k", count: 400)) && bench.published.view.compactRevision >= 742)
    }

    @Test func aConfiguredRetentionIsKept() throws {
        bench.settings.autoCompaction = .periodic(.seconds(3_600))
        try bench.start()
        #expect(try !write([String](repeating: "k", count: 1_200)) && bench.published.view.compactRevision < 0)
    }

    @Test func writesWaitForASlowScanAndTheCompactionDoesNotWaitForItsEnd() throws {
        var compaction = try #require(QuotaCompaction(bench.settings))
        bench.settings.compactsNearQuota = false
        try bench.start()
        #expect(try write([String](repeating: "k", count: 850)))
        let store = bench.member.machine.store
        let usage = QuotaCompaction.Usage(
            inUse: Int(Self.quota) / 100 * 86, uncommitted: 0, revision: store.currentRevision, isCompacting: false)
        compaction.follow(store)
        var now = bench.now
        while compaction.dueRevision(usage, now: now) == nil {
            #expect(compaction.space(usage, now: now) == 0)
            compaction.scanned(try #require(compaction.scan(store, usage, diskOperations: 1)).run().history)
            now = now + .seconds(1)
        }
        #expect(now - bench.now > .seconds(3) && compaction.history.revision < 100)
    }

    @Test func writesWaitForSpaceButNotForEver() throws {
        var compaction = try #require(QuotaCompaction(bench.settings))
        func space(_ percent: Int, after seconds: Int64) -> Int {
            let usage = QuotaCompaction.Usage(
                inUse: Int(Self.quota) / 100 * percent, uncommitted: 0, revision: 9, isCompacting: true)
            return compaction.space(usage, now: bench.now + .seconds(seconds))
        }
        #expect([space(88, after: 0), space(87, after: 1), space(87, after: 2), space(87, after: 3)] == [0, 0, 0, .max])
        #expect(space(65, after: 4) == Int(Self.quota) / 100 * 10)
    }
}
