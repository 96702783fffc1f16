import EtcdAPI
import Host
import Testing

@testable import Member

@Suite struct CompactionPacingTests {
    private let bench = Bench()
    private let value = String(repeating: "v", count: 128 << 10)
    private var removed: Int { bench.member.machine.store.removedRevisions }

    /// Starts to compact 6 MiB in 48 obsolete revisions, none of which is cached.
    private func startCompaction(isPhysical: Bool = false) throws {
        bench.settings.corruption.largestHashedDatabase = 0
        try bench.start()
        for _ in 0..<50 { _ = try bench.propose([put("large", value)]) }
        try bench.run(to: bench.now + .seconds(1))
        bench.disk.setCached { _ in false }
        let requests = [put("small", "v"), .compaction(CompactionRequest(revision: 50))]
        _ = try bench.submit(
            zip([UInt64(1), 2], requests).map { id, request in
                let payload = InternalRaftRequest(header: RequestHeader(id: id), request: request).encoded()
                return .propose(payload: payload, id: id, afterCompaction: isPhysical && id == 2)
            })
    }

    /// No time passes.
    private func write() throws { for _ in 0..<10 { _ = try bench.propose([put("small", "v")]) } }

    @Test func writesSlowACompactionDownUntilTheyStop() throws {
        try startCompaction()
        try write()
        let first = removed
        #expect(first > 0)
        bench.advance(.milliseconds(50))
        try write()
        #expect(removed == first)
        try bench.run(to: bench.now + .seconds(1))
        #expect(removed == 48 && !bench.published.status.isCompacting)
    }

    @Test func aCompactionOutpacesTheWrites() throws {
        try startCompaction()
        try write()
        bench.disk.setCached { _ in true }
        for _ in 0..<16 { _ = try bench.propose([put("large", value)]) }
        bench.advance(.milliseconds(100))
        try write()
        #expect(removed >= 32)
    }

    /// Each commit takes four turns, in which more revisions are written than `--backend-batch-limit`.
    @Test(arguments: [false, true], [0, Int64.max])
    func compactionKeepsUpWithBatchedWrites(deletesKeys: Bool, largestHashed: Int64) throws {
        bench.settings.corruption.largestHashedDatabase = largestHashed
        bench.settings.commitChanges = 1_000
        try bench.start()
        bench.commitsInline = false
        for turn in 1...48 {
            let prefix = deletesKeys ? "\(turn)/" : "/"
            let puts = (0..<1_000).map {
                RequestOp(request: .requestPut(PutRequest(key: Array("\(prefix)\($0)".utf8), value: [1])))
            }
            var requests: [InternalRaftRequest.Request] = [.txn(TxnRequest(success: puts))]
            if deletesKeys {
                requests.append(.deleteRange(DeleteRangeRequest(key: Array(prefix.utf8), rangeEnd: Array("\(turn)0".utf8))))
            }
            if turn % 8 == 0 { requests.append(.compaction(CompactionRequest(revision: bench.published.view.currentRevision))) }
            _ = try bench.propose(requests)
            if turn % 4 == 0 { try bench.commitPages() }
            bench.advance(.milliseconds(20))
        }
        let written = bench.member.machine.store.buffer.appendedRevisions
        #expect(written == (deletesKeys ? 96_000 : 48_000))
        #expect(removed > written / 2)
    }

    @Test(arguments: [false, true])
    func aLateCompactionHoldsBackOnlyTheClientThatFloods(isLate: Bool) throws {
        try startCompaction()
        try write()
        bench.commitsInline = false
        if isLate { _ = try bench.propose([.compaction(CompactionRequest(revision: 51))]) }
        _ = try bench.propose((0..<1_400).map { _ in put("flood", String(repeating: "v", count: 15_000)) })
        for _ in 0..<200 { try bench.turn() }
        #expect(bench.member.queued.isEmpty == !isLate)
        let payload = InternalRaftRequest(header: RequestHeader(id: 3), request: put("other", "v")).encoded()
        let other = ClientRequest(
            .propose(payload: payload, id: 3, afterCompaction: false), reply: ReplyAddress(loop: 0, request: 0),
            origin: ProposalOrigin(client: 2))
        try bench.turn([other])
        #expect(try bench.value("other") != nil)
        bench.commitsInline = true
        try bench.commitPages()
        try bench.run(to: bench.now + .milliseconds(100))
        #expect(bench.member.queued.count == 0)
    }

    @Test(arguments: ["physical", "defragmentation", "next compaction", "quota"])
    func anUrgentCompactionIsNotPaced(reason: String) throws {
        if reason == "quota" { bench.settings.quota = 8 << 20 }
        try startCompaction(isPhysical: reason == "physical")
        if reason == "defragmentation" { _ = try bench.submit([.defragment]) }
        if reason == "next compaction" { _ = try bench.propose([.compaction(CompactionRequest(revision: 51))]) }
        bench.advance(.milliseconds(50))
        try write()
        #expect(reason == "quota" ? bench.published.status.pageFileSizeInUse <= 6 << 20 : removed >= 40)
    }
}
