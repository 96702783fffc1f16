import Host
import Records
import Simulation
import Testing

@testable import Member

@Suite struct PageFileReplacementTests {
    private let directory = DataDirectory("/data")

    private func disk() throws -> FaultyDisk {
        let disk = FaultyDisk()
        try disk.createDirectory(directory.snapshotPath, permissions: 0o700)
        disk.setContents(directory.pageFilePath, Array("old".utf8))
        let arrived = try disk.open(directory.snapshotPath + "/tmp-new", .createNew(permissions: 0o600))
        try Array("new".utf8).withUnsafeBytes { try arrived.write($0, at: 0) }
        arrived.close()
        return disk
    }

    private func text(_ disk: FaultyDisk, _ name: String) -> String? {
        disk.contents(directory.snapshotPath + "/" + name).map { String(decoding: $0, as: UTF8.self) }
    }

    @Test func bothFilesAreThereAfterwards() throws {
        let disk = try disk()
        disk.setContents(directory.pageFilePath + ".replaced-1", Array("older".utf8))
        #expect(
            try PageFileReplacement(disk, directory).install(directory.snapshotPath + "/tmp-new", keeping: .numbered) == directory
                .pageFilePath
                + ".replaced-2")
        var random = SeededRandom(seed: 1)
        disk.crash(.lost, choosing: &random)
        #expect(text(disk, "db") == "new")
        #expect(text(disk, "db.replaced-1") == "older" && text(disk, "db.replaced-2") == "old")
        #expect(text(disk, "tmp-new") == nil)
    }

    @Test func aCopyThatFailsItsCheckIsRemoved() throws {
        let disk = try disk()
        let before: [String] = try disk.list(directory.snapshotPath)
        #expect(throws: (any Error).self) {
            try PageFileReplacement(disk, directory).receive(number: 1) { $0 == 0 ? [UInt8](repeating: 7, count: 8192) : nil }
        }
        #expect(try disk.list(directory.snapshotPath) == before)
    }

    /// Every disk call is the last one before power is lost, in several ways, or fails.
    @Test func thePageFileIsTheOldOrTheNewOneWheneverPowerIsLost() throws {
        var random = SeededRandom(seed: 7)
        var (olds, news) = (0, 0)
        for step in 1... {
            let disk = try disk()
            disk.inject(DiskFault(ordinal: step, isLasting: true))
            let exchange = Result {
                try PageFileReplacement(disk, directory).install(directory.snapshotPath + "/tmp-new", keeping: .numbered)
            }
            if disk.injectedFailures == 0 { break }
            guard case .failure = exchange else {
                Issue.record("the call \(step) failed, and nobody was told")
                continue
            }
            for unsynced in [UnsyncedWrites.lost, .kept, .subset, .torn, .mixed] {
                let after = disk.copy()
                after.crash(unsynced, choosing: &random)
                let found = try #require(text(after, "db"))
                #expect(found == "old" || found == "new", "step \(step), \(unsynced)")
                if found == "old" { olds += 1 } else { news += 1 }
                if found == "new" { #expect(text(after, "db.replaced-1") == "old") }
            }
        }
        #expect(olds > 0 && news > 0)
    }
}
