import Host
import Testing

@testable import Raft

/// Elections after a report that the leader refuses connections. Member 9 leads term 1.
struct FailoverTests {
    /// Followers of member 9, which answers nothing. Messages take no time.
    private struct Survivors {
        let rules: PaperRuleTests = PaperRuleTests()
        var nodes: [RaftNode] = []
        var now: Instant
        var sent: [Message] = []
        /// Members that neither send nor receive.
        var silent: Set<MemberID> = []
        private var network: [Message] = []

        /// - Parameter logs: the number of entries of members 1, 2 and so on.
        init(logs: [Int], learners: [MemberID] = [], preVote: Bool = true) throws {
            now = rules.start
            let voters = (1...MemberID(logs.count)).filter { !learners.contains($0) } + [9]
            for (id, count) in zip(MemberID(1)..., logs) {
                let terms = [Term](repeating: 1, count: count)
                nodes.append(try rules.node(id, voters: voters, learners: learners, terms: terms) { $0.preVote = preVote })
                try hearLeader(id)
            }
        }

        subscript(id: MemberID) -> RaftNode {
            get { nodes[Int(id) - 1] }
            set { nodes[Int(id) - 1] = newValue }
        }

        var leaders: [MemberID] { nodes.filter { $0.role == .leader }.map(\.id) }
        var isUnchanged: Bool { nodes.allSatisfy { $0.role == .follower && $0.term == 1 && $0.leader == 9 } }

        mutating func hearLeader(_ id: MemberID) throws {
            try nodes[Int(id) - 1].step(Message(kind: .heartbeat, to: id, from: 9, term: 1), now: now)
        }

        mutating func refuse(_ ids: MemberID...) { for id in ids { nodes[Int(id) - 1].reportDown(9, now: now) } }

        mutating func run(milliseconds: Int) throws {
            for _ in 0..<milliseconds {
                for position in nodes.indices where nodes[position].nextWake.map({ $0 <= now }) ?? false {
                    nodes[position].wake(now)
                }
                try deliver()
                now = now + .milliseconds(1)
            }
        }

        private mutating func deliver() throws {
            repeat {
                for message in network where message.to != 9 && silent.isDisjoint(with: [message.from, message.to]) {
                    try nodes[Int(message.to) - 1].step(message, now: now)
                }
                network = []
                for position in nodes.indices { network += rules.settle(&nodes[position]) }
                sent += network
            } while !network.isEmpty
        }
    }

    @Test(arguments: [2, 4])
    func theFirstVoterIsElectedAtOnceWithPreVote(count: Int) throws {
        var cluster = try Survivors(logs: [Int](repeating: 1, count: count))
        for id in 1...MemberID(count) { cluster.refuse(id) }
        try cluster.run(milliseconds: 1)
        #expect(cluster.leaders == [1] && cluster[1].term == 2)
        #expect(cluster.sent.contains { $0.kind == .preVote })
        #expect(cluster.sent.allSatisfy { $0.context != CampaignKind.transferContext })
    }

    /// Every order of log lengths, with one voter's evidence early or late by any amount.
    @Test(arguments: [[1, 1], [1, 2], [2, 1], [1, 1, 1, 1], [1, 2, 3, 4], [4, 3, 2, 1], [1, 1, 2, 2], [1, 2, 2, 2]])
    func noLogsAndNoTimingSplitTheVote(logs: [Int]) throws {
        let ids = 1...MemberID(logs.count)
        for special in ids {
            for delay in [0, 1, 19, 20, 21, 40, 60, 80, 400] {
                for isEarly in [true, false] {
                    var cluster = try Survivors(logs: logs)
                    for id in ids where (id == special) == isEarly { cluster.refuse(id) }
                    try cluster.run(milliseconds: delay)
                    for id in ids { cluster.refuse(id) }
                    try cluster.run(milliseconds: 141)
                    #expect(cluster.leaders.count == 1, "member \(special), \(delay) ms, early: \(isEarly)")
                    #expect(cluster.nodes.allSatisfy { $0.term == 2 }, "member \(special), \(delay) ms, early: \(isEarly)")
                }
            }
        }
    }

    @Test func aRequestThatCameBeforeTheEvidenceIsAnswered() throws {
        var cluster = try Survivors(logs: [1, 1])
        cluster.refuse(1)
        try cluster.run(milliseconds: 2)
        #expect(cluster.isUnchanged)
        cluster.refuse(2)
        try cluster.run(milliseconds: 1)
        #expect(cluster.leaders == [1])
    }

    @Test func theSecondVoterTakesOverWhenTheFirstIsDown() throws {
        var cluster = try Survivors(logs: [1, 1, 1, 1])
        cluster.silent = [1]
        cluster.refuse(2, 3, 4)
        try cluster.run(milliseconds: 21)
        #expect(cluster.leaders == [2])
    }

    @Test func aMinorityChangesNothingAndSoonGivesUp() throws {
        var cluster = try Survivors(logs: [1, 2, 1, 1])
        cluster.refuse(1, 2)
        try cluster.run(milliseconds: 900)
        #expect(cluster.isUnchanged)
        #expect(cluster.sent.count { $0.kind == .preVote && $0.to == 3 } <= 8)
        #expect(cluster[1].suspicion?.nextAttempt == nil && cluster[2].suspicion?.nextAttempt == nil)
    }

    @Test func hearingTheLeaderDropsTheEvidence() throws {
        var cluster = try Survivors(logs: [1, 1])
        cluster.refuse(2)
        #expect(throws: Refusal.noLeader) { try cluster[2].propose([[1]]) }
        #expect(!cluster[2].isRoutine(Message(kind: .heartbeat, to: 2, from: 9, term: 1)))
        try cluster.hearLeader(2)
        #expect(try cluster[2].propose([[1]]) == .forwarded(to: 9))
        cluster.refuse(1)
        try cluster.run(milliseconds: 500)
        #expect(cluster.isUnchanged)
    }

    @Test func reportsCountOnlyForTheLeaderAndWithPreVote() throws {
        var cluster = try Survivors(logs: [1, 1])
        cluster[1].reportDown(2, now: cluster.rules.start)
        #expect(!cluster[1].suspectsLeader)
        cluster = try Survivors(logs: [1, 1], preVote: false)
        cluster.refuse(1, 2)
        try cluster.run(milliseconds: 900)
        #expect(cluster.isUnchanged && !cluster[1].suspectsLeader)
    }

    @Test func learnersAndStoppingVotersDoNotCampaign() throws {
        var cluster = try Survivors(logs: [1, 1, 1], learners: [1])
        cluster[2].announceStop()
        cluster.refuse(1, 2, 3)
        try cluster.run(milliseconds: 100)
        #expect(cluster.leaders == [3])
        #expect(cluster.sent.allSatisfy { $0.kind != .preVote || $0.from == 3 })
    }

    @Test func aLeaderGrantsNoPreVoteWhileItsQuorumCheckIsDue() throws {
        let rules = PaperRuleTests()
        var leader = try rules.leader()
        let due = leader.duties.quorumCheckDue
        try leader.step(Message(kind: .heartbeatResponse, to: 1, from: 3, term: leader.term), now: due + .milliseconds(-100))
        let request = Message(
            kind: .preVote, to: 1, from: 2, term: leader.term + 1, logTerm: leader.term, index: leader.lastIndex)
        try leader.step(request, now: due)
        #expect(rules.settle(&leader).allSatisfy { $0.kind != .preVoteResponse })
    }
}
