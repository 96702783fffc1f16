import Host
import Testing

@testable import Raft

/// Where a fenced proposal may enter the log. Member 1 leads term 2.
struct FenceTests {
    private let rules = PaperRuleTests()

    private func leader() throws -> RaftNode {
        var node = try rules.node(1, voters: [1, 2, 3], terms: [1])
        node.becomeCandidate(rules.start)
        node.becomeLeader(rules.start)
        try #require(node.term == 2)
        _ = node.takeEffects()
        return node
    }

    private func proposal(term: Term, epoch: UInt64 = 0) -> Message {
        Message(kind: .proposal, to: 1, from: 2, term: term, index: epoch, entries: [Entry(term: 0, index: 0, data: [7])])
    }

    private func appends(_ message: Message, to node: inout RaftNode) throws -> Bool {
        let last = node.lastIndex
        try node.step(message, now: rules.start)
        return node.lastIndex > last
    }

    @Test(arguments: [(0, true), (1, false), (2, true), (3, false)] as [(Term, Bool)])
    func aLeaderTakesOnlyItsOwnTerm(term: Term, isTaken: Bool) throws {
        var node = try leader()
        #expect(try appends(proposal(term: term), to: &node) == isTaken)
        #expect(node.role == .leader && node.term == 2)
    }

    @Test func aNewEpochClosesTheOldOne() throws {
        var node = try leader()
        for _ in 0..<2 { try node.step(Message(kind: .heartbeatResponse, to: 1, from: 2, term: 2, logTerm: 1), now: rules.start) }
        let effects = node.takeEffects()
        let heartbeats = (effects.messages + effects.messagesAfterSync).filter { $0.kind == .heartbeat }
        #expect(heartbeats.map { [$0.to, $0.logTerm, $0.index] } == [[2, 1, node.lastIndex]])
        #expect(try !appends(proposal(term: 2), to: &node))
        #expect(try appends(proposal(term: 2, epoch: 1), to: &node))
    }

    /// It arrives during a transfer, or after it.
    @Test(arguments: [true, false], [Term(0), 2])
    func onlyAnUnfencedProposalIsPassedOn(isHeld: Bool, term: Term) throws {
        var node = try leader()
        try node.transferLeadership(to: 3, now: rules.start)
        let heartbeat = Message(kind: .heartbeat, to: 1, from: 3, term: 3)
        for message in isHeld ? [proposal(term: term), heartbeat] : [heartbeat, proposal(term: term)] {
            try node.step(message, now: rules.start)
        }
        let effects = node.takeEffects()
        let passed = (effects.messages + effects.messagesAfterSync).filter { $0.kind == .proposal }
        #expect(passed.map(\.term) == (term == 0 ? [0] : []) && !node.holdsProposals)
    }

    @Test func anEpochIsSettledOnlyWhenItsBoundaryIsApplied() throws {
        var node = try rules.node(2, voters: [1, 2, 3], terms: [1, 1, 1])
        try node.step(Message(kind: .heartbeat, to: 2, from: 1, term: 1, logTerm: 4, index: 3, commit: 3), now: rules.start)
        _ = node.takeEffects()
        node.applied(through: 2)
        #expect(node.fence == ProposalFence(term: 1, epoch: 4) && node.settledFence == ProposalFence(term: 1))
        node.applied(through: 3)
        #expect(node.settledFence == node.fence)
    }
}
