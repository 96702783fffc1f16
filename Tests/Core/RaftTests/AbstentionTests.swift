import Host
import Testing

@testable import Raft

/// Member 1 may have lost records. It is in term 3, and its log ends with entry 4 of term 2.
struct AbstentionTests {
    private struct Doubter {
        let rules = PaperRuleTests()
        var node: RaftNode
        var now: Instant

        init(_ doubt: Doubt, voters: [MemberID] = [1, 2, 3]) throws {
            var state = PersistedState(
                hardState: HardState(term: 3, commit: 2), confState: ConfState(voters: voters), snapshotIndex: 2, snapshotTerm: 1,
                entries: [Entry(term: 2, index: 3), Entry(term: 2, index: 4)], applied: 2)
            state.doubt = doubt
            now = rules.start
            node = try RaftNode(configuration: RaftConfiguration(id: 1, seed: 1), restoring: state, now: now)
        }

        @discardableResult
        mutating func step(_ message: Message) throws -> [Message] {
            try node.step(message, now: now)
            node.wake(now)
            return rules.settle(&node)
        }

        mutating func grants(_ kind: MessageKind = .preVote, to member: MemberID, term: Term = 4, end: (Term, LogIndex)) throws
            -> Bool
        {
            try step(Message(kind: kind, to: 1, from: member, term: term, logTerm: end.0, index: end.1)).contains {
                [.voteResponse, .preVoteResponse].contains($0.kind) && !$0.reject
            }
        }

        mutating func hearHeartbeats(_ count: Int, term: Term = 3, commit: LogIndex = 0) throws -> [Message] {
            try (0..<count).flatMap { _ in
                now = now + .milliseconds(100)
                return try step(Message(kind: .heartbeat, to: 1, from: 2, term: term, commit: commit))
            }
        }
    }

    @Test func itVotesOnlyForTheNewestOfAllReportedLogs() throws {
        var member = try Doubter(.entries(leader: 0))
        #expect(try !member.grants(to: 2, end: (3, 5)) && member.node.awaitedVoters == [3])
        #expect(try member.grants(to: 3, end: (3, 7)))
        #expect(try !member.grants(to: 2, end: (3, 5)) && member.node.abstains)
    }

    @Test func itVotesAtOnceForItsLastLeaderOrForALogWithALaterTerm() throws {
        var member = try Doubter(.entries(leader: 2))
        #expect(try member.grants(to: 2, end: (3, 5)))
        member = try Doubter(.entries(leader: 2))
        #expect(try member.grants(to: 3, term: 5, end: (4, 5)))
    }

    @Test func itReportsInsteadOfCampaigningUntilAllAreBehindIt() throws {
        var member = try Doubter(.entries(leader: 0))
        member.now = member.now + .seconds(2)
        let sent = try member.step(Message(kind: .timeoutNow, to: 1, from: 2, term: 3))
        #expect(sent.map(\.kind) == [.preVote, .preVote])
        try member.step(Message(kind: .preVoteResponse, to: 1, from: 2, term: 4))
        #expect(member.node.role == .follower && member.node.term == 3 && member.node.abstains)
        try member.step(Message(kind: .preVoteResponse, to: 1, from: 3, term: 4))
        #expect(!member.node.abstains)
    }

    /// The silent voter may lead term 3, and still commit an entry with a lost acknowledgement and one that is yet to come.
    @Test func threeOfFourReportsCountOnceTheyComeFromALaterTerm() throws {
        var member = try Doubter(.entries(leader: 0), voters: [1, 2, 3, 4, 5])
        for voter: MemberID in 2...4 { #expect(try !member.grants(to: voter, end: (3, 5))) }
        #expect(member.node.term == 4)
        #expect(try (2...4).map { try member.grants(to: $0, term: 5, end: (3, 5)) } == [false, false, true])
    }

    @Test func withoutItsVoteItSkipsTheHighestReportedTerm() throws {
        var member = try Doubter(.everything(voters: [1, 2, 4]))
        #expect(try !member.grants(to: 2, term: 9, end: (8, 5)) && member.node.awaitedVoters == [4])
        #expect(try !member.grants(.vote, to: 4, term: 8, end: (8, 5)))
        #expect(try member.grants(.vote, to: 4, term: 9, end: (8, 5)))
    }

    @Test func withoutItsTermItFollowsOnlyALeaderThatLastsWithoutIt() throws {
        var member = try Doubter(.everything(voters: []))
        #expect(try member.hearHeartbeats(10).isEmpty)
        // A pause of the leader proves nothing.
        member.now = member.now + .seconds(60)
        #expect(try member.hearHeartbeats(15).isEmpty && member.node.leader == 0)
        #expect(try member.hearHeartbeats(10).contains { $0.kind == .heartbeatResponse })
        #expect(try !member.grants(.vote, to: 3, term: 3, end: (4, 9)))
    }

    @Test func aLeaderThatCountsLostEntriesIsAskedToTransfer() throws {
        var member = try Doubter(.entries(leader: 2), voters: [1, 2, 3, 4])
        let sent = try member.hearHeartbeats(55, commit: 6)
        #expect(sent.map(\.kind) == [.transferLeader, .transferLeader, .transferLeader] && sent.map(\.from) == [3, 4, 3])
        #expect(throws: RaftError.commitOutOfRange(commit: 6, last: 4)) { try member.hearHeartbeats(10, commit: 6) }
    }

    /// The lost records may have replaced entry 4.
    @Test func itCommitsNoOldEntryOnAHeartbeat() throws {
        var member = try Doubter(.entries(leader: 2))
        #expect(try member.hearHeartbeats(5, commit: 4).allSatisfy { $0.kind == .heartbeatResponse })
        #expect(try member.hearHeartbeats(100, commit: 4).contains { $0.kind == .transferLeader } && member.node.commit == 2)
    }
}
