import EtcdAPI
import Host
import MVCC
import Member
import Raft
import Records
import Testing

@testable import ClusterSimulation

/// Writes that a leader or a stream has lost are proposed again, and none is applied twice. Member 1 leads at the start.
@Suite struct LostWriteTests {
    private func isolate(_ id: MemberID, _ cluster: SimulatedCluster, _ isIsolated: Bool = true) {
        for other in cluster.members.map(\.id) where other != id {
            for (from, to) in [(id, other), (other, id)] {
                if isIsolated { cluster.network.block(from, to) } else { cluster.network.unblock(from, to) }
            }
        }
    }

    /// How many puts the cluster has applied, once everything that was in flight has had its time.
    private func appliedPuts(_ led: LedCluster) throws -> Int {
        try led.cluster.run(for: .seconds(8))
        return Int(led.cluster.members.compactMap { $0.published?.view.currentRevision }.max() ?? 0) - 1
    }

    @Test(arguments: [PeerRules.current, .etcd], ["power cut", "pause", "partition"])
    func aForwardedWriteSucceedsRightAfterTheElection(leader: PeerRules, trouble: String) throws {
        let led = try LedCluster(seed: 1) { $0.member(1).rules = { _ in leader } }
        switch trouble {
        case "power cut": try led.cluster.stop(1, .lost)
        case "pause": led.cluster.member(1).pausedUntil = led.cluster.now + .seconds(4)
        default: isolate(1, led.cluster)
        }
        let calls = [led.put(at: 2), led.put(at: 3)]
        try #require(try led.cluster.run(within: .seconds(3)) { $0.leaders.contains { $0.id != 1 } })
        try led.cluster.run(for: .milliseconds(20))
        #expect(calls.allSatisfy(led.isApplied))
        #expect(try appliedPuts(led) == 2)
    }

    /// The refusal of a new connection takes longer than a heartbeat interval.
    @Test(arguments: [75, 200] as [Int64])
    func theCrashOfADistantLeaderFailsNoWrite(milliseconds: Int64) throws {
        let led = try LedCluster(seed: 1) { $0.network.distance = .milliseconds(milliseconds) }
        try led.cluster.stop(1, .kept)
        var calls: [UInt64] = []
        for _ in 0..<60 {
            calls.append(led.put(at: 2))
            try led.cluster.run(for: .milliseconds(25))
        }
        #expect(try appliedPuts(led) == calls.count && calls.allSatisfy(led.isApplied))
    }

    @Test func aDeposedLeaderResendsWhatItHadAppended() throws {
        let led = try LedCluster(seed: 2)
        isolate(1, led.cluster)
        let call = led.put(at: 1)
        try led.cluster.run(for: .seconds(3))
        isolate(1, led.cluster, false)
        try led.answer(call)
        #expect(led.isApplied(call) && led.cluster.counts.resentProposals == 1)
        #expect(try appliedPuts(led) == 1)
    }

    /// The first write has arrived, and the second is lost with the stream.
    @Test func aBrokenStreamFailsNoWriteAndCausesNoElection() throws {
        let led = try LedCluster(seed: 3)
        let network = led.cluster.network
        network.clog(1, 2)
        var calls = [led.put(at: 2)]
        try led.cluster.run(for: .milliseconds(10))
        network.block(2, 1)
        calls.append(led.put(at: 2))
        try led.cluster.run(for: .milliseconds(10))
        network.unblock(2, 1)
        led.cluster.unclog(1, 2)
        led.cluster.breakStreams(of: 2)
        network.restoreStreams(of: 2)
        try led.cluster.run(for: .milliseconds(500))
        #expect(calls.allSatisfy(led.isApplied) && led.cluster.counts.resentProposals == 1)
        #expect(try appliedPuts(led) == 2 && led.elections == 0)
    }

