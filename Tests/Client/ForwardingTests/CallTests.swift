import Balancing
import EtcdAPI
import Host
import Testing

@testable import Forwarding

@Suite struct CallTests {
    private typealias Owner = FakeOwner

    /// Members that expire one token separately.
    private final class Cluster {
        let loop = FakeLoop()
        var expiries: [EndpointID: Instant] = [:]
        var refreshes = 0
        lazy var tokens = TokenKeeper(loop) { [unowned self] _, id, completion in
            refreshes += 1
            let isAccepted = accepts(id)
            _ = loop.after(.milliseconds(1)) { completion(isAccepted) }
        }

        init() { for id in FakeLoop.ids { expiries[id] = loop.now + .seconds(5) } }

        var holders: Int { expiries.values.count { $0 > loop.now } }

        func accepts(_ id: EndpointID) -> Bool {
            guard expiries[id].map({ $0 > loop.now }) ?? false else { return false }
            expiries[id] = loop.now + .seconds(5)
            return true
        }

        /// The number of attempts, or nil if the client is refused.
        func put() -> Int? {
            let (call, owner) = (Call(loop, tokens), Owner())
            call.begin(CallKind(.kvPut), token: tokens.token("abc.1".utf8), floor: nil)
            call.start(owner, at: loop.now)
            let refusal = Call.MemberError(.unauthenticated, EtcdError.invalidAuthToken.message)
            while let id = call.endpoint, !accepts(id) { if !call.recovers(from: refusal, owner) { return nil } }
            call.completed(nil, owner)
            return owner.opened.count
        }
    }

    private let cluster = Cluster()

    private func watch(requiresLeader: Bool = true) -> (Call, Owner) {
        let (call, owner) = (Call(cluster.loop, cluster.tokens), Owner())
        call.begin(CallKind(.watch), token: nil, floor: nil, requiresLeader: requiresLeader)
        call.start(owner, at: cluster.loop.now)
        call.responseBegan(at: cluster.loop.now)
        cluster.loop.pass(.seconds(60))
        return (call, owner)
    }

    @Test(arguments: [
        (Standing.down, 31, true, true), (.down, 29, true, false), (.down, 60, false, false), (.noLeader, 60, true, false),
    ])
    func theProxyReportsNoLeaderOnlyWhereNoMemberCan(standing: Standing, seconds: Int64, requiresLeader: Bool, ends: Bool) {
        let (call, owner) = watch(requiresLeader: requiresLeader)
        for standing in [standing, .serving] {
            cluster.loop.setAll(standing)
            call.viewChanged(owner)
            cluster.loop.pass(.seconds(seconds))
        }
        #expect(owner.ending == (ends ? .refused(.noLeader) : nil) && cluster.loop.inFlight == (ends ? 0 : 1))
    }

    @Test func aWatchLeavesAnIsolatedMemberButLearnsOfALostQuorum() {
        let (call, owner) = watch()
        #expect(call.recovers(from: .noLeader, owner) && Set(owner.opened).count == 2)
        cluster.loop.pass(.seconds(60))
        cluster.loop.setAll(.noLeader)
        #expect(!call.recovers(from: .noLeader, owner))
    }

    @Test(arguments: [1, 3]) func aNewCallWaitsOnlyForAnElection(leaderlessSeconds: Int64) {
        cluster.loop.setAll(.noLeader)
        cluster.loop.pass(.seconds(leaderlessSeconds))
        let (call, owner) = (Call(cluster.loop, cluster.tokens), Owner())
        call.begin(CallKind(.kvRange), token: nil, floor: nil, requiresLeader: true)
        call.start(owner, at: cluster.loop.now)
        #expect(call.recovers(from: .noLeader, owner) == (leaderlessSeconds < 3))
    }

    @Test func refusalsSufficeWhereProbesDoNotShowTheLeader() {
        let (call, owner) = watch()
        for _ in 0..<310 {
            if call.endpoint != nil { _ = call.recovers(from: .noLeader, owner) }
            cluster.loop.pass(.milliseconds(10))
        }
        #expect(owner.ending == .refused(.noLeader))
    }

    @Test func aTokenInUseStaysValidAtEveryMemberAndAnUnusedOneExpires() {
        for _ in 0..<20 {
            cluster.loop.pass(.milliseconds(4_900))
            #expect(cluster.put() == 1 && cluster.holders == 3)
        }
        cluster.loop.pass(.seconds(5))
        #expect(cluster.holders == 0 && cluster.put() == nil)
    }

