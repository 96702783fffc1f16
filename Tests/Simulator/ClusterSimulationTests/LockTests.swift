import EtcdAPI
import Host
import Member
import Raft
import Simulation
import StateMachine
import Testing

@testable import ClusterSimulation

/// A lock never has two holders, and a call that has failed leaves no key.
@Suite struct LockTests {
    private let name = Array("job".utf8)

    private func cluster(prepare: (SimulatedCluster) -> Void = { _ in }) throws -> LedCluster {
        let led = try LedCluster(seed: 1, prepare: prepare)
        for lease: Int64 in [1, 2] {
            try led.answer(led.cluster.propose(.leaseGrant(LeaseGrantRequest(ttl: 600, id: lease)), on: 1).call)
        }
        return led
    }

    @discardableResult
    private func lock(_ lease: Int64, at id: MemberID, _ led: LedCluster, respond: @escaping (FrontReply) -> Void = { _ in })
        throws
        -> ClaimingLock
    {
        let port = LockPort(led.cluster.member(id), led.cluster)
        let call = ClaimingLock(LockRequest(name: name, lease: lease), at: port, respond: respond)
        call.begin()
        try led.cluster.run(for: .milliseconds(100))
        return call
    }

    private func unlock(_ lease: Int64, _ led: LedCluster) throws {
        try led.answer(
            led.cluster.propose(.deleteRange(DeleteRangeRequest(key: Candidacy(name: name, lease: lease).key)), on: 1).call)
    }

    private func keyCount(_ led: LedCluster) -> Int? { led.cluster.leaders.first?.published?.status.keyCount }

    /// What the member sends meanwhile arrives afterwards.
    private func delaying(_ id: MemberID, _ led: LedCluster, _ body: () throws -> Void) throws {
        let others = led.cluster.members.map(\.id).filter { $0 != id }
        for other in others { led.cluster.network.clog(id, other) }
        try body()
        for other in others { led.cluster.unclog(id, other) }
        try led.cluster.run(for: .seconds(3))
    }

    /// Returns whether the key of a waiter stays that is cancelled just before its turn.
    private func keyOutlivesCloseRace(_ led: LedCluster, whileWaiting: () throws -> Void = {}) throws -> Bool {
        try lock(1, at: 1, led)
        let waiter = try lock(2, at: 3, led)
        try whileWaiting()
        try delaying(3, led) {
            waiter.cancel()
            try unlock(1, led)
        }
        return keyCount(led) != 0
    }

    private func restart(_ id: MemberID, as rules: PeerRules = .current, _ led: LedCluster) throws {
        led.cluster.member(id).rules = { _ in rules }
        try led.cluster.stop(id)
        try led.cluster.start(id)
        try led.cluster.run(for: .seconds(2))
    }

    @Test(arguments: ["nothing", "another is down", "another restarts", "it has restarted"])
    func aCancelledWaiterLeavesNoKey(although event: String) throws {
        let led = try cluster()
        if event == "it has restarted" { try restart(3, led) }
        let stays = try keyOutlivesCloseRace(led) {
            if event == "another is down" { try led.cluster.stop(2, .lost) }
            if event == "another restarts" { try restart(2, led) }
        }
        #expect(!stays)
    }

    /// The older member may have given the lock to a repetition of the call.
    @Test(arguments: ["always", "now", "for a moment", "before its restart"])
    func theOldestKeyStaysBesideAnOlderMember(when: String) throws {
        let led = try cluster {
            if when == "always" || when == "before its restart" { $0.member(2).rules = { _ in .earlierRelease } }
        }
        if when == "before its restart" { try restart(3, led) }
        let stays = try keyOutlivesCloseRace(led) {
            if when == "now" || when == "for a moment" { try restart(2, as: .earlierRelease, led) }
            if when == "for a moment" { try restart(2, led) }
        }
        #expect(stays)
    }

    @Test func theRuleAppliesOnceTheLastMemberIsUpgraded() throws {
        let led = try cluster { $0.member(2).rules = { _ in .earlierRelease } }
        try restart(2, led)
        #expect(try !keyOutlivesCloseRace(led))
    }

