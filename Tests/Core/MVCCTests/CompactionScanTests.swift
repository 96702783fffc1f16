import Host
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

    /// Tiny chunks, with writes, further compactions and restarts between them.
    @Test(arguments: UInt64(1)...12)
    func theIndexFindsWhatAScanFinds(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let data = try TestStore()
        // Long keys give the index several levels.
        func key() -> String {
            "\(Int.random(in: 0..<(seed % 2 == 0 ? 8 : 150), using: &random))" + String(repeating: "k", count: 200)
        }
        for round in 1...40 {
            for _ in 0..<Int.random(in: 1...12, using: &random) {
                data.write((0..<3).map { _ in random.next() % 3 == 0 ? .delete(key()) : .put(key(), "v") })
            }
            if data.revision > max(data.compactRevision, 1), Bool.random(using: &random) {
                try data.compact(at: Int64.random(in: max(data.compactRevision + 1, 1)...data.revision, using: &random))
            }
            data.hashesCompactions = random.next() % 5 == 0
            for _ in 0..<Int.random(in: 0...12, using: &random) {
                try data.commit(scanLimit: 2)
                try data.store.compactionStep(limit: 5)
                data.store.reclaim()
            }
            if random.next() % 8 == 0 { _ = try data.reopen(scanLimit: 2) }
            #expect(data.store.keyCount == data.live(at: data.revision).count, "seed \(seed), round \(round)")
            guard round % 5 == 0 else { continue }
            try data.finishCompaction(scanLimit: 7)
            let old = data.history.filter { $0.at.main <= data.compactRevision }
            let kept =
                Dictionary(old.map { ($0.value.key, $0) }) { $1 }.values.filter {
                    !$0.isTombstone || $0.at.main == data.compactRevision
                }
                + data.history.dropFirst(old.count)
            #expect(try storedRevisions(data) == kept.count, "seed \(seed), round \(round)")
            #expect(data.store.index.keys == Set(kept.map(\.value.key)).count, "seed \(seed), round \(round)")
        }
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
