import Host
import Raft
import Testing

@testable import Member

@Suite struct PendingReadsTests {
    private let first = ReplyAddress(loop: 0, request: 1)
    private let second = ReplyAddress(loop: 0, request: 2)

    private func at(_ milliseconds: Int64) -> Instant { Instant(nanoseconds: 0) + .milliseconds(milliseconds) }

    private func confirm(_ context: [UInt8]?, _ reads: inout PendingReads) -> [ReplyAddress] {
        reads.confirmed([ReadState(index: 1, context: context ?? [])])
        return reads.takeAnswerable(applied: 1)
    }

    @Test func aSlowResponseCountsOnlyForTheReadsThatPrecededItsRequest() {
        var reads = PendingReads(memberID: 1, salt: 2)
        reads.add(first, deadline: at(7_000))
        let request = reads.dueQuestion(at(0))
        reads.add(second, deadline: at(7_100))
        let early = reads.dueQuestion(at(499))
        let retry = reads.dueQuestion(at(500))
        #expect(early == nil && retry != nil && retry != request)
        let served = confirm(request, &reads)
        let servedByDuplicate = confirm(request, &reads)
        let servedByRetry = confirm(retry, &reads)
        #expect(served == [first] && servedByDuplicate == [] && servedByRetry == [second])
    }

    @Test func aReadDoesNotWaitForAProbe() {
        var reads = PendingReads(memberID: 1, salt: 2)
        reads.add(first, deadline: at(7_000), returnsData: false)
        _ = reads.dueQuestion(at(0))
        reads.add(second, deadline: at(7_001))
        let served = confirm(reads.dueQuestion(at(1)), &reads)
        #expect(served == [first, second])
    }

    @Test func aResponseToAnEarlierProcessOrToAnExpiredBatchIsIgnored() {
        var earlier = PendingReads(memberID: 1, salt: 3)
        earlier.add(first, deadline: at(7_000))
        var reads = PendingReads(memberID: 1, salt: 2)
        reads.add(first, deadline: at(7_000))
        let request = reads.dueQuestion(at(0))
        let servedByEarlier = confirm(earlier.dueQuestion(at(0)), &reads)
        reads.expire(at(7_000)) { _ in }
        reads.add(second, deadline: at(14_000))
        _ = reads.dueQuestion(at(7_000))
        let servedByExpired = confirm(request, &reads)
        #expect(servedByEarlier == [] && servedByExpired == [])
    }
}
