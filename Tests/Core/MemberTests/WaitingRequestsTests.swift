import Host
import Raft
import Testing

@testable import Member

@Suite struct WaitingRequestsTests {
    private let deadline = Instant(nanoseconds: 1_000)

    private func request(_ number: UInt64) -> WaitingRequests.Request {
        WaitingRequests.Request(reply: ReplyAddress(loop: 0, request: number), afterCompaction: false)
    }

    private func attempt(payload: [UInt8]) -> WaitingRequests.Attempt {
        WaitingRequests.Attempt(leader: 7, fence: ProposalFence(term: 1), payload: payload)
    }

    @Test func aRequestInheritsNothingFromTheOneWhosePlaceItTakes() {
        var waiting = WaitingRequests()
        for id in 1...2 as ClosedRange<UInt64> {
            waiting.add(id, request(id), deadline: deadline)
            waiting.proposed(id, attempt(payload: [UInt8(id)]))
        }
        #expect(waiting.take(1)?.reply.request == 1)
        waiting.add(3, request(3), deadline: deadline)
        waiting.proposed(1, attempt(payload: [1]))

        #expect(waiting.take(1) == nil)
        #expect(waiting.attempt(of: 3) == nil)
        #expect(waiting.attempt(of: 2)?.payload == [2])
        #expect(waiting.markLost(below: ProposalFence(term: 2)).map(\.id) == [2])
        var expired: [UInt64] = []
        waiting.expire(deadline) { _, request, _ in expired.append(request.reply.request) }
        #expect(expired == [2, 3])
        #expect(waiting.count == 0)
    }
}