    @Test(arguments: [false, true])
    func aLateCopyNeitherTakesTheLockAgainNorEndsIt(hasUnlocked: Bool) throws {
        let led = try cluster()
        try delaying(3, led) {
            try lock(1, at: 3, led).cancel()
            try lock(1, at: 1, led)
            if hasUnlocked { try unlock(1, led) }
        }
        #expect(keyCount(led) == (hasUnlocked ? 0 : 1))
    }

    @Test func aLateCopyDoesNotKeepTheLiveCallFromCleaningUp() throws {
        let led = try cluster()
        let stays = try keyOutlivesCloseRace(led) { try delaying(2, led) { try lock(2, at: 2, led).cancel() } }
        #expect(!stays)
    }

    @Test func aRepeatedCallThatIsCancelledLeavesNoKeyAfterTheFirstMembersCrash() throws {
        let led = try cluster()
        try lock(1, at: 1, led)
        try lock(2, at: 2, led)
        try led.cluster.stop(2)
        let repetition = try lock(2, at: 3, led)
        try led.answer(led.put(at: 3))
        led.cluster.member(3).diskDelay = .milliseconds(100)
        let unlocking = led.cluster.propose(.leaseRevoke(LeaseRevokeRequest(id: 1)), on: 1).call
        try led.cluster.run(for: .milliseconds(10))
        repetition.cancel()
        try led.cluster.run(for: .seconds(2))
        #expect(led.isApplied(unlocking) && keyCount(led) == 1, "only the put's key is left")
    }

    @Test func aHoldersSecondCallDoesNotReleaseTheLock() throws {
        let led = try cluster()
        try lock(1, at: 1, led)
        try delaying(3, led) { try lock(1, at: 3, led).cancel() }
        #expect(keyCount(led) == 1)
    }

    /// The member hears nothing for longer than a request may take, but its entry is committed.
    @Test func aKeyThatIsCreatedAfterTheTimeoutIsRemoved() throws {
        let led = try cluster()
        var reply: FrontReply?
        for other: MemberID in [1, 2] { led.cluster.network.block(other, 3) }
        try lock(1, at: 3, led) { reply = $0 }
        try led.cluster.run(for: .seconds(45))
        #expect(reply == .refused && keyCount(led) == 1)
        for other: MemberID in [1, 2] { led.cluster.network.unblock(other, 3) }
        try led.cluster.run(for: .seconds(8))
        #expect(keyCount(led) == 0)
    }

    private func world(seed: UInt64, mixed: Bool, assumesClaims: Bool = false) throws -> LockWorld {
        var options = ClusterOptions(seed: seed)
        options.mixesRules = mixed
        let cluster = try SimulatedCluster(options, started: false)
        for member in cluster.members {
            // Most starts are of this release, so that the rule often changes.
            if mixed { member.rules = { options.salt(member.id, life: $0) % 4 == 0 ? .earlierRelease : .current } }
            if assumesClaims { member.adjustSettings = { $0.claimsLockKeys = true } }
            try cluster.start(member.id)
        }
        try cluster.run(for: .seconds(3))
        let world = LockWorld(cluster, seed: seed)
        try world.run(seconds: 40, crashes: mixed || seed.isMultiple(of: 2))
        return world
    }

    @Test(arguments: seeds(1, long: 100), [false, true])
    func lateAndRepeatedCallsNeverMakeTwoHolders(seed: UInt64, mixed: Bool) throws {
        let world = try world(seed: seed, mixed: mixed)
        #expect(world.violations == [], "seed \(seed)")
        #expect(world.acquisitions > 0 && world.failedCalls > 0, "seed \(seed)")
    }

    @Test(.enabled(if: isLongRun, "long")) func theRuleWouldBeUnsafeBesideOlderMembers() throws {
        let finds = try (UInt64(1)...40).contains { try !world(seed: $0, mixed: true, assumesClaims: true).violations.isEmpty }
        #expect(finds)
    }
}
