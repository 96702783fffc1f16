import EtcdAPI
import Host
import Member
import Raft
import Testing

@testable import ClusterSimulation

/// Alarms whose members cannot clear them. Member 1 leads.
@Suite struct StaleAlarmTests {
    private func cluster(_ size: Int = 3, adjust: @escaping (inout MemberSettings) -> Void = { _ in }) throws -> LedCluster {
        try LedCluster(size, seed: 1) { cluster in
            for member in cluster.members {
                member.adjustSettings = {
                    $0.quota = 100 << 20
                    adjust(&$0)
                }
            }
        }
    }

    private func raise(_ alarm: AlarmType, against id: MemberID, in led: LedCluster) throws {
        try led.answer(led.cluster.propose(.alarm(AlarmRequest(action: .activate, memberID: id, alarm: alarm)), on: 1).call)
    }

    private func remove(_ id: MemberID, from led: LedCluster) throws {
        try led.cluster.stop(id)
        try led.answer(led.cluster.call(.changeMembership(.remove(id)), on: 1))
    }

    private func isCleared(_ led: LedCluster, within seconds: Int64) throws -> Bool {
        try led.cluster.run(within: .seconds(seconds)) { $0.member(1).published?.status.alarms.isEmpty == true }
    }

    @Test(arguments: [false, true]) func noSpaceOfAnAbsentMemberEndsAfterThirtySeconds(isRemoved: Bool) throws {
        let led = try cluster()
        try raise(.nospace, against: 3, in: led)
        if isRemoved { try remove(3, from: led) } else { try led.cluster.stop(3) }
        #expect(try !isCleared(led, within: 28) && isCleared(led, within: 6) && led.writes(at: 2))
    }

    @Test(arguments: ["full", "off"], [MemberID(1), 2])
    func noSpaceStaysWhileAVoterWouldKeepItsOwn(reason: String, voter: MemberID) throws {
        let led = try cluster(5) { settings in
            guard settings.memberID == voter else { return }
            if reason == "full" { settings.quota = 1 } else { settings.liftsNoSpace = false }
        }
        try raise(.nospace, against: 5, in: led)
        try led.cluster.stop(5)
        #expect(try !isCleared(led, within: 90))
        guard voter != 1 else { return }
        try led.cluster.stop(voter)
        #expect(try isCleared(led, within: 10))
    }

    @Test(arguments: [MemberID(0), 3]) func noSpaceOfTheOperatorOrOfARunningLearnerOrVoterStays(owner: MemberID) throws {
        let led = try cluster { if $0.memberID == owner { $0.liftsNoSpace = false } }
        try raise(.nospace, against: owner, in: led)
        #expect(try !isCleared(led, within: 90))
    }

    /// Only member 3 has a small quota, and it is down while the data is written.
    @Test(arguments: [false, true]) func aMemberThatCatchesUpRaisesNoSpaceOnlyForDataThatStillExists(isDeleted: Bool) throws {
        let led = try cluster { if $0.memberID == 3 { $0.quota = 200 << 10 } }
        func apply(_ request: InternalRaftRequest.Request) throws { try led.answer(led.cluster.propose(request, on: 1).call) }
        try led.cluster.stop(3)
        for key in UInt8(1)...3 { try apply(.put(PutRequest(key: [key], value: Array(repeating: key, count: 250 << 10)))) }
        if isDeleted {
            try apply(.deleteRange(DeleteRangeRequest(key: [0], rangeEnd: [0])))
            try apply(.compaction(CompactionRequest(revision: 5)))
        }
        try led.cluster.start(3)
        let isRaised = try led.cluster.run(within: .seconds(20)) { $0.member(1).published?.status.alarms.isEmpty == false }
        #expect(isRaised == !isDeleted && (isRaised || led.cluster.member(3).published?.status.isReady == true))
    }

    @Test(arguments: [2, 3, 5]) func corruptOfARemovedMemberEndsAfterAComparison(size: Int) throws {
        let led = try cluster(size)
        #expect(try led.writes(at: 1))
        try raise(.corrupt, against: MemberID(size), in: led)
        if size == 5 { try led.cluster.stop(4) }
        if size == 2 { try led.answer(led.cluster.call(.leave("m2"), on: 1)) } else { try remove(MemberID(size), from: led) }
        #expect(try isCleared(led, within: 15) && led.writes(at: 1))
    }

    @Test(arguments: [MemberID(0), 3, 77]) func corruptStaysUnlessItsMemberWasRemoved(owner: MemberID) throws {
        let led = try cluster()
        try raise(.corrupt, against: owner, in: led)
        try led.cluster.stop(3)
        #expect(try !isCleared(led, within: 90))
    }

    @Test func corruptStaysWhileTheRemainingMembersDiffer() throws {
        let led = try cluster(5)
        let value = Array("right value".utf8)
        try led.answer(led.cluster.propose(.put(PutRequest(key: [1], value: value)), on: 1).call)
        try led.cluster.run(for: .seconds(2))
        try led.cluster.stop(2)
        #expect(try led.cluster.member(2).falsifyRightValue() == 1)
        try led.cluster.start(2)
        try led.cluster.run(for: .seconds(3))
        try raise(.corrupt, against: 5, in: led)
        try remove(5, from: led)
        #expect(try !isCleared(led, within: 90))
        // The alarm must not keep a successor out.
        let seat = led.cluster.call(.seat(SeatRequest(.command, old: 5, new: 6, peerURLs: ["http://m5:2380"])), on: 1)
        #expect(try led.answer(seat).map(SeatResponse.init) == .proceed)
    }
}
