import ClusterSimulation
import EtcdAPI
import Host
import Member
import Raft
import Records
import Testing

/// Leave, drain, restart and promotion, alone and together. Each test's seed is its argument.
@Suite struct SequenceTests {
    private func started(_ size: Int = 3, seed: UInt64) throws -> (SimulatedCluster, leader: MemberID, others: [MemberID]) {
        let cluster = try SimulatedCluster(ClusterOptions(founders: size, seed: seed) { $0.learnerLimit = 2 })
        #expect(try cluster.run(within: .seconds(20)) { $0.members.allSatisfy { $0.published?.status.isReady == true } })
        let leader = try #require(cluster.leaders.first).id
        return (cluster, leader, cluster.members.map(\.id).filter { $0 != leader })
    }

    private func leave(_ id: MemberID, at member: MemberID, _ cluster: SimulatedCluster) -> UInt64 {
        cluster.call(.leave("m\(id)"), on: member)
    }

    private func outcome(of call: UInt64, _ cluster: SimulatedCluster, within seconds: Int64 = 30) throws -> LeaveOutcome? {
        try cluster.run(within: .seconds(seconds)) { $0.answer(call) != nil }
        if case .leaveEnded(let outcome)? = cluster.answer(call) { return outcome }
        return nil
    }

    private func isRemoved(_ outcome: LeaveOutcome?) -> Bool { if case .removed? = outcome { true } else { false } }

    private func status(_ id: MemberID, _ cluster: SimulatedCluster) -> MemberStatus? { cluster.member(id).published?.status }

    private func voters(_ id: MemberID, _ cluster: SimulatedCluster) -> [MemberID] {
        status(id, cluster)?.membership.members.filter { !$0.isLearner }.map(\.id) ?? []
    }

