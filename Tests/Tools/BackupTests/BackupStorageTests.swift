import Host
import PageStore
import Simulation
import Testing

@testable import Backup
@testable import CommandLine

/// Backups on disks that lose power at every step.
@Suite struct BackupStorageTests {
    private static let snapshot = "/work/c/snapshot"

    /// A page file with its digest behind it, as members send it.
    private func snapshot(on disk: FaultyDisk, revisions: Int) throws -> BackupManifest {
        try disk.createDirectory("/work/c", permissions: 0o700)
        let path = Self.snapshot
        var options = PageFileOptions()
        options.growthStep = 0
        let file = try PageFile.open(disk: disk, path: path, options: options)
        let transaction = try file.beginWrite()
        _ = try transaction.createBucketIfMissing(Array("meta".utf8))
        let keys = try transaction.createBucketIfMissing(Array("key".utf8))
        var recorder = ChangeRecorder(cluster: "c", after: 1)
        try recorder.take((2..<(2 + Int64(revisions))).map { BackupTests.event($0, "k\($0 % 7)") }, at: 1)
        for row in recorder.flush(leases: []).rows { try keys.put(row.key, row.value) }
        try transaction.commit()
        file.close()
        let plain = try disk.open(path, .readWrite)
        defer { plain.close() }
        let size = try plain.size()
        try [UInt8](repeating: 7, count: 32).withUnsafeBytes { try plain.write($0, at: size) }
        try plain.sync()
        try disk.syncDirectory("/work/c")
        return BackupManifest(
            id: "", time: 1_000, taken: 1_000, cluster: "c", revision: Int64(revisions) + 1, plainBytes: size + 32,
            storedBytes: 0,
            sha256: "", release: "3.5.30")
    }

    private func collection(_ disk: FaultyDisk) -> BackupCollection {
        BackupCollection("c", in: DirectoryStorage("/backups", on: disk))
    }

    private func backUp(_ manifest: BackupManifest, on disk: FaultyDisk) throws {
        try disk.createDirectory("/backups/c", permissions: 0o700)
        let workplace = try BackupWorkplace("/backups/c", on: disk)
        _ = try FullBackup.store(
            Self.snapshot, manifest, in: collection(disk), from: workplace, on: disk, reads: true)
    }

    /// All that is listed can be restored to its last revision.
    private func check(_ disk: FaultyDisk, _ place: String) throws -> Int {
        let collection = collection(disk)
        let contents = try collection.contents()
        #expect(contents.unreadable.isEmpty, "\(place)")
        for full in contents.fulls {
            try BackupRestoration(.find(.newest, from: full.id, in: [collection]), on: disk).assemble(
                at: "/restored", withDigest: true)
            try disk.remove("/restored")
        }
        return contents.fulls.count
    }

    /// Carries out `work` on copies of a disk whose power is lost at its first, second and each further step, until it gets through.
    private func losingPower(
        on disk: FaultyDisk, _ work: (FaultyDisk) throws -> Void,
        then check: (FaultyDisk, _ place: String, _ isDone: Bool) throws -> Void
    ) throws {
        var random = SeededRandom(seed: 5)
        for step in 1... {
            let copy = disk.copy()
            copy.inject(DiskFault(ordinal: step, isLasting: true))
            let isDone = (try? work(copy)) != nil
            let isWhole = copy.injectedFailures == 0
            copy.clearFaults()
            copy.crash(choosing: &random)
            try check(copy, "step \(step)", isDone)
            if isWhole { return }
        }
    }

    @Test func powerLostAtAnyStepLeavesAWholeBackupOrNone() throws {
        let disk = FaultyDisk(sparesReads: true)
        let manifest = try snapshot(on: disk, revisions: 40)
        var counts: Set<Int> = []
        try losingPower(on: disk) {
            try backUp(manifest, on: $0)
        } then: { disk, place, isDone in
            let found = try check(disk, place)
            counts.insert(found)
            #expect(found == 1 || !isDone, "\(place)")
            // The next one finds nothing in its way.
            try backUp(manifest, on: disk)
            #expect(try check(disk, "again after \(place)") == found + 1)
        }
        #expect(counts == [0, 1])
    }

