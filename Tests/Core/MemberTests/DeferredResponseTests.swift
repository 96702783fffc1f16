import Bytes
import EtcdAPI
import Host
import MVCC
import Raft
import StateMachine
import Testing

@testable import Member

@Suite struct DeferredResponseTests {
    private func bench(inlineBytes: Int = 32 << 10) throws -> Bench {
        let bench = Bench()
        bench.settings.inlineResponseBytes = inlineBytes
        try bench.start()
        return bench
    }

    private func reply(_ request: InternalRaftRequest.Request, _ bench: Bench) throws -> ApplyReply {
        guard case .applied(let reply)? = try bench.propose([request])[0] else { throw BenchError.timeIsUp }
        return reply
    }

    private func key(_ random: inout SeededRandom) -> [UInt8] { [0x6b, UInt8.random(in: 0..<12, using: &random)] }

    private func operation(depth: Int, revision: Int64, _ random: inout SeededRandom) -> RequestOp {
        func isOneIn(_ count: Int) -> Bool { Int.random(in: 0..<count, using: &random) == 0 }
        let first = key(&random)
        let end: [UInt8] = isOneIn(3) ? [] : isOneIn(2) ? [0] : key(&random)
        switch Int.random(in: 0..<(depth > 0 ? 10 : 9), using: &random) {
        case 0..<4:
            let value = [UInt8](
                repeating: UInt8.random(in: 0..<4, using: &random), count: Int.random(in: 0..<200, using: &random))
            return RequestOp(request: .requestPut(PutRequest(key: first, value: value, prevKv: isOneIn(2))))
        case 4: return RequestOp(request: .requestDeleteRange(DeleteRangeRequest(key: first, rangeEnd: end, prevKv: !isOneIn(3))))
        case 5..<9:
            var range = RangeRequest(key: first, rangeEnd: end)
            range.limit = isOneIn(2) ? 0 : Int64.random(in: 1..<5, using: &random)
            range.revision = isOneIn(4) ? Int64.random(in: 1...revision, using: &random) : 0
            range.sortOrder = [.none, .none, .ascend, .descend].randomElement(using: &random)!
            range.sortTarget = [.key, .key, .version, .create, .mod, .value].randomElement(using: &random)!
            range.minModRevision = isOneIn(5) ? revision - 3 : 0
            (range.keysOnly, range.countOnly) = (isOneIn(4), isOneIn(6))
            return RequestOp(request: .requestRange(range))
        default: return RequestOp(request: .requestTxn(transaction(depth: depth - 1, revision: revision, &random)))
        }
    }

    private func transaction(depth: Int, revision: Int64, _ random: inout SeededRandom) -> TxnRequest {
        let count = Int.random(in: 0..<7, using: &random)
        return TxnRequest(success: (0..<count).map { _ in operation(depth: depth, revision: revision, &random) })
    }

    /// Ranges between the writes of a transaction, also when later entries and a compaction come before the response is read.
    @Test(arguments: 1...4 as ClosedRange<UInt64>, [false, true])
    func deferredResponsesEqualInlineOnes(seed: UInt64, forCacheMisses: Bool) throws {
        var random = SeededRandom(seed: seed)
        let (inline, deferring) = (try bench(inlineBytes: .max), try bench(inlineBytes: forCacheMisses ? .max : 0))
        if forCacheMisses { deferring.disk.setCached { $0.lowerBound / 1024 % 3 == 0 } }
        var replies: [(expected: ApplyReply, found: ApplyReply)] = []
        for _ in 0..<150 {
            let revision = inline.published.view.currentRevision
            let request: InternalRaftRequest.Request =
                switch operation(depth: 0, revision: revision, &random).request {
                case .requestPut(let put): .put(put)
                case .requestDeleteRange(let delete): .deleteRange(delete)
                default: .txn(transaction(depth: 2, revision: revision, &random))
                }
            replies.append((try reply(request, inline), try reply(request, deferring)))
            if forCacheMisses { try deferring.run(to: deferring.now + .milliseconds(150)) }
        }
        _ = try reply(.compaction(CompactionRequest(revision: deferring.published.view.currentRevision)), deferring)
        try deferring.run(to: deferring.now + .seconds(1))
        var deferredCount = 0
        for (expected, found) in replies {
            if case .deferred = found { deferredCount += 1 }
            #expect(MemberAnswer.applied(found).response == MemberAnswer.applied(expected).response, "seed \(seed)")
        }
        #expect(deferredCount > 30, "seed \(seed)")
    }