    @Test func aBusyClientCausesNoRefreshesAfterTheFirst() {
        for _ in 0..<1_000 {
            cluster.loop.pass(.milliseconds(10))
            _ = cluster.put()
        }
        #expect(cluster.refreshes == 2)
    }

    @Test func membersThatLostTheTokenAreAvoidedAndNotBlamed() {
        cluster.expiries = cluster.expiries.filter { $0.key == FakeLoop.ids[0] }
        #expect(cluster.put() ?? 0 > 1)
        for _ in 0..<100 {
            cluster.loop.pass(.seconds(1))
            #expect(cluster.put() == 1)
        }
        #expect(cluster.loop.failures == 0 && cluster.refreshes < 20)
    }

    @Test(arguments: [
        ("abcXYZ.12", true), ("Bearer abc.1", true), ("a.b.c", false), ("abc", false), ("abc.", false), ("", false),
    ])
    func onlySimpleTokensAreKept(field: String, isSimple: Bool) {
        #expect((cluster.tokens.token(field.utf8) != nil) == isSimple)
    }

    @Test(arguments: [Call.Closure.Cause.neverProcessed, .connectionLost, .cancelled, .otherReset])
    func aWriteIsSentAgainOnlyIfItWasNotProcessed(cause: Call.Closure.Cause) {
        let (call, owner) = (Call(cluster.loop, cluster.tokens), Owner())
        call.begin(CallKind(.kvPut), token: nil, floor: nil)
        call.start(owner, at: cluster.loop.now)
        call.streamClosed(Call.Closure(cause), owner)
        #expect(owner.opened.count == (cause == .neverProcessed ? 2 : 1))
        #expect(owner.ending == (cause == .neverProcessed ? nil : .inDoubt(beforeHandshake: false)))
    }

    @Test func localReadsAreNotOlderThanWhatTheConnectionHasJustSeen() {
        let floor = RevisionFloor()
        var revisions = Dictionary(uniqueKeysWithValues: FakeLoop.ids.map { ($0, Int64(6)) })
        func send(_ kind: CallKind) -> [EndpointID] {
            let (call, owner) = (Call(cluster.loop, cluster.tokens), Owner())
            call.begin(kind, token: nil, floor: floor)
            call.start(owner, at: cluster.loop.now)
            while let id = call.endpoint {
                if kind.isWrite { revisions[id] = 7 }
                let header = ResponseHeader(memberId: UInt64(id.rawValue), revision: revisions[id]!)
                if RelayHarness.framed(PutResponse(header: header)).withUnsafeBytes({ call.accepts(response: $0, owner) }) {
                    break
                }
            }
            return owner.opened
        }
        let request = RangeRequest(key: [1], serializable: true).encoded()
        let serializable = request.withUnsafeBytes { CallKind(.kvRange).inspecting($0, procedure: .kvRange) }
        let writer = send(CallKind(.kvPut))
        #expect((0..<3).allSatisfy { _ in send(serializable).last == writer.last })
        #expect((0..<3).allSatisfy { _ in send(CallKind(.leaseLeases)) == writer })
        revisions = revisions.mapValues { _ in 7 }
        #expect((0..<3).flatMap { _ in send(serializable) }.sorted() == FakeLoop.ids)
        cluster.loop.pass(.seconds(1))
        #expect((0..<3).flatMap { _ in send(CallKind(.leaseLeases)) }.sorted() == FakeLoop.ids)
    }

    @Test func keepAlivesAndStreamedRangesDoNotContinueInAnotherCluster() throws {
        var keepAlive = KeepAliveRelay()
        let accepted = [UInt64(1), 1, 2].map { id in
            RelayHarness.framed(LeaseKeepAliveResponse(header: ResponseHeader(clusterId: id))).withUnsafeBytes {
                keepAlive.answered($0)
            }
        }
        #expect(accepted == [true, true, false])
        let request = RelayHarness.framed(RangeRequest(key: [1], rangeEnd: [2]))
        var range = try #require(request.withUnsafeBytes { RangeStreamRelay(framed: $0) })
        try RelayHarness.framed(RangeResponse(header: ResponseHeader(clusterId: 1, revision: 5))).withUnsafeBytes {
            try range.tookRevision(framed: $0)
        }
        let last = RangeStreamResponse(rangeResponse: RangeResponse(header: ResponseHeader(clusterId: 2)))
        #expect(throws: RangeStreamRelay.Problem.otherCluster) {
            var output = WatchRelay.Output()
            try RelayHarness.framed(last).withUnsafeBytes { try range.fromMember($0, toClient: &output.toClient) }
        }
    }
}