    private func addLearner(
        _ id: MemberID, _ cluster: SimulatedCluster, _ adjust: @escaping (inout MemberSettings) -> Void
    ) throws {
        let record = MemberRecord(id: id, peerURLs: ["http://m\(id):2380"], isLearner: true)
        let call = cluster.call(.changeMembership(.add(record)), on: try #require(cluster.leaders.first).id)
        try cluster.run(within: .seconds(10)) { $0.answer(call) != nil }
        cluster.addMember(id).adjustSettings = adjust
        try cluster.start(id)
    }

    // MARK: leave and drain

    /// The leader drops one of two forwarded changes, and a request times out only after seven seconds.
    @Test(arguments: UInt64(1)...6)
    func twoMembersLeaveAtOnce(seed: UInt64) throws {
        let (cluster, leader, others) = try started(seed: seed)
        let (leaving, last) = seed.isMultiple(of: 2) ? (others, leader) : ([leader, others[0]], others[1])
        var calls = leaving.map { leave($0, at: $0, cluster) }
        // As the command does, which repeats a request after half a second.
        for _ in 0..<6 {
            try cluster.run(for: .milliseconds(500))
            for (position, id) in leaving.enumerated() {
                if case .leaveEnded(.retry)? = cluster.answer(calls[position]) { calls[position] = leave(id, at: id, cluster) }
            }
        }
        for call in calls { #expect(isRemoved(try outcome(of: call, cluster, within: 0))) }
        #expect(try cluster.run(within: .seconds(20)) { cluster in leaving.allSatisfy { cluster.member($0).isGone } })
        #expect(voters(last, cluster) == [last] && cluster.leaders.first?.id == last)
    }

    @Test(arguments: UInt64(1)...2)
    func aMemberThatNeverAppliesItsRemovalReportsIt(seed: UInt64) throws {
        let (cluster, leader, others) = try started(seed: seed)
        let call = leave(others[0], at: others[0], cluster)
        #expect(try cluster.run(within: .seconds(5)) { self.status(others[0], $0)?.pendingProposals == 1 })
        cluster.network.block(leader, others[0])
        #expect(try cluster.run(within: .seconds(5)) { self.voters(leader, $0).count == 2 })
        #expect(try outcome(of: call, cluster) == .removed(voters: 2))
        #expect(voters(others[0], cluster).count == 3)
    }

    @Test func aRepeatedLeaveSucceedsByID() throws {
        let (cluster, leader, others) = try started(seed: 1)
        #expect(try outcome(of: leave(leader, at: others[0], cluster), cluster) == .removed(voters: 2))
        #expect(cluster.leaders.first?.id == others[0])
        #expect(try outcome(of: cluster.call(.leave(MemberIdentity.text(leader)), on: others[0]), cluster) == .removed(voters: 2))
    }

    @Test func theLastVoterStays() throws {
        let (cluster, leader, others) = try started(2, seed: 1)
        let calls = [leader, others[0]].map { leave($0, at: $0, cluster) }
        #expect(try calls.count { isRemoved(try outcome(of: $0, cluster)) } == 1)
        try cluster.run(for: .seconds(15))
        #expect(cluster.members.count { $0.isGone } == 1 && cluster.leaders.count == 1)
    }

    @Test func aDrainedMemberServesAgainUnlessItIsRemoved() throws {
        let (cluster, _, others) = try started(seed: 1)
        let call = cluster.call(.drain, on: others[0])
        try cluster.run(for: .seconds(9))
        #expect(cluster.answer(call) != nil && status(others[0], cluster)?.isDraining == true)
        try cluster.run(for: .seconds(2))
        #expect(status(others[0], cluster)?.isDraining == false)
    }

    // MARK: restart

    /// The restart begins after the leave's first look at the members' health.
    @Test(arguments: UInt64(1)...2)
    func aLeaveYieldsToARestartThatBeginsDuringItsDrain(seed: UInt64) throws {
        let (cluster, leader, others) = try started(seed: seed)
        try cluster.run(for: .seconds(7))
        cluster.member(others[1]).startupTime = .seconds(20)
        let call = leave(others[0], at: others[0], cluster)
        #expect(try cluster.run(within: .seconds(1)) { self.status(others[0], $0)?.isDraining == true })
        cluster.call(.restart, on: others[1])
        #expect(try outcome(of: call, cluster) == .refused("the healthy voters would not form a quorum: m\(others[1]) is silent"))
        #expect(cluster.leaders.first?.id == leader && voters(leader, cluster).count == 3)
        #expect(status(others[0], cluster)?.isDraining == false)
    }

    @Test func aLeaveIsRepeatedWhileAVoterHoldsAPermit() throws {
        let (cluster, leader, others) = try started(seed: 1)
        try cluster.run(for: .seconds(7))
        let permit = cluster.call(.requestRestartPermit(for: others[1]), on: leader)
        #expect(try cluster.run(within: .seconds(1)) { $0.answer(permit) != nil })
        let reason = "the healthy voters would not form a quorum: m\(others[1]) is restarting"
        #expect(try outcome(of: leave(others[0], at: others[0], cluster), cluster) == .retry(reason))
    }

    @Test(arguments: UInt64(1)...4)
    func aRemovalDuringARollingRestartKeepsTheQuorum(seed: UInt64) throws {
        let (cluster, leader, others) = try started(4, seed: seed)
        let leaving = seed.isMultiple(of: 2) ? leader : others[0]
        let staying = cluster.members.filter { $0.id != leaving }
        for member in staying {
            member.startupTime = .seconds(2)
            cluster.call(.restart, on: member.id)
        }
        try cluster.run(for: .milliseconds(4_000 + 1_100 * Int64(seed)))
        var call = leave(leaving, at: leaving, cluster)
        var mostAbsent = 0
        let hasEnded = try cluster.run(within: .seconds(90)) { cluster in
            mostAbsent = max(mostAbsent, staying.count { !$0.isRunning })
            if case .leaveEnded(let outcome)? = cluster.answer(call), !isRemoved(outcome) {
                call = leave(leaving, at: leaving, cluster)
            }
            return cluster.member(leaving).isGone && staying.allSatisfy { $0.life == 2 && $0.published?.status.isReady == true }
        }
        #expect(hasEnded && mostAbsent == 1)
        #expect(isRemoved(try outcome(of: call, cluster)))
    }

    @Test func aRestartWaitsForAMissingMemberAndAValidConfiguration() throws {
        let (cluster, leader, others) = try started(seed: 1)
        try cluster.stop(others[1])
        for id in [leader, others[0]] { cluster.call(.restart, on: id) }
        try cluster.run(for: .seconds(10))
        #expect(status(others[0], cluster)?.pendingRestart == .quorum)
        cluster.call(.cancelRestart, on: leader)
        cluster.member(others[0]).hasValidConfiguration = false
        try cluster.start(others[1])
        try cluster.run(for: .seconds(15))
        #expect(status(others[0], cluster)?.pendingRestart == .configuration && cluster.counts.requestedRestarts == 0)
        // It holds no permit meanwhile.
        #expect(
            status(leader, cluster)?.health(connectedSince: { _ in nil }, now: cluster.member(leader).clock.reading(cluster.now))
                .failureTolerance == 1)
        cluster.member(others[0]).hasValidConfiguration = true
        try cluster.run(for: .seconds(3))
        #expect(cluster.member(others[0]).life == 2 && cluster.member(leader).life == 1)
    }

    @Test(arguments: [(Int64(1_400), 2), (1_600, 1)])
    func aPermitIsUsedOnlyWithinThreeSeconds(oneWayMilliseconds: Int64, life: Int) throws {
        let (cluster, _, others) = try started(seed: 1)
        cluster.slowCallPercent = 100
        cluster.slowCallTime = oneWayMilliseconds * 1_000_000...oneWayMilliseconds * 1_000_000
        cluster.call(.restart, on: others[0])
        try cluster.run(for: .seconds(20))
        #expect(cluster.member(others[0]).life == life)
    }

    @Test func underEtcdMembersRestartInTurns() throws {
        let (cluster, _, _) = try started(seed: 1)
        cluster.leadersActAsEtcd = true
        for member in cluster.members { cluster.call(.restart, on: member.id) }
        var turns: [MemberID: UInt64] = [:]
        try cluster.run(within: .seconds(70)) { cluster in
            for member in cluster.members where member.life == 2 && turns[member.id] == nil {
                turns[member.id] = cluster.now.nanoseconds / 10_000_000_000 % 3
            }
            return turns.count == 3
        }
        #expect(turns == [1: 0, 2: 1, 3: 2])
    }

    // MARK: promotion

    /// Leadership moves, or the leader crashes, just as the learner's first request is due.
    @Test(arguments: UInt64(1)...6)
    func aLearnerIsPromotedWhileTheLeaderChanges(seed: UInt64) throws {
        let (cluster, leader, others) = try started(seed: seed)
        try addLearner(4, cluster) { $0.autoPromote = true }
        try cluster.run(for: .milliseconds(998 + Int64(seed)))
        if seed.isMultiple(of: 2) { cluster.call(.moveLeader(to: others[0]), on: leader) } else { try cluster.stop(leader) }
        #expect(
            try cluster.run(within: .seconds(20)) { self.voters(4, $0).count == 4 && self.status(4, $0)?.pendingPromotion == nil }
        )
    }

