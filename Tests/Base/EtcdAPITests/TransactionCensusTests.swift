import Bytes
import EtcdAPI
import Host
import Testing

@Suite struct TransactionCensusTests {
    private func census(_ transaction: TxnRequest) throws -> TransactionCensus {
        try transaction.encoded().withUnsafeBytes { try TransactionCensus($0) }
    }

    private func draw(depth: Int, _ random: inout SeededRandom) -> TxnRequest {
        func operations() -> [RequestOp] {
            (0..<Int.random(in: 0...4, using: &random)).map { _ in
                let nests = depth > 0 && Bool.random(using: &random)
                return RequestOp(
                    request: nests ? .requestTxn(draw(depth: depth - 1, &random)) : .requestRange(RangeRequest(key: [1])))
            }
        }
        let compares = [Compare](repeating: Compare(key: [1]), count: .random(in: 0...6, using: &random))
        return TxnRequest(compare: compares, success: operations(), failure: operations())
    }

    @Test(arguments: UInt64(1)...4)
    func itAgreesWithTheCheckOfTheDecodedRequest(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        for _ in 0..<50 {
            let transaction = draw(depth: 3, &random)
            let limit = try census(transaction).requiredLimit
            try RequestCheck.transaction(transaction, limit: limit)
            #expect(throws: EtcdError.tooManyOps, "seed \(seed)") { try RequestCheck.transaction(transaction, limit: limit - 1) }
        }
    }

    @Test func nestedOperationsCountTowardsTheMemory() throws {
        let inner = TxnRequest(compare: [Compare()], failure: [RequestOp(), RequestOp()])
        let outer = TxnRequest(success: [RequestOp(request: .requestTxn(inner))])
        #expect(try census(outer).decodedBytes == MemoryLayout<Compare>.stride + 3 * MemoryLayout<RequestOp>.stride)
    }
}
