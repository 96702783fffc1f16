import Configuration
import EtcdAPI
import Host
import MVCC
import StoreTestKit
import Tenants
import Testing

@Suite struct PrefixQuotaTests {
    private let quotas = PrefixQuotas()
    private let store: TestStore

    init() throws { store = try TestStore() }

    private func check(_ write: PlannedWrite, _ effort: PrefixQuotas.Effort = .thorough) throws -> PrefixQuotas.Outcome {
        let view = store.view
        var reader = try view.reader()
        return try quotas.check(write, effort, on: view, &reader) { view.currentRevision }
    }

    private func refusal(_ write: PlannedWrite) throws -> String? {
        guard case .refused(let exceeded) = try check(write) else { return nil }
        return "\(exceeded.subject) \(exceeded.kind.rawValue)"
    }

    private func put(_ key: String, _ size: Int) -> PlannedWrite { PlannedWrite(key: Array(key.utf8), size: size) }

    private func putting(_ key: String, _ size: Int) -> RequestOp {
        RequestOp(request: .requestPut(PutRequest(key: Array(key.utf8), value: [UInt8](repeating: 0, count: size))))
    }

    @Test(arguments: 1...5 as ClosedRange<UInt64>)
    func theTotalsFollowWritesAndCompactions(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let prefixes = ["a", "a1", "b"]
        quotas.configure(Dictionary(uniqueKeysWithValues: prefixes.map { ($0, [.bytes: 1, .keys: 1]) }))
        for _ in 0..<300 {
            let key = "\("abc".randomElement(using: &random)!)\(Int.random(in: 0..<30, using: &random))"
            let value = String(repeating: "v", count: .random(in: 0..<200, using: &random))
            switch Int.random(in: 0..<20, using: &random) {
            case 0: store.write(.delete(key, end: key + "z"))
            case 1: store.write(.put(key, value), .delete(key))
            case 2: try store.commit()
            case 3 where store.view.compactRevision < store.view.currentRevision:
                try store.compact(at: store.view.currentRevision)
                _ = try store.finishCompaction()
            case 4...7:
                guard var measurement = quotas.measurement(of: store.view) else { continue }
                var totals: PrefixTotals?
                while totals == nil { totals = try measurement.step(bytes: 600) }
                quotas.update(try #require(totals))
                let expected = prefixes.flatMap { prefix in
                    let pairs = store.live(at: store.view.currentRevision).filter { $0.key.starts(with: prefix.utf8) }
                    return [Double(pairs.reduce(0) { $0 + $1.key.count + $1.value.count }), Double(pairs.count)]
                }
                #expect(quotas.uses.map(\.used) == expected, "seed \(seed)")
            default: store.write(.put(key, value))
            }
        }
    }

    @Test func aboveAQuotaOnlyGrowthIsRefused() throws {
        store.write(.put("a1", "12345678"), .put("a2", "12345678"))
        quotas.configure(["a": [.bytes: 15]])
        #expect(try [put("a1", 9), put("a3", 0)].map(refusal) == ["a bytes", "a bytes"])
        #expect(try [put("a1", 8), put("a1", 1), put("b", 99)].map(refusal) == [nil, nil, nil])
        let delete = RequestOp(request: .requestDeleteRange(DeleteRangeRequest(key: Array("a1".utf8))))
        #expect(try refusal(PlannedWrite(TxnRequest(success: [delete, putting("a3", 8)]))) == nil)
        #expect(try refusal(PlannedWrite(TxnRequest(success: [delete, delete, putting("a3", 9)]))) == "a bytes")
        #expect(try refusal(PlannedWrite(TxnRequest(success: [putting("a1", 8)], failure: [putting("a3", 8)]))) == nil)
        let nested = RequestOp(request: .requestTxn(TxnRequest(success: [putting("a3", 8)])))
        #expect(try refusal(PlannedWrite(TxnRequest(success: [nested]))) == "a bytes")
    }

    @Test func writesInFlightCount() throws {
        quotas.configure(["a": [.keys: 1]])
        let first = try check(put("a1", 1), .brief)
        #expect(try refusal(put("a2", 1)) == "a keys")
        withExtendedLifetime(first) {}
    }

    @Test func aWriteThatFailedCountsNoLonger() throws {
        quotas.configure(["a": [.keys: 1]])
        for _ in 0..<3 { #expect(try refusal(put("a1", 1)) == nil) }
    }
}