    @Test(arguments: [false, true])
    func theSecondVoterWaitsForAThird(allowsTwoVoters: Bool) throws {
        let (cluster, _, _) = try started(1, seed: 1)
        try addLearner(2, cluster) { ($0.autoPromote, $0.allowsTwoVoters) = (true, allowsTwoVoters) }
        try cluster.run(for: .seconds(5))
        #expect(status(2, cluster)?.pendingPromotion == (allowsTwoVoters ? nil : .thirdMember))
        #expect(voters(1, cluster) == (allowsTwoVoters ? [1, 2] : [1]))
        try addLearner(3, cluster) { $0.autoPromote = true }
        #expect(try cluster.run(within: .seconds(10)) { self.voters(1, $0) == [1, 2, 3] })
    }

    @Test(arguments: [false, true], [false, true])
    func aReplacementTakesItsPredecessorsRole(wasVoter: Bool, isUnderEtcd: Bool) throws {
        let (cluster, _, _) = try started(1, seed: 1)
        cluster.leadersActAsEtcd = isUnderEtcd
        var record = ReplacementRecord(
            cluster: cluster.options.clusterID, old: MemberRecord(id: 9, isLearner: !wasVoter), others: [])
        record.newID = 2
        try addLearner(2, cluster) { [record] in $0.replacement = record }
        try cluster.run(for: .seconds(5))
        #expect(voters(1, cluster) == (wasVoter ? [1, 2] : [1]))
        #expect(cluster.member(2).events.count { if case .replacementFinished = $0 { true } else { false } } == 1)
    }

    @Test func underEtcdAutomaticPromotionIsLeftToTheOperator() throws {
        let (cluster, _, _) = try started(seed: 1)
        cluster.leadersActAsEtcd = true
        try addLearner(4, cluster) { $0.autoPromote = true }
        try cluster.run(for: .seconds(5))
        #expect(status(4, cluster)?.pendingPromotion == .unsupported && voters(1, cluster).count == 3)
    }
}
