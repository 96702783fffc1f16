import Balancing
import EtcdAPI
import Forwarding
import Host
import Testing

/// What calls report about a member that is slow to respond, and which of them leave it.
@Suite struct LateCallTests {
    private let loop = FakeLoop()
    private let owner = FakeOwner()

    private func start(_ kind: CallKind) -> Call {
        let call = Call(loop, TokenKeeper(loop) { _, _, done in done(nil) })
        call.begin(kind, token: nil, floor: nil)
        call.start(owner, at: loop.now)
        return call
    }

    @Test(arguments: [Procedure.kvPut, .kvRange, .kvTxn, .leaseGrant, .kvRangeStream])
    func aCallIsReportedUntilItsResponseBegins(procedure: Procedure) {
        let call = start(CallKind(procedure))
        loop.pass(.milliseconds(300))
        call.responseBegan(at: loop.now)
        loop.pass(.seconds(5))
        #expect(loop.lateCalls.map(\.wait) == [.milliseconds(125), .milliseconds(250)])
        #expect(loop.lateCalls.allSatisfy { $0.id == call.endpoint })
    }

    @Test(arguments: [Procedure.lock, .electionCampaign, .maintenanceDefragment, .watch, .leaseKeepAlive, .electionObserve])
    func aCallThatWaitsByDesignIsNotReported(procedure: Procedure) {
        let call = start(CallKind(procedure))
        loop.pass(.seconds(5))
        call.finish(owner)
        loop.pass(.seconds(1))
        #expect(loop.lateCalls.isEmpty)
    }

    @Test func overlappingQuickCallsAreNotReported() {
        var calls: [Call] = []
        for _ in 0..<100 {
            calls.append(start(CallKind(.kvPut)))
            loop.pass(.milliseconds(20))
            if calls.count == 5 { calls.removeFirst().completed(nil, owner) }
        }
        #expect(loop.lateCalls.isEmpty)
    }

    @Test(arguments: [false, true]) func aShortDeadlineIsReportedOnce(isSeenByMember: Bool) {
        let call = start(CallKind(.kvPut))
        loop.pass(.milliseconds(20))
        if isSeenByMember {
            call.responseBegan(at: loop.now)
            #expect(!call.recovers(from: Call.MemberError(.deadlineExceeded, "context deadline exceeded"), owner))
        }
        call.finish(owner)
        loop.pass(.seconds(1))
        #expect(loop.lateCalls.map(\.wait) == [nil] && loop.failures == 0)
    }

    @Test func anUnansweredRenewalIsReportedAtEachMemberThatItReaches() {
        let call = start(CallKind(.leaseKeepAlive))
        call.renewalsChanged(unanswered: 1)
        call.responseBegan(at: loop.now)
        loop.pass(.milliseconds(125))
        call.endpointLeft(.slow, wasSent: true, owner)
        loop.pass(.milliseconds(250))
        call.renewalsChanged(unanswered: 0)
        loop.pass(.seconds(5))
        #expect(owner.opened.count == 2 && loop.lateCalls.map(\.id) == owner.opened)
    }

    @Test(arguments: [Procedure.kvRange, .kvPut, .maintenanceSnapshot, .watch])
    func aLargeMessageIsReportedWhileItsCallLasts(procedure: Procedure) {
        let call = start(CallKind(procedure))
        call.responseBegan(at: loop.now)
        call.transferred(20_000)
        loop.pass(.seconds(1))
        #expect(loop.bulkReports == 0)
        for _ in 0..<2 { call.transferred(20_000) }
        loop.pass(.seconds(1))
        call.finish(owner)
        loop.pass(.seconds(5))
        #expect(loop.bulkReports == (procedure == .watch ? 0 : 8))
    }

    @Test(arguments: [Procedure.kvRange, .kvPut, .lock, .watch, .electionObserve], [false, true])
    func onlyAReadWithoutAResponseLeavesALaggingMember(procedure: Procedure, hasResponse: Bool) {
        loop.setMembers(keepingKeys: FakeLoop.ids)
        var kind = CallKind(procedure)
        if procedure == .lock { kind.repeats = .ifKeyIsKept }
        let call = start(kind)
        if hasResponse { call.responseBegan(at: loop.now) }
        call.endpointLeft(procedure == .kvRange ? .slow : .stalled, wasSent: true, owner)
        #expect(owner.opened.count == (procedure == .kvRange && !hasResponse ? 2 : 1) && owner.ending == nil)
    }

    @Test(arguments: [false, true]) func aTimeoutThatSpansAnElectionIsNotTheMembersFailure(hasElection: Bool) {
        let call = start(CallKind(.kvPut))
        loop.pass(.seconds(2))
        if hasElection { loop.holdElection() }
        loop.pass(.seconds(5))
        call.completed(Call.MemberError(.unavailable, EtcdError.timeout.message), owner)
        #expect(loop.failures == (hasElection ? 0 : 1))
    }
}
