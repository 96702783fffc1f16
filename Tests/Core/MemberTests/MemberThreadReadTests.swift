import EtcdAPI
import Host
import Testing

@testable import Member
@testable import PageStore

/// A turn that reads the page file waits for the disk whenever the page is not cached, and every write waits with it.
@Suite struct MemberThreadReadTests {
    private static let key = Array("k7".utf8)

    /// After a restart no value is in memory.
    private func restarted() throws -> Bench {
        let bench = Bench()
        bench.settings.commitChanges = 100
        try bench.start()
        for round in 0..<10 {
            _ = try bench.propose((0..<100).map { put("k\($0)", "\(round)" + String(repeating: "v", count: 100)) })
        }
        try bench.run(to: bench.now + .seconds(1))
        var random = SeededRandom(seed: 1)
        bench.crash(.lost, &random)
        try bench.start()
        try bench.run(to: bench.now + .seconds(1))
        bench.commitsInline = false
        return bench
    }

    /// Between turns nothing points into the cache.
    private func evictPages(_ bench: Bench) {
        bench.committer.file.state.withLock { $0.source?.cache?.drop(PageRun(id: 0, count: Int($0.current.meta.highWater))) }
    }

    @Test func comparesOfRevisionsAndVersionsUseTheIndex() throws {
        let bench = try restarted()
        func succeeds(_ compare: Compare) throws -> Bool {
            let answer = try bench.propose([.txn(TxnRequest(compare: [compare]))])[0]
            return try TxnResponse(decoding: try #require(answer?.response)).succeeded
        }
        evictPages(bench)
        // The first transaction reads the page that lists the buckets.
        #expect(try succeeds(Compare(result: .equal, target: .mod, key: Self.key, targetUnion: .modRevision(909))))
        let reads = bench.disk.readCount
        #expect(try !succeeds(Compare(result: .less, target: .mod, key: Self.key, targetUnion: .modRevision(909))))
        #expect(try succeeds(Compare(result: .equal, target: .create, key: Array("k50".utf8), targetUnion: .createRevision(52))))
        #expect(try succeeds(Compare(result: .equal, target: .version, key: [1], targetUnion: .version(10), rangeEnd: [0])))
        #expect(bench.disk.readCount == reads)
        #expect(try succeeds(Compare(result: .equal, target: .lease, key: [1], targetUnion: .lease(0), rangeEnd: [0])))
        #expect(bench.disk.readCount > reads)
    }

    @Test func compactionReadsInCommitsOnly() throws {
        let bench = try restarted()
        _ = try bench.propose([.compaction(CompactionRequest(revision: 1000))])
        for _ in 0..<100 where bench.published.status.isCompacting {
            try bench.commitPages()
            evictPages(bench)
            bench.advance(.milliseconds(50))
            let reads = bench.disk.readCount
            try bench.turn()
            #expect(bench.disk.readCount == reads)
        }
        #expect(!bench.published.status.isCompacting && bench.member.machine.store.removedRevisions == 899)
    }

    @Test func anIdleMemberCommitsTheEndOfACompaction() throws {
        let bench = try restarted()
        bench.commitsInline = true
        _ = try bench.propose([.compaction(CompactionRequest(revision: 1000))])
        try bench.run(to: bench.now + .seconds(1))
        var random = SeededRandom(seed: 2)
        bench.crash(.lost, &random)
        try bench.open()
        #expect(!bench.published.status.isCompacting && bench.published.view.compactRevision == 1000)
    }

    @Test func aDefragmentationOutlastsACompaction() throws {
        let bench = try restarted()
        let request = InternalRaftRequest(header: RequestHeader(id: 99), request: .compaction(CompactionRequest(revision: 1000)))
        bench.commitsInline = true
        _ = try bench.submit([.propose(payload: request.encoded(), id: 99, afterCompaction: false), .defragment])
        for _ in 0..<100 where !bench.answers.values.contains(where: isDone) { try bench.turn() }
        #expect(bench.answers.values.contains(where: isDone))
        #expect(!bench.published.status.isCompacting && bench.member.machine.store.removedRevisions == 899)
    }

    @Test func aDefragmentationDoesNotWaitForLaterCompactions() throws {
        let bench = try restarted()
        bench.commitsInline = true
        func compaction(_ revision: Int64) -> MemberCommand {
            let id = UInt64(revision)
            let request = InternalRaftRequest(
                header: RequestHeader(id: id), request: .compaction(CompactionRequest(revision: revision)))
            return .propose(payload: request.encoded(), id: id, afterCompaction: false)
        }
        _ = try bench.submit([compaction(800), .defragment])
        for revision: Int64 in 801..<900 where !bench.answers.values.contains(where: isDone) {
            _ = try bench.submit([compaction(revision)])
        }
        #expect(bench.answers.values.contains(where: isDone) && bench.published.status.isCompacting)
    }
}
