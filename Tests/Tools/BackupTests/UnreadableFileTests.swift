import Host
import Simulation
import Testing

@testable import Backup
@testable import CommandLine

/// Files that are listed, but that the storage does not return.
@Suite struct UnreadableFileTests {
    private final class RefusingStorage: BackupStorage {
        private let files = DirectoryStorage("/b", on: FaultyDisk())
        var refuses: (String) -> Bool = { _ in false }
        var isDown = false
        let place = "bucket"

        func clusters() throws(CommandFailure) -> [String] { try files.clusters() }
        func names(of cluster: String) throws(CommandFailure) -> [String] { try files.names(of: cluster) }
        func size(of name: String, of cluster: String) throws(CommandFailure) -> Int? { try files.size(of: name, of: cluster) }
        func contains(_ name: String, of cluster: String) throws(CommandFailure) -> Bool {
            guard !isDown else { throw CommandFailure("down", exitCode: 6) }
            return try names(of: cluster).contains(name)
        }
        func read(
            _ name: String, of cluster: String, _ take: (UnsafeRawBufferPointer) throws(CommandFailure) -> Void
        ) throws(CommandFailure) {
            guard !refuses(name) else { throw CommandFailure("archived", exitCode: 6) }
            try files.read(name, of: cluster, take)
        }
        func write(_ bytes: [UInt8], as name: String, of cluster: String) throws(CommandFailure) {
            try files.write(bytes, as: name, of: cluster)
        }
        func take(_ path: String, as name: String, of cluster: String) throws(CommandFailure) {
            try files.take(path, as: name, of: cluster)
        }
        func remove(_ names: [String], of cluster: String) throws(CommandFailure) { try files.remove(names, of: cluster) }
    }

    private let storage = RefusingStorage()

    private func full(_ time: Int64, revision: Int64, since beginning: Int64) -> BackupManifest {
        BackupManifest(
            id: String(FullBackup.name(at: time).dropFirst(5)), time: time, taken: time, cluster: "c", revision: revision,
            plainBytes: 1, storedBytes: 1, sha256: "", release: "", timeline: beginning * 1_000_000)
    }

    /// Full backups at the start and 25 seconds later, and the revisions 2 to 5 at every tenth second.
    private func record(from time: Int64) throws -> [BackupManifest] {
        let collection = BackupCollection("c", in: storage)
        let fulls = [full(time, revision: 1, since: time), full(time + 25, revision: 3, since: time)]
        for full in fulls { try collection.store(full) }
        var recorder = ChangeRecorder(cluster: "c", timeline: fulls[0].timeline, after: 1)
        for step in Int64(1)...4 {
            try recorder.take([BackupTests.event(step + 1, "k")], at: time + 10 * step)
            try collection.store(recorder.flush(leases: []))
        }
        try collection.store(.init(revision: 5, time: time + 50), of: fulls[0].timeline)
        return fulls
    }

    private func start(of goal: RestorationPoint.Goal, from id: String? = nil) -> BackupManifest? {
        try? RestorationPoint.find(goal, from: id, in: [BackupCollection("c", in: storage)]).full
    }