    @Test func aStreamThatBreaksDuringAPartitionFailsNoWrite() throws {
        let led = try LedCluster(seed: 3)
        isolate(2, led.cluster)
        let call = led.put(at: 2)
        try #require(try led.cluster.run(within: .seconds(2)) { $0.member(2).published?.status.leader == 0 })
        led.cluster.breakStreams(of: 2)
        led.cluster.network.restoreStreams(of: 2)
        try led.cluster.run(for: .milliseconds(10))
        isolate(2, led.cluster, false)
        try led.answer(call, within: .seconds(2))
        #expect(led.isApplied(call))
        #expect(try appliedPuts(led) == 1 && led.elections == 0)
    }

    /// It wakes as a follower, and passes the proposal on.
    @Test(arguments: [nil, SeededBug.fenceAssumed])
    func aWriteToAnEarlierReleaseIsNotResent(bug: SeededBug?) throws {
        let led = try LedCluster(seed: 4, bug: bug) { $0.member(1).rules = { _ in .earlierRelease } }
        led.cluster.member(1).pausedUntil = led.cluster.now + .seconds(3)
        led.put(at: 2)
        #expect(try appliedPuts(led) == (bug == nil ? 1 : 2))
    }

    /// The follower has not noticed the restart, and still takes that member for the leader.
    @Test func aLeaderThatReturnsAsAnEarlierReleaseGetsNoFencedProposal() throws {
        let led = try LedCluster(seed: 5) { $0.member(1).rules = { $0 == 1 ? .current : .earlierRelease } }
        try led.cluster.stop(1, .lost)
        try led.cluster.start(1)
        var calls: [UInt64] = []
        for _ in 0..<100 {
            calls.append(led.put(at: 2))
            try led.cluster.run(for: .milliseconds(20))
        }
        #expect(try appliedPuts(led) == calls.count(where: led.isApplied))
    }

    @Test func aMembershipChangeAndAMembersOwnRequestAreNotResent() throws {
        let led = try LedCluster(seed: 6)
        try led.cluster.run(for: .seconds(6))
        isolate(1, led.cluster)
        let learner = MemberRecord(id: 9, peerURLs: ["http://m9:2380"], isLearner: true)
        let alarm = InternalRaftRequest.Request.alarm(AlarmRequest(action: .activate, memberID: 2, alarm: .nospace))
        let payload = InternalRaftRequest(header: RequestHeader(id: 77), request: alarm).encoded()
        let calls = [
            led.cluster.call(.changeMembership(.add(learner)), on: 1),
            led.cluster.call(.propose(payload: payload, id: 77, afterCompaction: false), on: 2),
        ]
        try led.cluster.run(for: .seconds(3))
        isolate(1, led.cluster, false)
        try led.cluster.run(for: .seconds(5))
        #expect(calls.allSatisfy { if case .refused? = led.cluster.answer($0) { true } else { false } })
        let status = try #require(led.cluster.member(2).published?.status)
        #expect(status.alarms.isEmpty && status.membership.members.count == 3 && led.cluster.counts.resentProposals == 0)
    }

    /// The write is committed, but its follower gets it only inside a snapshot, from the next leader.
    @Test func theOutcomeStaysUnknownAfterASnapshot() throws {
        let led = try LedCluster(seed: 7) { cluster in
            for member in cluster.members {
                member.adjustSettings = {
                    $0.snapshotCount = 10
                    $0.catchUpEntries = 2
                }
            }
        }
        for other: MemberID in [1, 3] { led.cluster.network.block(other, 2) }
        let call = led.put(at: 2)
        try led.cluster.run(for: .milliseconds(10))
        try led.answer(led.cluster.call(.moveLeader(to: 3), on: 1))
        for _ in 0..<40 {
            led.put(at: 3)
            try led.cluster.run(for: .milliseconds(20))
        }
        for other: MemberID in [1, 3] { led.cluster.network.unblock(other, 2) }
        #expect(try appliedPuts(led) == 41)
        #expect(led.cluster.counts.installations == 1 && !led.isApplied(call))
    }
}
