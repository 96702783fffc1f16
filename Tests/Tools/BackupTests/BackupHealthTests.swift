import Host
import Testing

@testable import Backup

@Suite struct BackupHealthTests {
    private let full = BackupManifest(
        id: "f", time: 1, taken: 1, cluster: "c", revision: 5, plainBytes: 1, storedBytes: 1, sha256: "", release: "")

    private func at(_ seconds: UInt64) -> Instant { Instant(nanoseconds: seconds * 1_000_000_000) }

    @Test func eachFileThatARestoreNeedsIsMissed() {
        let needed = [
            full.manifestName, full.fileName, ChangeSegment.fileName(4, 7, of: 0), ChangeSegment.fileName(8, 8, of: 0),
            ChangeSegment.fileName(9, 12, of: 0),
        ]
        let others = [ChangeSegment.fileName(1, 3, of: 0), ChangeSegment.fileName(6, 20, of: 7), "head-7.json"]
        let inventory = BackupInventory(full: full, revision: 12)
        #expect(inventory.loss(among: needed.reversed()) == nil)
        for name in needed { #expect(inventory.loss(among: others + needed.filter { $0 != name }) != nil, "\(name)") }
    }

    @Test func aDestinationThatMisreportsSizesCostsOneBackup() {
        var check = BackupSizeCheck()
        let findings = [("a", 0), ("a", 0), ("b", 0), ("c", 0), ("c", 1), ("c", 0)].map { id, size in
            var backup = full
            backup.id = id
            return check.problem(with: backup, size: size) != nil
        }
        #expect(findings == [true, true, false, false, false, true])
    }

    @Test func aLargeBucketGetsNoMoreRequestsThanASmallOne() {
        #expect([0, 999, 1_000, 10_500].map { BackupInventory.pause(afterListing: $0, isBucket: true) } == [30, 30, 60, 330])
    }

    @Test func aSlowDestinationIsAProblemButNoHang() {
        var progress = BackupProgress(interval: .seconds(10))
        #expect(progress.problem(now: at(1_000)) == nil)
        progress.setOnDuty(true, now: at(1_000))
        progress.setRecording(true, now: at(1_000))
        #expect(progress.problem(now: at(1_040)) == nil)
        progress.written(now: at(1_040))
        #expect(progress.problem(now: at(1_050)) != nil && !progress.isHung(now: at(1_050)))
        #expect(progress.isHung(now: at(1_090)))
        progress.written(now: at(1_090))
        progress.stored(now: at(1_090))
        #expect(progress.problem(now: at(1_091)) == nil && !progress.isHung(now: at(1_091)))
    }
}
