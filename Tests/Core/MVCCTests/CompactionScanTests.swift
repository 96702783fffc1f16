import StoreTestKit
import Testing

@testable import MVCC

/// Compaction is split between commits, which scan and delete, and steps, which trim the index.
@Suite struct CompactionScanTests {
    /// 50 keys that are deleted at revision 3, then 20 revisions of 10 other keys.
    private func filled() throws -> TestStore {
        let data = try TestStore()
        data.write((0..<50).map { .put("gone\($0)", "x") })
        data.write(.delete("gone", end: "gonf"))
        for round in 0..<20 { data.write((0..<10).map { .put("k\($0)", "\(round)") }) }
        return data
    }

    private func storedRevisions(_ data: TestStore) throws -> Int {
        var count = 0
        var reader = try data.view.reader()
        try reader.forEachChange(from: Revision(main: 0), through: .max) { _, _, _ in
            count += 1
            return true
        }
        return count
    }

    @Test(arguments: [1, 7, 10_000], [false, true])
    func theHashDoesNotDependOnChunks(scanLimit: Int, isCommitted: Bool) throws {
        let data = try filled()
        if isCommitted { try data.commit() }
        let expected = try data.view.hashKeyValues(at: 20)
        try data.compact(at: 20)
        #expect(try data.finishCompaction(scanLimit: scanLimit) == expected)
        #expect(try storedRevisions(data) == 40)
        #expect(data.store.index.keys == 10 && data.store.removedRevisions == 260)
    }

    @Test func aKeyIsTrimmedOnceHoweverManyRevisionsItLoses() throws {
        let data = try filled()
        data.write((0..<100).map { .put("unchanged\($0)", "x") })
        data.write(.put("k0", "newer"))
        try data.compact(at: data.revision - 1)
        try data.commit(scanLimit: 10_000)
        #expect(try data.store.compaction?.scanned?.get().keysToTrim.count == 50 + 10)
        try data.finishCompaction()
        while data.store.index.reclaim() {}
        #expect(data.store.index.keys == 110 && data.store.index.history.records == 1)
    }

    @Test(arguments: [false, true])
    func aCompactionWaitsForTheRunningOne(duringCommit: Bool) throws {
        let data = try filled()
        let first = try data.view.hashKeyValues(at: 10)
        try data.compact(at: 10)
        try data.commit(scanLimit: 120) { if duringCommit { try data.compact(at: 20) } }
        try data.store.compactionStep(limit: 5)
        if !duringCommit { try data.compact(at: 20) }
        #expect(try data.finishCompaction()?.revision == 20)
        #expect(try storedRevisions(data) == 40)
        #expect(data.store.index.keys == 10 && data.store.storedHashes == [first])
    }

    @Test func aRestartResumesTheWaitingCompaction() throws {
        let data = try filled()
        try data.compact(at: 10)
        try data.commit { try data.compact(at: 20) }
        #expect(try data.store.compactionStep(limit: .max)?.revision == 10)
        _ = try data.reopen()
        #expect(data.store.compactRevision == 20)
        try data.finishCompaction()
        #expect(try storedRevisions(data) == 40)
    }

    /// The live data at the start of the history takes three commits to read, and a compaction is requested before each commit.
    @Test func frequentCompactionsStillRemoveRevisions() throws {
        let data = try TestStore()
        let value = String(repeating: "x", count: 1 << 20)
        for number in 0..<40 { data.write(.put("live\(number)", value)) }
        for round in 0..<12 {
            data.write(.put("k", "\(round)"))
            try data.compact(at: data.revision)
            try data.commit(scanLimit: 16 << 10)
            try data.store.compactionStep(limit: .max)
        }
        #expect(data.store.removedRevisions >= 5)
    }
}
