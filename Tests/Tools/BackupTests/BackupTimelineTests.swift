import Simulation
import Testing

@testable import Backup
@testable import CommandLine

/// What is kept of several histories, and which state is chosen among them.
@Suite struct BackupTimelineTests {
    private let onlyLog = BackupRetention(hourly: 0, daily: 0, weekly: 0, log: 1_000)
    private let disk = FaultyDisk()

    private func full(_ time: Int64, revision: Int64, timeline: Int64 = 1, users: UInt64 = 1) -> BackupManifest {
        BackupManifest(
            id: "\(time)", time: time, taken: time, cluster: "c", revision: revision, plainBytes: 1, storedBytes: 1, sha256: "",
            release: "", authRevision: users, timeline: timeline)
    }

    // MARK: Retention

    @Test func backupsBehindAGapAndWithOtherUsersAreKept() {
        let fulls = [
            full(10, revision: 1), full(20, revision: 3), full(30, revision: 9), full(40, revision: 10, users: 2),
            full(50, revision: 11, users: 2), full(60, revision: 12, users: 2),
        ]
        let expired = onlyLog.expired([.init(id: 1, fulls: fulls, changes: [2...5, 10...12])], now: 100)
        #expect(expired == [.init(id: 1, fulls: [fulls[1], fulls[4]])])
    }

    @Test func eachTimelineKeepsItsOwnChangesUntilTheyAreOld() {
        let old = BackupTimeline(id: 1, fulls: [full(10, revision: 50)], changes: [51...60], head: .init(revision: 60, time: 20))
        let new = BackupTimeline(
            id: 2, fulls: [full(30, revision: 2, timeline: 2)], changes: [3...9], head: .init(revision: 9, time: 40))
        #expect(onlyLog.expired([old, new], now: 100).isEmpty)
        #expect(onlyLog.expired([old, new], now: 5_000) == [old])
    }

    @Test func changesWaitForTheirFirstBackup() {
        let waiting = BackupTimeline(id: 2, changes: [3...9], head: .init(revision: 9, time: 40))
        let other = BackupTimeline(id: 1, fulls: [full(50, revision: 9)])
        #expect(onlyLog.expired([waiting, other], now: 5_000).isEmpty)
        #expect(onlyLog.expired([waiting, other], now: 500_000) == [waiting])
    }

    @Test func onlyVerifiedBackupsCount() {
        var timeline = BackupTimeline(id: 1, fulls: [full(10, revision: 1), full(20, revision: 5)], changes: [2...5])
        timeline.fulls[1].isVerified = false
        #expect(onlyLog.expired([timeline], now: 5_000).isEmpty)
        #expect(BackupManifest(timeline.fulls[1].json) == timeline.fulls[1])
        var trusting = onlyLog
        trusting.countsUnverified = true
        #expect(trusting.expired([timeline], now: 5_000) == [.init(id: 1, fulls: [timeline.fulls[0]], changes: [2...5])])
    }

    @Test func changesThatHaveExpiredAreNotMissing() {
        let timeline = BackupTimeline(id: 1, fulls: [full(10, revision: 1), full(20, revision: 7)], changes: [6...9, 12...13])
        #expect(timeline.missing(after: timeline.fulls[0]) == nil)
        #expect(timeline.missing(after: timeline.fulls[1]) == 10...11)
    }

    // MARK: Choosing

    /// A backup at revision 1, and three changes that are ten seconds apart.
    private func record(_ cluster: String, timeline: Int64, from time: Int64) throws -> BackupCollection {
        let collection = BackupCollection(cluster, in: DirectoryStorage("/b", on: disk))
        try collection.store(full(time, revision: 1, timeline: timeline))
        var recorder = ChangeRecorder(cluster: cluster, timeline: timeline, after: 1)
        for step in Int64(1)...3 {
            try recorder.take([BackupTests.event(step + 1, "k")], at: time + 10 * step, since: step == 3 ? time + 25 : nil)
            try collection.store(recorder.flush(leases: []))
        }
        if timeline != 0 { try collection.store(.init(revision: 4, time: time + 50), of: timeline) }
        return collection
    }

    @Test func aTimeIsFoundOnlyWhereItWasRecorded() throws {
        _ = try record("c", timeline: 0, from: 100)
        let all = [try record("c", timeline: 2, from: 200), try record("d", timeline: 3, from: 300)]
        let wanted: [Int64: String?] = [
            99: nil, 110: "100 2", 140: nil, 209: "200 1", 224: "200 3", 227: nil, 250: "200 4", 251: nil, 330: "300 4", 999: nil,
        ]
        for (time, state) in wanted {
            let point = try? RestorationPoint.find(.time(time), from: nil, in: all)
            #expect(point.map { "\($0.full.id) \($0.revision)" } == state, "at \(time)")
        }
        #expect(throws: CommandFailure.self) { try RestorationPoint.find(.revision(3), from: nil, in: all) }
        #expect(try RestorationPoint.find(.revision(3), from: "100", in: all).text() == "revision 3 of 1970-01-01T00:02:00Z")
    }

    @Test func overlappingHistoriesAreNotChosenBetween() throws {
        _ = try record("c", timeline: 1, from: 100)
        let first = try record("c", timeline: 2, from: 105)
        let refusal = #expect(throws: CommandFailure.self) { try RestorationPoint.find(.time(120), from: nil, in: [first]) }
        #expect(refusal?.description.contains("\n  100  cluster c") == true && refusal?.description.contains("\n  105  ") == true)
        #expect(try RestorationPoint.find(.time(120), from: "105", in: [first]).revision == 2)
        let successor = try record("d", timeline: 3, from: 155)
        #expect(try RestorationPoint.newest(in: BackupCatalog([first, successor])).full.id == "155")
        let concurrent = try record("e", timeline: 4, from: 160)
        #expect(throws: CommandFailure.self) { try RestorationPoint.newest(in: BackupCatalog([successor, concurrent])) }
    }

    @Test(arguments: [2, 3, 4] as [Int64])
    func aMissingFileIsNoticed(revision: Int64) throws {
        _ = try record("c", timeline: 1, from: 100)
        let all = [try record("c", timeline: 2, from: 200)]
        try disk.remove("/b/c/" + ChangeSegment.fileName(revision, revision, of: 2))
        for goal in [RestorationPoint.Goal.newest, .revision(4), .time(240)] {
            #expect(throws: CommandFailure.self) { try RestorationPoint.find(goal, from: nil, in: all) }
        }
        #expect(try RestorationPoint.find(.revision(revision - 1), from: nil, in: all).full.id == "200")
    }

    @Test func onlyOverlappingRecordingsAreConcurrent() {
        let timelines = [(100, 200), (150, 160), (200, 300)].map {
            BackupTimeline(id: $0 * 1_000_000, head: .init(revision: 1, time: $1))
        }
        #expect(timelines.map(timelines[0].isConcurrent) == [false, true, false])
    }

    @Test func namesWithoutATimelineStayAsTheyAre() {
        #expect(ChangeSegment.fileName(2, 3, of: 0) == "changes-0000000000000000002-0000000000000000003")
    }
}