    @Test func powerLostWhilePruningLeavesWholeBackups() throws {
        let disk = FaultyDisk(sparesReads: true)
        let manifest = try snapshot(on: disk, revisions: 10)
        for _ in 0..<3 { try backUp(manifest, on: disk) }
        var recorder = ChangeRecorder(cluster: "c", after: 11)
        for revision in Int64(12)...15 {
            try recorder.take([BackupTests.event(revision, "a")], at: revision)
            try collection(disk).store(recorder.flush(leases: []))
        }
        var counts: Set<Int> = []
        try losingPower(on: disk) { disk in
            let contents = try collection(disk).contents()
            try collection(disk).remove([.init(fulls: Array(contents.fulls.prefix(2)))])
        } then: { disk, place, isDone in
            let found = try check(disk, place)
            counts.insert(found)
            #expect(found == 1 || !isDone, "\(place)")
            let rest = try collection(disk).contents().fragments
            try DirectoryStorage("/backups", on: disk).remove(rest, of: "c")
            #expect(try check(disk, "tidied after \(place)") == found)
        }
        #expect(counts.isSuperset(of: [1, 3]))
    }

    // MARK: Damage

    @Test func aDamagedManifestKeepsItsBackup() throws {
        let disk = FaultyDisk()
        try backUp(try snapshot(on: disk, revisions: 3), on: disk)
        let name = try #require(try collection(disk).contents().fulls.first).manifestName
        let file = try disk.open("/backups/c/" + name, .readWrite)
        try [UInt8(ascii: "x")].withUnsafeBytes { try file.write($0, at: 0) }
        file.close()
        let contents = try collection(disk).contents()
        #expect(contents.fulls.isEmpty && contents.unreadable == [.init(name: name)] && contents.fragments.isEmpty)
    }

    @Test func aDamagedBackupTakesThePlaceOfNoOther() throws {
        let disk = FaultyDisk()
        let manifest = try snapshot(on: disk, revisions: 3)
        for _ in 0..<3 { try backUp(manifest, on: disk) }
        let fulls = try collection(disk).contents().fulls
        disk.setContents("/backups/c/" + fulls[2].fileName, [])
        var warnings: [String] = []
        let expired = try collection(disk).expired(by: .init(hourly: 0, daily: 0, weekly: 0, log: 0), now: 9_000) {
            warnings.append($0)
        }
        #expect(expired.flatMap(\.fulls) == [fulls[0]] && warnings.count == 1)
    }

    @Test func aDirectoryThatWasLeftIsNotInTheWay() throws {
        let disk = FaultyDisk()
        try disk.createDirectory("/w/full-rehearsal.part/default.etcd", permissions: 0o700)
        _ = try BackupWorkplace("/w", on: disk)
        #expect(try disk.list("/w") == [".lock"])
    }

    @Test func twoBackupsAtOnceAreRefused() throws {
        let disk = FaultyDisk()
        let first = try BackupWorkplace("/w", on: disk)
        #expect(throws: CommandFailure.self) { try BackupWorkplace("/w", on: disk) }
        _ = first
    }

    // MARK: A storage that cannot be reached

    private final class DistantStorage: BackupStorage {
        private let storage: DirectoryStorage
        var isReachable = true

        init(_ disk: FaultyDisk) { storage = DirectoryStorage("/far", on: disk) }

        private func reach() throws(CommandFailure) -> DirectoryStorage {
            guard isReachable else { throw CommandFailure("no route to host") }
            return storage
        }

        var place: String { "far" }
        func clusters() throws(CommandFailure) -> [String] { try reach().clusters() }
        func names(of cluster: String) throws(CommandFailure) -> [String] { try reach().names(of: cluster) }
        func size(of name: String, of cluster: String) throws(CommandFailure) -> Int? { try reach().size(of: name, of: cluster) }
        func read(
            _ name: String, of cluster: String, _ take: (UnsafeRawBufferPointer) throws(CommandFailure) -> Void
        ) throws(CommandFailure) { try reach().read(name, of: cluster, take) }
        func write(_ bytes: [UInt8], as name: String, of cluster: String) throws(CommandFailure) {
            try reach().write(bytes, as: name, of: cluster)
        }
        func take(_ path: String, as name: String, of cluster: String) throws(CommandFailure) {
            try reach().take(path, as: name, of: cluster)
        }
        func remove(_ names: [String], of cluster: String) throws(CommandFailure) { try reach().remove(names, of: cluster) }
    }