    private func fill(_ bench: Bench, keys: Int) throws {
        let puts = (0..<keys).map {
            PutRequest(key: Array("k\(10_000 + $0)".utf8), value: [UInt8](repeating: UInt8($0 % 251), count: 300))
        }
        _ = try reply(.txn(TxnRequest(success: puts.map { RequestOp(request: .requestPut($0)) })), bench)
    }

    @Test func aLargeResponseIsEncodedInBoundedChunks() throws {
        let bench = try bench()
        try fill(bench, keys: 2_500)
        let sorted = RangeRequest(key: [0], rangeEnd: [0], sortOrder: .descend, sortTarget: .value)
        let operations: [RequestOp] = [
            RequestOp(request: .requestRange(sorted)),
            RequestOp(request: .requestDeleteRange(DeleteRangeRequest(key: [0], rangeEnd: [0], prevKv: true))),
        ]
        let expected = try bench.range(sorted).kvs
        guard case .deferred(let deferred) = try reply(.txn(TxnRequest(success: operations)), bench) else {
            Issue.record("the response was built whole")
            return
        }
        #expect(deferred.skeleton.count < 100)
        var response = try StreamedResponse(deferred)
        var length: Int?
        while length == nil { length = try response.measure() }
        // A newer view still has the revision before the delete.
        let isCurrent = response.adopt(bench.published.view)
        #expect(isCurrent)
        var whole: [UInt8] = []
        var isDone = false
        while !isDone {
            var chunk = ByteWriter()
            isDone = try response.send(into: &chunk)
            #expect(chunk.count < RangePortions.byteLimit + 1_000)
            whole += chunk.array()
        }
        #expect(whole.count == length)
        let responses = try TxnResponse(decoding: whole).responses.map(\.response)
        guard case .responseRange(let range)? = responses[0], case .responseDeleteRange(let delete)? = responses[1] else {
            Issue.record("other responses than were asked for")
            return
        }
        #expect(range.kvs == expected && range.count == 2_500)
        #expect(delete.deleted == 2_500 && delete.prevKvs == expected.sorted { $0.key.lexicographicallyPrecedes($1.key) })
        _ = try reply(.compaction(CompactionRequest(revision: bench.published.view.currentRevision)), bench)
        var again = try StreamedResponse(deferred)
        let survivesCompaction = again.adopt(bench.published.view)
        #expect(!survivesCompaction)
    }

    @Test func aMemberThatWasNotAskedChecksRangesAndReadsNothing() throws {
        let bench = try bench()
        try fill(bench, keys: 10)
        func apply(revision: Int64) throws -> ApplyReply? {
            let range = RangeRequest(key: [0], rangeEnd: [0], revision: revision)
            let operations = [RequestOp(request: .requestPut(PutRequest(key: [1]))), RequestOp(request: .requestRange(range))]
            let data = InternalRaftRequest(header: RequestHeader(id: 5), request: .txn(TxnRequest(success: operations))).encoded()
            let entry = Entry(term: 2, index: bench.member.machine.appliedIndex + 1, data: data)
            return try bench.member.machine.apply(entry, now: bench.now) { _ in false }.reply
        }
        #expect(try apply(revision: 99).flatMap { MemberAnswer.applied($0).refusal } == .futureRevision)
        #expect(bench.member.machine.store.currentRevision == 2)
        guard case .response(let bytes)? = try apply(revision: 0) else {
            Issue.record("the transaction was refused or deferred")
            return
        }
        #expect(bytes.count < 100 && bench.member.machine.store.currentRevision == 3)
    }
}
