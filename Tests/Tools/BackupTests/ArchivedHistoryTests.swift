import CommandLine
import EtcdAPI
import Testing

@testable import Backup

/// A cluster's history, of which a test chooses the stored files.
private final class Archive: HistoryReader {
    var rows: [Row] = []
    var moments: [ChangeSegment.Moment] = []
    var (revision, time) = (Int64(1), Int64(100))
    var damaged: Set<ClosedRange<Int64>> = []
    var reads: [String] = []

    private func next() {
        revision += 1
        moments.append(.init(time: time, revision: revision))
    }

    func put(_ keys: [String], lease: Int64 = 0) {
        next()
        for key in keys.map({ Array($0.utf8) }) {
            let old = rows.last { $0.pair.key == key }.flatMap { $0.isDeletion ? nil : $0.pair }
            let pair = KeyValue(
                key: key, createRevision: old?.createRevision ?? revision, modRevision: revision,
                version: (old?.version ?? 0) + 1, lease: lease)
            rows.append((pair, false))
        }
    }

    func delete(_ keys: [String]) {
        next()
        rows += keys.map { (KeyValue(key: Array($0.utf8), modRevision: revision), true) }
    }

    func prefetch(_ ranges: [ClosedRange<Int64>]) {}

    func changes(_ range: ClosedRange<Int64>) -> (rows: [Row], moments: [ChangeSegment.Moment])? {
        reads.append("\(range)")
        if damaged.contains(range) { return nil }
        return (rows.filter { range.contains($0.pair.modRevision) }, moments.filter { range.contains($0.revision) })
    }

    func open(_ full: BackupManifest, _ body: (Rows) throws(CommandFailure) -> Void) throws(CommandFailure) {
        reads.append(full.id)
        try body { visit in for row in rows where row.pair.modRevision <= full.revision { visit(row) } }
    }
}

@Suite struct ArchivedHistoryTests {
    private let archive = Archive()

    private func names(_ prefix: String, _ count: Int) -> [String] { (0..<count).map { prefix + "\($0)" } }

    private func full(_ revision: Int64, time: Int64 = 100) -> BackupManifest {
        BackupManifest(
            id: "b\(revision)", time: time, taken: time, cluster: "c", revision: revision, plainBytes: 1, storedBytes: 1,
            sha256: "", release: "")
    }

    /// By default, a full backup of revision 2 and all later changes are stored.
    private func search(_ timelines: [BackupTimeline]? = nil, keyLimit: Int = 1 << 20) throws -> (
        events: [String], advice: [String], overflows: Bool
    ) {
        var (events, findings) = ([String](), HistoryFindings())
        var scan = HistoryScan(showsInitialKeys: false, keyLimit: keyLimit) { event in
            findings.add(event)
            switch event {
            case .backup(let full, _): events.append(full.id)
            case .gap(let range): events.append("gap \(range)")
            case .put(let pair, _): events.append("put \(pair.modRevision)")
            case .deleted(let keys, _): events.append("-\(keys.count)")
            }
        }
        for timeline in timelines ?? [.init(fulls: [full(2)], changes: [3...archive.revision])] {
            try scan.scan(timeline, archive)
        }
        let advice = findings.suggestions(isPrefix: true, beforeGap: scan.beforeGap?.position).map { suggestion in
            let count = if case .deletion(let deletion, _) = suggestion { deletion.count } else { 0 }
            return "\(count) after \(suggestion.before.revision) " + suggestion.flags.joined(separator: " ")
        }
        return (events, advice, scan.hasOverflowed)
    }

    @Test func routineDeletionsDoNotMoveTheRecoveryPoint() throws {
        archive.put(names("k", 5) + ["x", "y"])
        archive.delete(["x"])
        archive.delete(names("k", 5))
        archive.time += 31
        archive.delete(["y"])
        #expect(try search().advice == ["1 after 2 --only-missing", "1 after 4 --only-missing", "5 after 3 --only-missing"])
    }

    @Test func aSlowDeletionIsFoundInABusyQueue() throws {
        archive.put(names("k", 20))
        for key in names("k", 20) {
            archive.delete([key])
            for job in names("job" + key, 20) {
                archive.put([job])
                archive.delete([job])
            }
            archive.time += 30
        }
        let advice = try search().advice
        #expect(advice.count == 5 && advice.last == "20 after 2 --only-missing")
    }

