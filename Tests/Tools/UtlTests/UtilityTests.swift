import Configuration
import Host
import PageStore
import Raft
import Records
import Simulation
import Testing

@testable import CommandLine
@testable import DataFiles
@testable import Utl

/// What etcdutl's commands do, beside what the conformance tests compare with it.
@Suite struct UtilityTests {
    private let status = SnapshotStatus(hash: 0xcd81_9ab8, revision: 33, entries: 44, keys: 6, size: 24_576, version: "3.6.0")

    /// Recorded from etcdutl 3.5.33, 3.6.14 and 3.7.1.
    @Test func everyReleasePrintsItsOwnColumns() throws {
        let old = status.answer(as: .v35)
        #expect(try old.text(as: .simple, style: .ascii) == "cd819ab8, 33, 44, 25 kB\n")
        #expect(
            try old.text(as: .json, style: .ascii) == #"{"hash":3447823032,"revision":33,"totalKey":44,"totalSize":24576}"# + "\n"
        )
        let new = status.answer(as: .v36)
        #expect(try new.text(as: .simple, style: .ascii) == "cd819ab8, 33, 6, 25 kB, 3.6.0\n")
        #expect(
            try new.text(as: .json, style: .ascii)
                == #"{"hash":3447823032,"revision":33,"totalKey":6,"totalSize":24576,"version":"3.6.0"}"# + "\n")
        #expect(
            try new.text(as: .fields, style: .ascii)
                == "\"Hash\" : 3447823032\n\"Revision\" : 33\n\"Keys\" : 6\n\"Size\" : 24576\n\"Version\" : 3.6.0\n")
        #expect(
            try new.text(as: .table, style: .boxed) == """
                ┌──────────┬──────────┬────────────┬────────────┬─────────┐
                │   HASH   │ REVISION │ TOTAL KEYS │ TOTAL SIZE │ VERSION │
                ├──────────┼──────────┼────────────┼────────────┼─────────┤
                │ cd819ab8 │       33 │          6 │      25 kB │   3.6.0 │
                └──────────┴──────────┴────────────┴────────────┴─────────┘

                """)
        #expect(throws: CommandFailure("protobuf not supported as output format", exitCode: 4)) {
            try new.text(as: .protobuf, style: .ascii)
        }
    }

    @Test(arguments: [
        (["snap", "stat", "f"], "snapshot status: f"),
        (["-w", "json", "snapshot", "--timeout=1s", "status", "f"], "snapshot status: -w json --timeout=1s f"),
        (["defrag", "--data-dir", "snapshot"], "defrag: --data-dir snapshot"), (["hashkv", "--", "--help"], "hashkv: -- --help"),
        (["hashkv", "--help"], "help hashkv"), (["help", "migr"], "help migrate"), (["snapshot"], "help snapshot"),
        (["snapshot", "x"], "help snapshot"), ([], "help "), (["c"], "unknown c"), (["h"], "unknown h"), ([""], "unknown "),
        (["--data-dir"], "help "), (["--", "version"], "help "),
    ])
    func namesMayBeAbbreviatedAndFollowFlags(words: [String], meant: String) {
        let match = UtilityCommand.table.find(words)
        if let command = match.command, !match.wantsHelp {
            #expect("\(command.name): \(match.arguments.joined(separator: " "))" == meant)
        } else if match.path.isEmpty, let word = match.typed.first {
            #expect("unknown \(word)" == meant)
        } else {
            #expect("help \(match.path.joined(separator: " "))" == meant)
        }
    }

    @Test func etcdutlMentionsNoOtherProgram() {
        let table = UtilityCommand.table.invoked(as: "etcdutl")
        let help = table.help(["snapshot", "restore"])
        #expect(help.hasPrefix("usage: etcdutl snapshot restore FILE [flags]\n") && !help.contains("quorate"))
        let group = table.help(["snapshot"])
        #expect(group.hasPrefix("usage: etcdutl snapshot COMMAND\n") && !group.contains("hashkv"))
        for shell in CompletionShell.allCases {
            let text = shell.script(for: table)
            #expect(text.contains("hashkv") && text.contains("target-version") && !text.contains("quorate"))
        }
    }

    @Test func whoeverWaitsForALockIsFound() {
        let locks = """
            1: FLOCK  ADVISORY  WRITE 812 fe:01:131090 0 EOF
            1: -> FLOCK  ADVISORY  WRITE 4711 fe:01:131090 0 EOF
            2: POSIX  ADVISORY  WRITE 700 fe:01:77 0 EOF
            """
        #expect(LockWaiters.wait(for: 131_090, in: locks))
        #expect(!LockWaiters.wait(for: 77, in: locks) && !LockWaiters.wait(for: 1_090, in: locks))
    }

    // MARK: Files

    private func database(on disk: FaultyDisk, keys: Int) throws {
        try disk.createDirectory("/d/member/snap", permissions: 0o700)
        let file = try PageFile.open(disk: disk, path: "/d/member/snap/db")
        let transaction = try file.beginWrite()
        let bucket = try transaction.createBucketIfMissing(Array("key".utf8))
        for number in 0..<keys { try bucket.put(RevisionKey.encode(main: Int64(number + 2)), [UInt8](repeating: 7, count: 900)) }
        try transaction.commit()
        file.close()
    }

    private func contents(of disk: FaultyDisk) throws -> [[UInt8]] {
        let file = try StoppedFiles(disk: disk, patience: .init(nanoseconds: 1)).open("/d/member/snap/db")
        defer { file.close() }
        let pages = try file.beginRead()
        var values: [[UInt8]] = []
        guard var cursor = try pages.bucket(Array("key".utf8))?.cursor() else { return [] }
        var isValid = try cursor.first()
        while isValid {
            values.append([UInt8](cursor.key) + [UInt8](cursor.value))
            isValid = try cursor.next()
        }
        return values
    }

    /// At every step of a defragmentation the power may go: the old file is there then, or the new one, and each is whole.
    @Test func aCrashDuringDefragmentationLosesNothing() throws {
        let whole = FaultyDisk()
        try database(on: whole, keys: 40)
        let expected = try contents(of: whole)
        var random = SeededRandom(seed: 5)
        for ordinal in 1... {
            let disk = whole.copy()
            disk.inject(DiskFault(.changing, ordinal: ordinal, isLasting: true))
            let files = StoppedFiles(disk: disk, patience: .init(nanoseconds: 1))
            let sizes = try? OfflineDefragmentation(files: files, path: "/d/member/snap/db").run()
            let isFinished = disk.injectedFailures == 0
            #expect((sizes != nil) == isFinished, "call \(ordinal)")
            disk.clearFaults()
            disk.crash(choosing: &random)
            #expect(try contents(of: disk) == expected, "call \(ordinal)")
            if isFinished { break }
        }
    }

    @Test func aBackupKeepsThePlacesOfEntries() throws {
        let files = StoppedFiles(disk: FaultyDisk(), patience: nil)
        let whole = DirectoryBackup(
            files: files, source: DataDirectory("/a"), target: DataDirectory("/b"), holdsKeys: true, member: 1)
        let name = V2Request(id: 1, method: "PUT", path: "/0/members/8e9e05c52164694d/attributes", value: [])
        let version = V2Request(id: 1, method: "PUT", path: "/0/version", value: Array("3.5.0".utf8))
        #expect(whole.kept(Entry(term: 2, index: 7, data: name.encoded())) == Entry(term: 2, index: 7))
        #expect(whole.kept(Entry(term: 2, index: 7, kind: .configurationChange, data: [1])) == Entry(term: 2, index: 7))
        let other = Entry(term: 2, index: 8, data: version.encoded())
        #expect(whole.kept(other) == other)
    }

    @Test func versionsAreReadAsEtcdutlReadsThem() throws {
        #expect(try StorageMigration.release("3.6") == ClusterVersion(3, 6))
        for text in ["", "3", "3.6.0", ".", "3.", "-3.6", "3.99999999999999999999", "3.4", "x.y"] {
            let failure = #expect(throws: CommandFailure.self) { try StorageMigration.release(text) }
            #expect(failure?.exitCode == 128, "\(text)")
        }
    }
}