    @Test func changesWaitHereWhileTheirStorageIsAway() throws {
        let disk = FaultyDisk()
        try disk.createDirectory("/far/c", permissions: 0o700)
        let distant = DistantStorage(disk)
        let spooled = SpooledStorage(distant, spool: "/spool", on: disk)
        let directory = SpooledStorage.directory(for: "far", in: "/spool")
        let here = BackupCollection("c", in: DirectoryStorage(directory, on: disk))
        var recorder = ChangeRecorder(cluster: "c", timeline: 7, after: 0)
        distant.isReachable = false
        for revision in Int64(1)...3 {
            try recorder.take([BackupTests.event(revision, "a")], at: revision)
            try here.store(recorder.flush(leases: []))
            try here.store(.init(revision: revision, time: revision), of: 7)
            #expect(throws: CommandFailure.self) { try spooled.send() }
        }
        #expect(try spooled.waitingBytes(of: "c") > 0)
        #expect(try BackupCollection("c", in: spooled).segment(2...2, of: 7).rows.count == 1)
        distant.isReachable = true
        try spooled.send()
        #expect(try disk.list(directory + "/c").isEmpty)
        let sent = BackupTimeline(id: 7, changes: [1...1, 2...2, 3...3], head: .init(revision: 3, time: 3))
        #expect(try BackupCollection("c", in: distant).contents().timelines == [sent])
    }

    private func storeChange(of timeline: Int64, in directory: String, on disk: FaultyDisk) throws {
        let collection = BackupCollection("c", in: DirectoryStorage(directory, on: disk))
        var recorder = ChangeRecorder(cluster: "c", timeline: timeline, after: 4)
        try recorder.take([BackupTests.event(5, "a")], at: 5)
        try collection.store(recorder.flush(leases: []))
        try collection.store(.init(revision: 5, time: 5), of: timeline)
    }

    /// `spool-dir` holds a local backup (1), what an earlier release spooled for this bucket (2) and for another (3), and another bucket's
    /// spool (4). The local backup was once copied into the bucket.
    @Test func onlyChangesForTheDestinationAreSent() throws {
        let disk = FaultyDisk()
        var manifest = try snapshot(on: disk, revisions: 3)
        manifest.timeline = 1
        try backUp(manifest, on: disk)
        for timeline in Int64(1)...3 { try storeChange(of: timeline, in: "/backups", on: disk) }
        let other = SpooledStorage.directory(for: "other", in: "/backups")
        try storeChange(of: 4, in: other, on: disk)
        let distant = DistantStorage(disk)
        for timeline in Int64(1)...2 { try BackupCollection("c", in: distant).store(.init(revision: 4, time: 4), of: timeline) }
        let spooled = SpooledStorage(distant, spool: "/backups", on: disk)
        let expected = [ChangeSegment.fileName(5, 5, of: 2), "head-1.json", "head-2.json"]
        #expect(try spooled.names(of: "c") == expected)
        #expect(try BackupCollection("c", in: spooled).segment(5...5, of: 2).rows.count == 1)
        try spooled.send()
        #expect(try distant.names(of: "c").sorted() == expected)
        #expect(try BackupCollection("c", in: distant).contents().timelines.map(\.head?.revision) == [4, 5])
        #expect(try collection(disk).contents().timelines.filter { $0.changes == [5...5] }.map(\.id).sorted() == [1, 3])
        #expect(SpooledStorage.unsent(in: "/backups", on: disk) == [other])
    }

    @Test func changesThatWaitedInPlainTextAreEncryptedOnTheirWay() throws {
        let disk = FaultyDisk()
        try disk.createDirectory("/far/c", permissions: 0o700)
        try storeChange(of: 7, in: SpooledStorage.directory(for: "far", in: "/spool"), on: disk)
        let keys = try BackupKeys(recipients: "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p", identities: nil)
        let distant = DistantStorage(disk)
        try SpooledStorage(distant, spool: "/spool", on: disk, keys: keys).send()
        var file: [UInt8] = []
        try distant.read(ChangeSegment.fileName(5, 5, of: 7), of: "c") { file += $0 }
        #expect(try ChangeSegment(decoding: file, nil).moments == [.init(time: 5, revision: 5)])
        #expect(throws: BackupKeys.isMissing) { try ChangeSegment(decoding: file) }
        #expect(SpooledStorage.unsent(in: "/spool", on: disk).isEmpty)
    }
}
