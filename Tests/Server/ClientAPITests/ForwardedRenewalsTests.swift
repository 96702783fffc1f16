import EtcdAPI
import Member
import NIOCore
import NIOEmbedded
import Testing

@testable import ClientAPI

/// Keep-alives that clients ask of a member that does not lead.
@Suite struct ForwardedRenewalsTests {
    private let port: ScriptedMember
    private let eventLoop = EmbeddedEventLoop()
    private let link: LoopMember

    init() throws {
        port = try ScriptedMember()
        port.state.withLock { $0.published = Published(view: $0.published.view, status: $0.published.status.following(8)) }
        link = LoopMember(index: 0, port: port, eventLoop: eventLoop, salt: 1)
    }

    @Test func renewalsOfABurstGoTogetherAndWhatFollowsWithTheNext() {
        var answers: [Int64: String] = [:]
        func renew(_ leases: ClosedRange<Int64>) {
            for lease in leases { link.renew(lease) { answers[lease] = "\($0)" } }
            link.endBurst()
        }
        renew(1...3)
        renew(4...4)
        renew(5...6)
        renew(7...7)
        #expect(port.renewals.map(\.leases) == [[1, 2, 3], [4]])
        #expect(port.requests.isEmpty, "the member itself does not lead")
        port.renewals[0].promise.succeed([.leaseRenewed(ttl: 10), .refused(.leaseNotFound), .leaseRenewed(ttl: 30)])
        #expect(port.renewals.map(\.leases) == [[1, 2, 3], [4], [5, 6, 7]])
        #expect(answers[1] == "leaseRenewed(ttl: 10)" && answers[3] == "leaseRenewed(ttl: 30)")
        #expect(answers[2]?.hasSuffix("leaseNotFound)") == true && answers.count == 3)
        for renewal in port.renewals[1...] { renewal.promise.succeed(renewal.leases.map { .leaseRenewed(ttl: $0) }) }
        #expect(answers.count == 7 && answers[7] == "leaseRenewed(ttl: 7)")
    }

    private func follow(_ leader: UInt64) {
        port.state.withLock { $0.published = Published(view: $0.published.view, status: $0.published.status.following(leader)) }
    }

    @Test func aRenewalDoesNotWaitForTheResponsesOfADistantLeader() {
        for lease in 1...4 as ClosedRange<Int64> {
            link.renew(lease) { _ in }
            link.endBurst()
        }
        eventLoop.advanceTime(by: .milliseconds(2))
        #expect(port.renewals.map(\.leases) == [[1], [2], [3, 4]])
        for renewal in port.renewals { renewal.promise.succeed(renewal.leases.map { .leaseRenewed(ttl: $0) }) }
    }

    @Test func retriesAfterAFailoverAreBatchedToo() {
        var renewed = 0
        for lease in 1...3 as ClosedRange<Int64> { link.renew(lease) { if case .leaseRenewed = $0 { renewed += 1 } } }
        link.endBurst()
        follow(0)
        port.renewals[0].promise.succeed([.refused(.noLeader), .refused(.noLeader), .refused(.noLeader)])
        eventLoop.advanceTime(by: .seconds(1))
        follow(9)
        eventLoop.advanceTime(by: .milliseconds(50))
        #expect(port.renewals.map(\.leases) == [[1, 2, 3], [1, 2, 3]] && port.requests.isEmpty)
        port.renewals.last?.promise.succeed([.leaseRenewed(ttl: 5), .leaseRenewed(ttl: 5), .leaseRenewed(ttl: 5)])
        #expect(renewed == 3)
    }

    @Test func whatASilentLeaderHoldsIsRenewedByTheNext() {
        var answers = 0
        link.renew(1) { _ in answers += 1 }
        link.endBurst()
        follow(port.published.status.memberID)
        link.lookForStall(requestTimeout: .seconds(7))
        port.renewals[0].promise.succeed([.refused(.timeout)])
        #expect(answers == 0)
        guard case .renewLease(1)? = port.requests.first?.command else { return #expect(Bool(false), "\(port.requests)") }
    }

    @Test func withoutALeaderARenewalFailsAtItsDeadline() {
        follow(0)
        var refusal: EtcdError?
        link.renew(1) { refusal = $0.refusal }
        link.endBurst()
        eventLoop.advanceTime(by: .milliseconds(6900))
        #expect(refusal == nil)
        eventLoop.advanceTime(by: .milliseconds(200))
        #expect(refusal == .noLeader && port.renewals.isEmpty)
    }

    @Test func anEtcdLeaderGetsABoundedNumberOfRequests() throws {
        var sent: [EventLoopPromise<MemberAnswer>] = []
        let answers = SingleRenewals(concurrency: 2).renew(Array(1...5), on: eventLoop) { _ in
            sent.append(eventLoop.makePromise())
            return sent[sent.count - 1].futureResult
        }
        #expect(sent.count == 2)
        sent[0].succeed(.refused(.leaseNotFound))
        sent[1].succeed(.refused(.timeout))
        #expect(sent.count == 3)
        sent[2].succeed(.leaseRenewed(ttl: 5))
        #expect(try answers.wait().map(\.refusal) == [.leaseNotFound, .timeout, nil, .noLeader, .noLeader])
    }

    @Test func answersAreUnderstood() {
        let leases: [Int64] = [1, .max, -5]
        #expect(PeerRenewals.leases(inRequest: PeerRenewals.request(leases)) == leases)
        let answers: [MemberAnswer] = [
            .leaseRenewed(ttl: 60), .refused(.leaseNotFound), .refused(.notLeader), .refused(.timeout),
        ]
        let read = PeerRenewals.answers(inResponse: PeerRenewals.response(answers), count: 4)
        let expected: [MemberAnswer] = [
            .leaseRenewed(ttl: 60), .refused(.leaseNotFound), .refused(.noLeader), .refused(.timeout),
        ]
        #expect(read.map { "\($0)" } == "\(expected)")
        for bytes in [[], [1], [UInt8](repeating: 0, count: 9), [UInt8](repeating: 0, count: 8 * (PeerRenewals.limit + 1))] {
            #expect(PeerRenewals.leases(inRequest: bytes) == nil)
        }
        #expect(PeerRenewals.answers(inResponse: PeerRenewals.response(answers), count: 3) == nil)
    }
}

extension MemberStatus {
    fileprivate func following(_ leader: UInt64) -> MemberStatus {
        var status = self
        (status.leader, status.role) = (leader, .follower)
        return status
    }
}
