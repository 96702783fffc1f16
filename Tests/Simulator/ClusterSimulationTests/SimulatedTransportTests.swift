import EtcdAPI
import Host
import Member
import Raft
import Testing

@testable import ClusterSimulation

/// Scripts that lead through each decision of the real peer transport.
@Suite struct SimulatedTransportTests {
    private struct Setup {
        let cluster: SimulatedCluster
        let leader: SimulatedMember
        let follower: SimulatedMember

        /// A cluster of three whose streams are up.
        init(_ adjust: (inout ClusterOptions) -> Void = { _ in }) throws {
            var options = ClusterOptions(founders: 3, seed: 41)
            adjust(&options)
            let cluster = try SimulatedCluster(options)
            try #require(try cluster.run(within: .seconds(20)) { $0.leaders.first?.published?.status.isReady == true })
            try cluster.run(for: .seconds(1))
            let leader = try #require(cluster.leaders.first)
            follower = try #require(cluster.members.first { $0 !== leader })
            (self.cluster, self.leader) = (cluster, leader)
        }

        /// Returns when the put is acknowledged.
        func put(on member: SimulatedMember, bytes: Int = 1) throws {
            let call = cluster.propose(.put(PutRequest(key: [1], value: [UInt8](repeating: 1, count: bytes))), on: member.id).call
            try #require(try cluster.run(within: .seconds(5)) { $0.answer(call) != nil })
        }

        var revisions: Set<Int64?> { Set(cluster.members.map { $0.published?.view.currentRevision }) }
    }

    @Test func messagesArePostedOnlyWhileStreamsAreDown() throws {
        let setup = try Setup()
        let cluster = setup.cluster
        func postsOfAPut() throws -> Int {
            try cluster.run(for: .seconds(1))
            let before = cluster.counts.posts
            try setup.put(on: setup.follower)
            return cluster.counts.posts - before
        }
        #expect(try postsOfAPut() == 0)
        cluster.breakStreams(of: setup.follower.id)
        #expect(try postsOfAPut() > 0)
        cluster.network.restoreStreams(of: setup.follower.id)
        #expect(try postsOfAPut() == 0)
    }

    @Test(arguments: [nil, SeededBug.repeatedProposal])
    func aForwardedWriteIsAppliedOnceWhenResponsesAreLost(bug: SeededBug?) throws {
        let setup = try Setup { $0.bug = bug }
        setup.cluster.breakStreams(of: setup.follower.id)
        try setup.cluster.run(for: .milliseconds(100))
        for _ in 0..<100 { try setup.put(on: setup.follower) }
        try setup.cluster.run(for: .seconds(1))
        #expect(setup.cluster.counts.lostResponses > 0)
        let revision = try #require(setup.leader.published?.view.currentRevision)
        #expect(bug == nil ? revision == 101 : revision > 101)
    }

    @Test func aPublicationThatNeverLeftIsProposedAgainBeforeItsTimeout() throws {
        let setup = try Setup()
        let (cluster, id) = (setup.cluster, setup.follower.id)
        try cluster.stop(id)
        cluster.breakStreams(of: id)
        cluster.rejectConnections(from: id, to: setup.leader.id)
        try cluster.start(id)
        try #require(try cluster.run(within: .seconds(1)) { _ in setup.follower.published?.status.hasLeader == true })
        try cluster.run(for: .milliseconds(200))
        #expect(setup.follower.published?.status.isReady == false)
        cluster.network.acceptConnections(from: id, to: setup.leader.id)
        #expect(try cluster.run(within: .seconds(1)) { _ in setup.follower.published?.status.isReady == true })
    }

    @Test func aFollowerCatchesUpAfterItsSendQueueOverflowed() throws {
        let setup = try Setup { $0.shrinkSendQueues() }
        let dropped = setup.cluster.counts.droppedMessages
        setup.cluster.network.clog(setup.leader.id, setup.follower.id)
        for _ in 0..<40 { try setup.put(on: setup.leader, bytes: 500) }
        #expect(setup.cluster.counts.droppedMessages > dropped)
        setup.cluster.unclog(setup.leader.id, setup.follower.id)
        #expect(try setup.cluster.run(within: .seconds(2)) { _ in setup.revisions == [41] })
    }

    @Test func theLastCommitNoticeOfABurstArrivesBeforeAHeartbeat() throws {
        let setup = try Setup()
        // The followers' probes after the election count as clients' reads.
        try setup.cluster.run(for: .seconds(3))
        for _ in 0..<20 { try setup.put(on: setup.leader) }
        #expect(setup.cluster.counts.delayedNotices > 0)
        #expect(try setup.cluster.run(within: .milliseconds(6)) { _ in setup.revisions == [21] })
    }

    /// The kernel closes the connections of a process that crashes. After a power failure only a timeout or a reset ends them.
    @Test(arguments: [false, true])
    func aPeerThatStopsIsNoticed(losesPower: Bool) throws {
        let setup = try Setup()
        func connection() -> UInt64? { setup.leader.process?.transport.activity[setup.follower.id]?.connection }
        let before = try #require(connection())
        try setup.cluster.stop(setup.follower.id, losesPower ? .lost : .kept)
        try setup.cluster.run(for: .milliseconds(50))
        #expect(connection() == (losesPower ? before : nil))
        try setup.cluster.start(setup.follower.id)
        try setup.cluster.run(for: .milliseconds(50))
        #expect(connection() != nil && connection() != before)
    }
}
