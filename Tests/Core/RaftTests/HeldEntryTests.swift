import Host
import Testing

@testable import Raft

extension PaperRuleTests {
    @Test func heldEntriesAreNeitherWrittenNorSent() throws {
        var node = try leader()
        let written = node.lastIndex
        try node.propose([[1], [2]])
        try node.step(Message(kind: .appendResponse, to: 1, from: 2, term: node.term, index: written), now: start)
        let held = node.takeEffects(holdingNewEntries: true)
        #expect(held.entries.isEmpty && !held.mustSync && node.unwrittenBytes > 0)
        #expect(held.messages.allSatisfy { $0.entries.isEmpty })
        #expect(held.committed.last?.index == written, "earlier entries still commit")
        let released = node.takeEffects()
        #expect(released.entries.map(\.data) == [[1], [2]] && released.mustSync && node.unwrittenBytes == 0)
        #expect(released.messages.first { $0.to == 2 }?.entries == released.entries)
    }

    @Test func aDeposedLeaderHoldsNothing() throws {
        var node = try leader()
        let (term, written) = (node.term, node.lastIndex)
        try node.propose([[1], [2]])
        _ = node.takeEffects(holdingNewEntries: true)
        let entry = Entry(term: term + 1, index: written + 1, data: [3])
        try node.step(
            Message(kind: .append, to: 1, from: 2, term: term + 1, logTerm: term, index: written, entries: [entry]), now: start)
        #expect(node.takeEffects(holdingNewEntries: true).entries == [entry])
    }
}
