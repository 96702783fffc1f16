import PageStore
import Records
import Simulation
import Testing

@testable import CommandLine
@testable import DataFiles

/// What is no backup never becomes an empty cluster.
@Suite struct RestorationTests {
    private func restoration(of source: String, on disk: FaultyDisk, skipsHashCheck: Bool) -> SnapshotRestoration {
        SnapshotRestoration(
            disk: disk, source: source, directory: DataDirectory("/d"),
            founders: [MemberRecord(id: 1, name: "m", peerURLs: ["http://m:2380"])], name: "m", skipsHashCheck: skipsHashCheck)
    }

    /// A failed upload, a digest alone, a file that was set aside and never written, another kind of file.
    @Test(arguments: [
        [], [UInt8](repeating: 0, count: 32), [UInt8](repeating: 0, count: 16_416), Array("no database".utf8),
    ])
    func whatIsNoDatabaseIsRefusedByNameBeforeAnythingIsWritten(_ bytes: [UInt8]) throws {
        let disk = FaultyDisk()
        disk.setContents("/e.db", bytes)
        for skips in [false, true] {
            let failure = #expect(throws: CommandFailure.self) {
                try restoration(of: "/e.db", on: disk, skipsHashCheck: skips).run()
            }
            #expect(failure?.description.contains("/e.db") == true)
            #expect(try disk.list("/") == ["e.db"])
        }
    }

    @Test func aDatabaseOfAnotherProgramIsRefusedAndLeavesNothing() throws {
        let disk = FaultyDisk()
        let file = try PageFile.open(disk: disk, path: "/other.db")
        let transaction = try file.beginWrite()
        _ = try transaction.createBucketIfMissing([1, 2, 3])
        try transaction.commit()
        file.close()
        let failure = #expect(throws: CommandFailure.self) {
            try restoration(of: "/other.db", on: disk, skipsHashCheck: true).run()
        }
        #expect(failure?.description.contains("it has no bucket \"key\"") == true)
        #expect(try !disk.exists("/d"))
    }
}
