import EtcdAPI
import Host
import Simulation
import Testing

@testable import Member

/// What a member does about wasted space near its quota.
@Suite final class FileSizeTests {
    private static let quota: Int64 = 1 << 20
    private let bench = Bench()
    private var nextID: UInt64 = 1 << 20
    private var status: MemberStatus { bench.published.status }
    private var automaticRuns: Int { bench.events.count { if case .defragmentationBegan = $0 { true } else { false } } }

    init() { (bench.settings.quota, bench.settings.autoDefragmentationDelay) = (Self.quota, .seconds(3600)) }

    /// As a client's put. Returns its key in `bench.answers`.
    private func send(_ key: String, _ length: Int) throws -> UInt64 {
        nextID += 1
        let request = InternalRaftRequest(
            header: RequestHeader(id: nextID), request: put(key, String(repeating: "v", count: length)))
        var origin = ProposalOrigin()
        origin.quotaCost = length
        let command = MemberCommand.propose(payload: request.encoded(), id: nextID, afterCompaction: false)
        try bench.turn([ClientRequest(command, reply: ReplyAddress(loop: 0, request: nextID), origin: origin)])
        return nextID
    }

    /// Returns why the put was refused.
    private func write(_ key: String, _ length: Int) throws -> EtcdError? {
        let id = try send(key, length)
        repeat { try bench.run(to: bench.now + .milliseconds(150)) } while bench.answers[id] == nil
        return bench.answers[id]?.refusal
    }

    private func compact(deleting prefix: String = "none") throws {
        _ = try bench.propose([.deleteRange(DeleteRangeRequest(key: Array(prefix.utf8), rangeEnd: Array((prefix + "~").utf8)))])
        _ = try bench.propose([.deleteRange(DeleteRangeRequest(key: Array("keep1".utf8)))])
        _ = try bench.propose([.compaction(CompactionRequest(revision: bench.published.view.currentRevision))])
        try bench.run(to: bench.now + .seconds(1))
    }

