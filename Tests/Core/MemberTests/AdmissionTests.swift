import EtcdAPI
import Host
import Raft
import Testing

@testable import Member

@Suite struct AdmissionTests {
    private let start = Instant(nanoseconds: 1_000_000_000)
    private let megabyte = [UInt8](repeating: 0, count: 1 << 20)

    private func proposal(_ id: UInt64, _ payload: [UInt8], client: Int, isUrgent: Bool = false) -> QueuedProposals.Proposal {
        var origin = ProposalOrigin(client: client)
        origin.isUrgent = isUrgent
        return QueuedProposals.Proposal(id: id, payload: payload, origin: origin)
    }

    /// Admits, and has all of it applied after `latency`.
    private func round(
        _ queue: inout QueuedProposals, latency: Instant.Span = .milliseconds(100), longest: Instant.Span = .milliseconds(50)
    ) -> [UInt64] {
        let ids = queue.admit(backlog: .normal).map(\.id)
        queue.proposed(isTaken: true, now: start)
        for id in ids { queue.window.applied(id) }
        queue.window.adapt(now: start + latency, hasBacklog: queue.hasBacklog, longestLatency: longest)
        return ids
    }

    @Test func clientsTakeTurnsByBytes() {
        var queue = QueuedProposals()
        for id in 1...20 as ClosedRange<UInt64> { _ = queue.add(proposal(id, megabyte, client: 1)) }
        #expect(round(&queue) == [1])
        for id in 101...108 as ClosedRange<UInt64> { _ = queue.add(proposal(id, Array(megabyte[..<(300 << 10)]), client: 2)) }
        let order = (0..<11).flatMap { _ in round(&queue) }
        #expect(order == [101, 102, 103, 2, 104, 105, 106, 3, 107, 108, 4])
    }

    @Test func aSmallProposalPassesLargeOnesOfItsOwnClient() {
        var queue = QueuedProposals()
        for id in 1...20 as ClosedRange<UInt64> { _ = queue.add(proposal(id, megabyte, client: 1)) }
        #expect(queue.admit(backlog: .normal).map(\.id) == [1])
        queue.proposed(isTaken: true, now: start)
        #expect(queue.nextWake(start, backlog: .normal, lostAfter: .seconds(1)) == start + .seconds(1))
        _ = queue.add(proposal(99, [1], client: 1))
        #expect(queue.admit(backlog: .severe).map(\.id) == [99])
    }

    @Test func aPageFileBacklogHoldsLargeProposalsFirst() {
        let free = [3, 4, 32].map { ProposalWindow().free(backlog: PageFileBacklog(bytes: $0 << 20)) }
        #expect(free.map(\.large) == [256 << 10, 0, 0])
        #expect(free.map(\.small) == [640 << 10, 640 << 10, 64 << 10])
        #expect(PageFileBacklog(bytes: 3 << 20, changes: 125_000) == .severe)
    }

    @Test func othersPassAFloodOfSmallProposalsThatFillsTheWindow() {
        var queue = QueuedProposals()
        for id in 1...15_000 as ClosedRange<UInt64> { _ = queue.add(proposal(id, [1], client: 1)) }
        while !queue.admit(backlog: .normal).isEmpty { queue.proposed(isTaken: true, now: start) }
        #expect((12_000..<13_000).contains(queue.count))
        _ = queue.add(proposal(20_000, [1], client: 1))
        _ = queue.add(proposal(20_001, [1], client: 2))
        _ = queue.add(proposal(20_002, [1], client: 1, isUrgent: true))
        #expect(round(&queue) == [20_001, 20_002])
    }

    @Test func aFullQueueEvictsTheLargestBacklog() {
        var queue = QueuedProposals()
        for id in 1...64 as ClosedRange<UInt64> { #expect(queue.add(proposal(id, megabyte, client: 1)).isEmpty) }
        #expect(queue.add(proposal(100, megabyte, client: 2)) == [64])
        #expect(queue.add(proposal(101, [1], client: 3)) == [63])
        #expect(queue.add(proposal(65, megabyte, client: 1)) == [65])
        #expect(queue.remove([5, 100, 999]) == [5, 100])
    }

    @Test func theWindowGrowsOnlyWhileLatencyStaysLow() {
        var queue = QueuedProposals()
        var id: UInt64 = 0
        func flood(latency: Instant.Span) {
            for _ in 0..<30 {
                while queue.count < 30 {
                    id += 1
                    _ = queue.add(proposal(id, megabyte, client: 1))
                }
                _ = round(&queue, latency: latency)
            }
        }
        flood(latency: .milliseconds(5))
        #expect(queue.window.limit == ProposalWindow.largest)
        flood(latency: .milliseconds(40))
        #expect(queue.window.limit == ProposalWindow.smallest)
    }

    @Test func theWindowOpensWithinTwoRoundTripsToDistantMembers() {
        var queue = QueuedProposals()
        for id in 1...60 as ClosedRange<UInt64> { _ = queue.add(proposal(id, megabyte, client: 1)) }
        for _ in 0..<2 { _ = round(&queue, latency: .milliseconds(80), longest: .milliseconds(250)) }
        #expect(queue.window.limit == ProposalWindow.largest)
    }

    @Test func aBurstIsWrittenInBoundedTurnsAndWithdrawnProposalsNever() throws {
        let bench = Bench()
        try bench.start()
        let value = [UInt8](repeating: 1, count: 200 << 10)
        let requests = (1...40 as ClosedRange<UInt64>).map { id in
            let put = InternalRaftRequest(header: RequestHeader(id: id), request: .put(PutRequest(key: [1], value: value)))
            return ClientRequest(
                .propose(payload: put.encoded(), id: id, afterCompaction: false),
                reply: ReplyAddress(loop: 0, request: 1_000 + id))
        }
        #expect(try bench.turnOutput(requests).syncedEntries <= 12)
        #expect(isDone(try bench.answer(to: .withdraw([1, 39, 40]))))
        try bench.run(to: bench.now + .seconds(1))
        #expect((1_001...1_038).allSatisfy { bench.answers[$0]?.response != nil })
        #expect(bench.answers[1_039]?.refusal == .canceled && bench.answers[1_040]?.refusal == .canceled)
        #expect(try bench.range(RangeRequest(key: [1])).kvs.first?.version == 38)
    }

    @Test func aTurnTakesBoundedEntriesAndAllOtherMessages() {
        var inbox = Inbox()
        inbox.messages = (1...10).map {
            Message(kind: .append, to: 1, index: $0, entries: [Entry(term: 1, index: $0, data: megabyte)])
        }
        inbox.messages += [Message(kind: .append, to: 1, index: 11), Message(kind: .heartbeat, to: 1)]
        let first = inbox.takeForTurn()
        #expect(first.messages.map(\.index) == [1, 2, 3, 4, 0] && first.messages.last?.kind == .heartbeat)
        #expect(inbox.takeForTurn().messages.map(\.index) == [5, 6, 7, 8])
        #expect(inbox.takeForTurn().messages.map(\.index) == [9, 10, 11] && inbox.isEmpty)
    }
}