    @Test func expiriesCountOnlyIfNothingElseWasDeleted() throws {
        archive.put(names("session", 9), lease: 7)
        archive.delete(names("session", 9))
        #expect(try search().advice == ["9 after 2 --with-leased --only-missing --dry-run"])
        archive.put(["k"])
        archive.delete(["k"])
        #expect(try search().advice == ["1 after 4 --only-missing"])
    }

    @Test func aDeletionThatWasUndoneGivesWay() throws {
        archive.put(names("k", 9))
        archive.delete(names("k", 9))
        archive.put(names("k", 9))
        archive.delete(names("k", 3))
        #expect(try search().advice == ["9 after 2 --dry-run", "3 after 4 --only-missing"])
    }

    @Test func overlappingFilesAreReadAndShownOnce() throws {
        for _ in 2...6 { archive.put(["k"]) }
        let found = try search([.init(fulls: [full(2), full(4)], changes: [2...4, 3...4, 4...6])])
        #expect(found.events == ["b2", "put 3", "put 4", "put 5", "put 6"] && found.advice == ["0 after 5 --dry-run"])
        #expect(archive.reads == ["b2", "2...4", "4...6"])
    }

    @Test func theNextBackupShowsWhatAGapHasDeleted() throws {
        archive.put(["a", "b", "c"])
        archive.put(["a"])
        archive.delete(["a", "b"])
        archive.put(["d"])
        archive.put(["e"])
        archive.damaged = [4...4]
        var timeline = BackupTimeline(fulls: [full(2)], changes: [3...3, 4...4, 5...6], head: .init(revision: .max, time: 100))
        #expect(try search([timeline]).events.last == "gap 7...\(Int64.max)")
        #expect(try search([timeline]).advice.last == "0 after 3 --only-missing")
        (timeline.fulls, timeline.head) = ([full(2), full(5)], nil)
        let found = try search([timeline])
        #expect(found.events == ["b2", "put 3", "gap 4...4", "put 5", "-2", "b5", "put 6"])
        #expect(found.advice == ["2 after 3 --only-missing"])
    }

    @Test func theDifferenceBetweenWeeklyBackupsGivesWay() throws {
        archive.put(names("old", 9) + ["k"])
        archive.delete(names("old", 9))
        archive.time = 604_800
        archive.delete(["k"])
        let found = try search([.init(fulls: [full(2), full(3, time: archive.time)], changes: [4...4])])
        #expect(found.advice == ["9 after 2 --only-missing", "1 after 3 --only-missing"])
    }

    @Test func aFullKeyTableInventsNoDeletion() throws {
        archive.put(names("k", 9))
        archive.delete(["k0"])
        let found = try search([.init(fulls: [full(2)]), .init(fulls: [full(3)])], keyLimit: 400)
        #expect(found.overflows && found.events == ["b2", "gap 3...3", "-1", "b3"])
    }

    @Test func concurrentTimelinesAreNotCompared() throws {
        archive.put(["a"])
        archive.time = 200
        archive.put(["b"])
        let timeline = BackupTimeline(fulls: [full(2)], changes: [3...3])
        #expect(try search([timeline, timeline]).advice == [])
    }

    @Test func theRecoveryPointAvoidsUnreadableFiles() throws {
        var files = UsableFiles(timeline: .init(fulls: [full(2), full(6)], changes: [3...4, 5...6, 7...9]))
        #expect(try #require(files.recoveryPoint(upTo: 8)) == ("b6", 8))
        files.damagedBackups = ["b6"]
        #expect(try #require(files.recoveryPoint(upTo: 8)) == ("b2", 8))
        files.damagedChanges = [5...6]
        #expect(try #require(files.recoveryPoint(upTo: 8)) == ("b2", 4))
        #expect(files.recoveryPoint(upTo: 1) == nil)
    }

    @Test func onlyNeededBackupsAreSelected() {
        let timelines: [BackupTimeline] = [
            .init(id: 3, fulls: [full(3, time: 25)]), .init(id: 1, fulls: [full(1, time: 10)]),
            .init(id: 2, fulls: [full(2, time: 20), full(4, time: 30)], changes: [3...5], head: .init(revision: 5, time: 40)),
        ]
        let selected = [0, 30, 31].map { HistorySelection.ordered(timelines, since: $0).flatMap(\.fulls).map(\.id) }
        #expect(selected == [["b1", "b2", "b4"], ["b2", "b4"], ["b4"]])
    }
}
