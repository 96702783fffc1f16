import Activity
import Bytes
import GRPC
import Testing

@Suite struct AccountingTests {
    @Test func aBusyPrefixSurvivesAFloodOfOthersAndNothingIsLost() {
        var (tally, read) = (PrefixTally(), PrefixTally.Load())
        read.reads = 1
        for number in 0..<10_000 {
            tally.add(read, prefix: Array("/\(number)/".utf8), address: "h:\(number)", host: "h")
            if number >= 5_000, number.isMultiple(of: 100) { tally.add(read, prefix: [98], address: "b:1", host: "b") }
        }
        let rows = tally.rows(limit: 10_000, seconds: 1)
        #expect(rows.count <= 2_048 && rows.last?["prefix"] == .null)
        #expect(rows.first?["prefix"] == .string("b") && rows.first?["client"] == .string("b:1"))
        #expect(rows.compactMap { $0["reads_per_second"]?.number }.reduce(0, +) == 10_050)
    }

    private func stages(
        began: UInt64 = 0, resumed: UInt64 = 0, sending: UInt64 = 0, _ proposal: Stages.Proposal? = nil,
        hashing: Range<UInt64>? = nil, isStalled: Bool = false
    ) -> [UInt64] {
        var times = GRPCCallSummary.Times()
        (times.began, times.resumed, times.sending) = (began, resumed, sending)
        return Stages(start: 100, end: 200, times, proposal, hashing: hashing, isStalled: isStalled).all.map(\.nanoseconds)
    }

    @Test func stagesAddUpWhateverIsKnown() {
        #expect(stages() == [0, 0, 0, 0, 100, 0])
        #expect(stages(began: 110, resumed: 130, sending: 160) == [10, 0, 0, 20, 30, 40])
        #expect(stages(resumed: 195, .init(proposed: 120, syncing: 50, committed: 190)) == [20, 0, 50, 20, 10, 0])
        #expect(stages(resumed: 195, .init(proposed: 90, syncing: 500, committed: 190)) == [0, 0, 90, 0, 10, 0])
        #expect(stages(resumed: .max) == [0, 0, 0, 100, 0, 0])
        #expect(stages(resumed: .max, isStalled: true) == [0, 0, 100, 0, 0, 0])
        #expect(stages(.init(proposed: 180, syncing: 5, committed: 190), hashing: 110..<175) == [15, 65, 5, 5, 10, 0])
        #expect(stages(resumed: 110, hashing: 120..<UInt64.max) == [0, 80, 0, 10, 10, 0])
    }

    @Test(arguments: [
        ("00-T-P-01", true), ("00-T-P-00", false), ("01-T-P-03-more", true), ("00-T-P-01-more", false), ("ff-T-P-01", false),
        ("00-T-0000000000000000-01", false), ("00-T-+7ad6b7169203331-01", false), ("00-T", false), ("", false),
    ])
    func onlyAValidSampledParentIsContinued(pattern: String, isTraced: Bool) {
        let parts = ["T": "0af7651916cd43dd8448eb211c80319c", "P": "b7ad6b7169203331"]
        let header = pattern.map { parts[String($0)] ?? String($0) }.joined()
        #expect(TraceContext(traceparent: header, rate: 0) { 7 }?.parentID == (isTraced ? 0xb7ad_6b71_6920_3331 : nil))
    }
}
