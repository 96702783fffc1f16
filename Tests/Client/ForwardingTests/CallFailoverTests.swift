import Balancing
import EtcdAPI
import Host
import Testing

@testable import Forwarding

@Suite struct CallFailoverTests {
    private let loop = FakeLoop()
    private let owner = FakeOwner()

    private func start(_ kind: CallKind) -> Call {
        let call = Call(loop, TokenKeeper(loop) { _, _, _ in })
        call.begin(kind, token: nil, floor: nil)
        call.start(owner, at: loop.now)
        return call
    }

    /// It has waited at the first endpoint for a minute.
    private func waiter(_ procedure: Procedure = .lock, lease: Int64 = 7, keepingKeys: [EndpointID] = FakeLoop.ids) -> Call {
        loop.setMembers(keepingKeys: keepingKeys, down: Array(FakeLoop.ids[1...]))
        let request = LockRequest(name: [1], lease: lease).encoded()
        let call = start(request.withUnsafeBytes { CallKind(procedure).inspecting($0, procedure: procedure) })
        loop.pass(.seconds(60))
        loop.setMembers(keepingKeys: keepingKeys, down: [FakeLoop.ids[0]])
        return call
    }

    @Test(arguments: [Procedure.lock, .electionCampaign], [LeaveReason.hung, .noLeader, nil])
    func aWaiterWithALeaseIsRepeatedBetweenQuorateMembers(procedure: Procedure, reason: LeaveReason?) {
        let call = waiter(procedure, keepingKeys: [FakeLoop.ids[0], FakeLoop.ids[2]])
        if let reason {
            call.endpointLeft(reason, wasSent: true, owner)
        } else {
            call.streamClosed(.init(.connectionLost), owner)
        }
        #expect(owner.opened == [FakeLoop.ids[0], FakeLoop.ids[2]] && owner.ending == nil)
    }

    @Test(arguments: [(0, [0, 1, 2]), (7, [1, 2]), (7, [0])] as [(Int64, [Int])])
    func aWaiterFailsWhereRepeatingIsUnsafe(lease: Int64, quorate: [Int]) {
        let call = waiter(lease: lease, keepingKeys: quorate.map { FakeLoop.ids[$0] })
        call.endpointLeft(.hung, wasSent: true, owner)
        loop.pass(.seconds(1))
        #expect(owner.opened == [FakeLoop.ids[0]] && owner.ending == .inDoubt(beforeHandshake: false))
    }

    @Test func aWaiterIsNotRepeatedIfEtcdHasTakenItsAddress() {
        let call = waiter()
        loop.setMembers(keepingKeys: Array(FakeLoop.ids[1...]))
        call.streamClosed(Call.Closure(.connectionLost), owner)
        #expect(owner.opened.count == 1 && owner.ending == .inDoubt(beforeHandshake: false))
    }

    @Test func aRepeatedWaiterIsNeverReportedAsUnsent() {
        let call = waiter()
        call.streamClosed(Call.Closure(.connectionLost), owner)
        for _ in 0..<200 {
            call.streamClosed(Call.Closure(.neverProcessed, connectionEnd: .connectFailed), owner)
            loop.pass(.milliseconds(100))
        }
        #expect(owner.ending == .inDoubt(beforeHandshake: false))
    }

    @Test(arguments: [2, 3]) func aRepeatedWaiterAsksItsClientToLogInAndResendOnlyWithoutEtcd(quorate: Int) {
        let call = waiter(keepingKeys: Array(FakeLoop.ids.prefix(quorate)))
        call.streamClosed(Call.Closure(.connectionLost), owner)
        #expect(call.recovers(from: Call.MemberError(.unknown, EtcdError.invalidAuthToken.message), owner) == (quorate < 3))
        #expect(owner.ending == (quorate < 3 ? .inDoubt(beforeHandshake: false) : nil))
    }

    @Test(arguments: [(EtcdError.timeoutDueToLeaderFail, true), (.timeout, true), (.noLeader, true), (.leaseNotFound, false)])
    func aRepeatedWaiterOutlastsAnElection(error: EtcdError, isRepeated: Bool) {
        let call = waiter()
        call.streamClosed(Call.Closure(.connectionLost), owner)
        #expect(call.recovers(from: Call.MemberError(.unknown, error.message), owner) == isRepeated)
        #expect(owner.opened.count == (isRepeated ? 3 : 2) && loop.failures == 1)
    }

    @Test func aWaiterOutlivesAnyNumberOfMembers() {
        let call = waiter()
        for _ in 0..<10 {
            call.streamClosed(Call.Closure(.connectionLost), owner)
            loop.pass(.seconds(20))
        }
        #expect(owner.opened.count == 11 && owner.ending == nil)
    }

    @Test(arguments: [LeaveReason.delayed, .removed]) func aWaiterKeepsItsPlaceAtAMemberThatWillRespond(reason: LeaveReason) {
        waiter().endpointLeft(reason, wasSent: true, owner)
        #expect(owner.opened.count == 1 && owner.ending == nil)
    }

    @Test(arguments: [
        (Procedure.kvRange, true), (.watch, true), (.leaseKeepAlive, true), (.kvPut, false), (.electionObserve, false),
        (.maintenanceSnapshot, false),
    ])
    func aDelayMovesOnlyWhatCanBeRepeated(procedure: Procedure, moves: Bool) {
        start(CallKind(procedure)).endpointLeft(.delayed, wasSent: true, owner)
        #expect(owner.opened.count == (moves ? 2 : 1) && owner.ending == nil)
    }

    @Test(arguments: [LeaveReason.delayed, .failing, .noLeader, .hung])
    func aPartlyForwardedReadIsCutOffOnlyAtASilentMember(reason: LeaveReason) {
        let call = start(CallKind(.kvRange))
        call.attempts.passedOn = true
        call.endpointLeft(reason, wasSent: true, owner)
        #expect(owner.ending == (reason == .hung ? .lostMember : nil))
    }

    @Test(arguments: [Procedure.leaseKeepAlive, .watch]) func renewalsLeaveABusyConnectionButNotTheirMember(procedure: Procedure)
    {
        start(CallKind(procedure)).connectionIsBusy(owner)
        #expect(owner.opened.count == (procedure == .watch ? 1 : 2) && Set(owner.opened).count == 1 && loop.inFlight == 1)
    }

    @Test(
        arguments: [
            ([1_000_000, 1_000_000, 0, 0], [1_000_000, 1_000_000, 0, 0], false),
            ([500, 500, 500, 500], [500, 500, 500, 500], false),
            ([9_000, 9_000, 9_000, 9_000], [50, 50, 50, 50], false), ([4_096, 4_096, 4_096, 4_096], [0, 0, 0, 16_384], true),
            ([9_000, 9_000, 0, 9_000, 9_000], [0, 16_384, 0, 0, 16_384], true),
        ] as [([Int], [Int], Bool)])
    func onlyLastingWatchTrafficMakesAConnectionBusy(bytes: [Int], events: [Int], isBusy: Bool) {
        var traffic = WatchTraffic()
        let reports = bytes.indices.count { index in
            traffic.received(events[index])
            return traffic.intervalEnded(total: bytes[...index].reduce(0, +))
        }
        #expect(traffic.isBusy == isBusy && reports == (isBusy ? 1 : 0))
        for _ in 0..<2_400 { _ = traffic.intervalEnded(total: bytes.reduce(0, +)) }
        #expect(!traffic.isBusy)
    }
}