    /// The write fits the quota, but needs pages that stay held for as long as `backup` lives.
    private func holdWriteBehindBackup() throws -> (backup: Any, write: UInt64) {
        try bench.start()
        for _ in 0..<16 { #expect(try write("a", 50_000) == nil) }
        let backup = try bench.committer.file.beginRead()
        try compact()
        #expect(try write("a", 300_000) == nil)
        let held = try send("held", 300_000)
        try bench.run(to: bench.now + .milliseconds(300))
        try #require(bench.answers[held] == nil)
        return (backup, held)
    }

    @Test(arguments: [false, true]) func growingValuesStayWithinTheMargin(isAutomatic: Bool) throws {
        if !isAutomatic { bench.settings.autoDefragmentationDelay = nil }
        try bench.start()
        for length in [17_000, 36_000, 75_000] {
            for number in 0..<700_000 / length {
                #expect(try write("state", length) == nil && write("log\(length)/\(number)", 2100) == nil)
                #expect(status.pageFileSize <= Self.quota * 13 / 10)
            }
            try compact()
        }
        #expect(automaticRuns > 0 && status.alarms.isEmpty)
    }

    @Test func aLongBackupStopsGrowthWithoutAnAlarm() throws {
        try bench.start()
        for _ in 0..<16 { #expect(try write("a", 50_000) == nil) }
        var backup = Optional(try bench.committer.file.beginRead())
        try compact()
        #expect(try Set((0..<10).map { _ in try write("a", 50_000) }) == [nil, .noSpace])
        #expect(status.pageFileSize <= Self.quota * 122 / 100 && status.alarms.isEmpty)
        #expect(try bench.propose([.deleteRange(DeleteRangeRequest(key: Array("a".utf8)))])[0]?.response != nil)
        #expect(status.isAtSizeLimit && status.oldPageDemand == .urgent)
        #expect(backup.take() != nil)
        try bench.run(to: bench.now + .seconds(2))
        #expect(!status.isAtSizeLimit && status.oldPageDemand == .none)
        #expect(try write("a", 50_000) == nil)
    }

    @Test func aWriteOverTheQuotaIsNotHeld() throws {
        try bench.start()
        // The quota sees these only after their commit, so they raise no alarm.
        for _ in 0..<13 { _ = try send("a", 100_000) }
        try bench.run(to: bench.now + .seconds(1))
        try #require(status.pageFileSizeInUse > Self.quota * 12 / 10 && status.alarms.isEmpty)
        let id = try send("b", 100_000)
        #expect(bench.answers[id]?.refusal == .noSpace && status.isRaised(.nospace))
        #expect(try bench.value("b") == nil)
    }

    @Test func aHeldWriteRaisesTheAlarmOnceOthersHaveFilledTheQuota() throws {
        let (backup, held) = try holdWriteBehindBackup()
        defer { withExtendedLifetime(backup) {} }
        _ = try bench.propose([put("a", String(repeating: "v", count: 600_000))])
        try bench.run(to: bench.now + .milliseconds(300))
        #expect(bench.answers[held]?.refusal == .noSpace && status.isRaised(.nospace))
        #expect(try bench.value("held") == nil)
    }

    @Test func noWriteIsHeldDuringAnotherMembersAlarm() throws {
        let (backup, held) = try holdWriteBehindBackup()
        defer { withExtendedLifetime(backup) {} }
        _ = try bench.propose([.alarm(AlarmRequest(action: .activate, memberID: 8, alarm: .nospace))])
        let later = try send("later", 300_000)
        #expect(bench.answers[later]?.refusal == .noSpace)
        try bench.run(to: bench.now + .milliseconds(300))
        #expect(bench.answers[held]?.refusal == .noSpace && status.alarms.map(\.memberID) == [8])
    }

    @Test func aHeldWriteThatFitsTheQuotaSucceedsAfterTheBackup() throws {
        let held = try holdWriteBehindBackup().write
        try bench.run(to: bench.now + .seconds(2))
        #expect(bench.answers[held]?.response != nil && status.alarms.isEmpty)
    }

    @Test func writesThatCannotBeHeldAlsoDisplaceSlowReaders() throws {
        try bench.start()
        for _ in 0..<16 { #expect(try write("a", 50_000) == nil) }
        let reader = try bench.committer.file.beginRead()
        defer { withExtendedLifetime(reader) {} }
        try compact()
        for demand: OldPageDemand in [.wanted, .urgent] {
            _ = try bench.propose([put("a", String(repeating: "v", count: 250_000))])
            try bench.run(to: bench.now + .seconds(2))
            #expect(status.oldPageDemand == demand && !status.isAtSizeLimit)
        }
    }

    @Test func smallWritesDoNotCreepPastTheMargin() throws {
        try bench.start()
        for _ in 0..<16 { #expect(try write("a", 50_000) == nil) }
        let backup = try bench.committer.file.beginRead()
        defer { withExtendedLifetime(backup) {} }
        try compact()
        for _ in 0..<10 where !status.isAtSizeLimit { _ = try write("a", 50_000) }
        #expect(try (0..<150).contains { _ in try write("b", 900) == .noSpace })
    }

    @Test func aFileThatIsOpenedOversizedServesAndShrinks() throws {
        bench.settings.quota = nil
        try bench.start()
        for _ in 0..<40 { #expect(try write("a", 50_000) == nil) }
        try compact()
        var random = SeededRandom(seed: 1)
        bench.crash(.lost, &random)
        bench.settings.quota = Self.quota
        try bench.start()
        #expect(try write("b", 100_000) == nil)
        try bench.run(to: bench.now + .seconds(5))
        #expect(status.pageFileSize < Self.quota / 2 && status.alarms.isEmpty)
    }

    @Test func aCompactionClearsTheAlarmEvenIfItFreesNoWholePage() throws {
        try bench.start()
        for start in stride(from: 0, to: 9000, by: 90) where status.alarms.isEmpty {
            _ = try bench.propose(
                (start..<start + 90).map { put(($0 % 3 == 0 ? "junk" : "keep") + "\($0)", String(repeating: "v", count: 240)) })
            try bench.run(to: bench.now + .milliseconds(150))
        }
        #expect(status.isRaised(.nospace) && automaticRuns == 0)
        try compact(deleting: "junk")
        try bench.run(to: bench.now + .seconds(40))
        #expect(status.alarms.isEmpty && status.pageFileSize < Self.quota * 8 / 10)
    }

    @Test func slackThatCannotBeFreedIsTriedOnce() throws {
        try bench.start()
        // Two such values fill two thirds of a page.
        _ = try bench.propose((0..<1800).map { put("k\($0)", String(repeating: "v", count: 280)) })
        for _ in 0..<5 {
            #expect(try write("a", 1) == nil)
            try compact()
            try bench.run(to: bench.now + .seconds(10))
        }
        #expect(automaticRuns == 1)
    }
}
