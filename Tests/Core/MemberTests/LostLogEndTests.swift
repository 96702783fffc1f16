import EtcdAPI
import Host
import Simulation
import Testing

@testable import MVCC
@testable import Member

/// A file system forgot the newest segment of the log, which the page file had outlived.
@Suite struct LostLogEndTests {
    private func newestSegment(_ bench: Bench) throws -> String {
        let newest = try #require(bench.disk.list("/data/member/wal").last { $0.hasSuffix(".wal") })
        return "/data/member/wal/\(newest)"
    }

    private func restart(_ bench: Bench) throws {
        var random = SeededRandom(seed: 3)
        bench.crash(.lost, &random)
        try bench.start()
    }

    /// Later writes may be missing, so the revision rises. What is written next is not taken for what was lost.
    @Test(arguments: [0, 8_000]) func anOnlyVoterGoesOnBehindWhatItsPageFileHolds(zeros: Int) throws {
        let bench = Bench()
        bench.segmentSize = 8_000
        try bench.start()
        let value = String(repeating: "v", count: 300)
        for round in 0..<60 { _ = try bench.propose([put("k\(round)", value)]) }
        // The newest segment holds several of them.
        while try (bench.disk.contents(newestSegment(bench))?.count { $0 == UInt8(ascii: "v") } ?? 0) < 1_500 {
            _ = try bench.propose([put("more", value)])
        }
        try bench.run(to: bench.now + .seconds(1))
        let revision = bench.published.view.currentRevision + 1_000_000_000
        let applied = bench.published.status.appliedIndex
        bench.disk.setContents(try newestSegment(bench), [UInt8](repeating: 0, count: zeros))
        try restart(bench)
        #expect(bench.published.view.currentRevision == revision)
        #expect(bench.published.status.appliedIndex > applied)
        for life in 1...3 {
            let answer = try bench.propose([put("new\(life)", value)])
            #expect(answer[0]?.response != nil)
            #expect(bench.published.view.currentRevision == revision + Int64(life))
            try restart(bench)
            #expect(bench.published.view.currentRevision == revision + Int64(life))
        }
    }
}