    @Test func anArchivedHistoryAffectsNoOther() throws {
        let (old, new) = (try record(from: 100), try record(from: 200))
        let timeline = "-\(old[0].timeline)"
        for manifests in [[], old.map(\.manifestName)] {
            storage.refuses = { $0.contains(timeline) || manifests.contains($0) }
            #expect([.newest, .revision(4), .time(245)].map { start(of: $0) } == [new[1], new[1], new[1]])
            #expect(start(of: .time(135)) == nil)
        }
        #expect(
            try BackupCollection("c", in: storage).contents().unreadable.map(\.error) == ["archived", "archived", "archived"])
        storage.isDown = true
        #expect(throws: CommandFailure("down", exitCode: 6)) { try BackupCollection("c", in: storage).contents() }
    }

    @Test func anOlderBackupDoesNotStandIn() throws {
        let (old, new) = (try record(from: 100), try record(from: 200))
        storage.refuses = { $0 == new[1].manifestName }
        #expect(start(of: .newest) == nil && start(of: .backup) == nil)
        #expect(start(of: .newest, from: new[0].id) == new[0] && start(of: .time(245)) == new[0])
        storage.refuses = { $0 == new[0].manifestName }
        #expect(
            start(of: .newest) == new[1] && start(of: .revision(2)) == nil && start(of: .revision(2), from: old[0].id) == old[0])
    }

    @Test func namesThatRunAheadOfTheClockKeepTheirOrder() throws {
        // Three backups in one second get the names of three successive seconds.
        var fulls = (100...102).map { full($0, revision: 1, since: 100) }
        for index in fulls.indices {
            fulls[index].time = 100
            fulls[index].taken = 100
            try BackupCollection("c", in: storage).store(fulls[index])
        }
        let goals: [RestorationPoint.Goal] = [.newest, .backup, .revision(1)]
        storage.refuses = { $0 == fulls[1].manifestName }
        #expect(goals.map { start(of: $0) } == [fulls[2], fulls[2], fulls[2]])
        storage.refuses = { $0 == fulls[2].manifestName }
        #expect(goals.map { start(of: $0) } == [nil, nil, nil])
    }

    @Test func aClusterWithoutReadableManifestsIsStillARival() throws {
        _ = try record(from: 100)
        let (other, hidden) = (BackupCollection("d", in: storage), full(90, revision: 1, since: 90))
        try other.store(hidden)
        try other.store(.init(revision: 1, time: 140), of: hidden.timeline)
        storage.refuses = { $0 == hidden.manifestName }
        #expect(throws: CommandFailure.self) {
            try RestorationPoint.newest(in: BackupCatalog([BackupCollection("c", in: storage), other]))
        }
    }

    @Test func theSearchForATimePassesOverLaterFiles() throws {
        let fulls = try record(from: 100)
        storage.refuses = { $0 == ChangeSegment.fileName(4, 4, of: fulls[0].timeline) }
        #expect(start(of: .time(115)) == fulls[0])
    }

    // MARK: Retention

    private func names(_ timelines: [BackupTimeline]) -> Set<String> {
        Set(
            timelines.flatMap { timeline in
                timeline.fulls.map(\.manifestName) + (timeline.head == nil ? [] : [BackupTimeline.Head.fileName(timeline.id)])
                    + timeline.changes.map { ChangeSegment.fileName($0.lowerBound, $0.upperBound, of: timeline.id) }
            })
    }

    private func randomTimeline(_ random: inout SeededRandom) -> BackupTimeline {
        let beginning = Int64.random(in: 1...1_000_000, using: &random)
        var timeline = BackupTimeline(id: beginning * 1_000_000)
        var (time, revision) = (beginning, Int64(1))
        let isRecorded = Int.random(in: 0..<4, using: &random) > 0
        for _ in 0..<(isRecorded ? Int.random(in: 1...6, using: &random) : 1) {
            timeline.fulls.append(full(time, revision: revision, since: beginning))
            timeline.fulls[timeline.fulls.count - 1].authRevision = .random(in: 1...2, using: &random)
            if isRecorded, Int.random(in: 0..<5, using: &random) > 0 { timeline.changes.append(revision + 1...revision + 5) }
            (time, revision) = (time + .random(in: 1...200_000, using: &random), revision + 5)
        }
        if isRecorded { timeline.head = .init(revision: revision, time: time) }
        return timeline
    }

    @Test func anIncompleteViewDeletesNothingThatTheCompleteOneKeeps() {
        var deleted = 0
        for seed in UInt64(1)...2_000 {
            var random = SeededRandom(seed: seed)
            let complete = (0..<3).map { _ in randomTimeline(&random) }
            let hidden = names(complete).sorted().filter { $0.hasSuffix(".json") && Int.random(in: 0..<6, using: &random) == 0 }
            var seen = complete
            for index in seen.indices {
                seen[index].fulls.removeAll { hidden.contains($0.manifestName) }
                if hidden.contains(BackupTimeline.Head.fileName(seen[index].id)) { seen[index].head = nil }
            }
            let retention = BackupRetention(hourly: 1, daily: 2, weekly: 0, log: .random(in: 0...900_000, using: &random))
            let now = (complete.map(\.end).max() ?? 0) + .random(in: 0...300_000, using: &random)
            let gone = names(retention.expired(seen, unreadable: hidden.map { UnreadableFile(name: $0) }, now: now))
            #expect(gone.isSubset(of: names(retention.expired(complete, now: now))), "seed \(seed)")
            if !hidden.isEmpty { deleted += gone.count }
        }
        #expect(deleted > 1_000, "retention goes on despite unreadable files")
    }
}
