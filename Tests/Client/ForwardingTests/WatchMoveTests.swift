import Balancing
import EtcdAPI
import Host
import Testing

@testable import Forwarding

/// Streams that leave a member which still serves them.
@Suite struct WatchMoveTests {
    private let rig = WatchRig()

    /// No revision has the key 9, and everything that its watcher is known to have seen is compacted.
    private func quietClient(_ fields: [String: String] = [:]) -> WatchRig.Client {
        let client = rig.client(fields)
        client.watch(9)
        rig.settle()
        rig.settle(at: 14)
        rig.compacted = 14
        return client
    }

    private func expectUndisturbed(_ client: WatchRig.Client) {
        rig.settle(at: 20)
        #expect(client.revisions(0) == [13, 17] && client.ending == nil)
        #expect(!client.told.contains { $0.canceled || $0.watchId == -1 })
        #expect(rig.balancer.inFlight == rig.upstreams.count)
    }

    @Test func aGoAwayMovesQuietWatchersPastACompaction() {
        let client = quietClient()
        let before = client.call.endpoint
        client.stream.memberIsLeaving()
        rig.settle()
        #expect(client.call.endpoint != before && rig.rebalances == 1)
        expectUndisturbed(client)
    }

    @Test func aRemovedEndpointIsLeftByAHandoverOrElseByAFailover() {
        let client = quietClient()
        client.stream.endpointLeft(.removed, wasSent: true)
        rig.settle()
        #expect(rig.rebalances == 1)
        expectUndisturbed(client)
        let silent = client.upstream
        client.stream.endpointLeft(.removed, wasSent: true)
        rig.balancer.pass(.seconds(10))
        #expect(client.upstream !== silent && client.ending == nil)
    }

    @Test(arguments: [LeaveReason.slow, .stalled]) func onlyAStalledMemberIsLeftWithoutAHandover(reason: LeaveReason) {
        let client = quietClient()
        client.stream.endpointLeft(reason, wasSent: true)
        rig.settle()
        #expect(rig.rebalances == 1)
        expectUndisturbed(client)
        let silent = client.upstream
        client.stream.endpointLeft(reason, wasSent: true)
        rig.balancer.pass(reason == .slow ? .seconds(11) : .milliseconds(500))
        #expect((client.upstream === silent) == (reason == .slow) && client.ending == nil)
    }

    @Test func aStreamStaysIfTheNewMemberRefusesItsToken() {
        let client = quietClient(["token": "a.1"])
        let before = client.call.endpoint
        rig.refusing = Set(FakeLoop.ids)
        client.stream.memberIsLeaving()
        rig.settle()
        #expect(client.call.endpoint == before)
        expectUndisturbed(client)
    }

    @Test func aGrowingStreamLeavesTheSharedConnection() {
        let client = quietClient()
        for _ in 0..<1_000 { client.watch(8) }
        rig.settle()
        #expect(!client.sharesConnection && client.told.filter(\.created).map(\.watchId) == Array(0..<1_002))
        expectUndisturbed(client)
    }

    @Test func requestsWaitAtMostASecondForAMove() {
        let client = quietClient()
        client.stream.memberIsLeaving()
        client.watch(2)
        #expect(client.stream.isHoldingRequests)
        rig.balancer.pass(.seconds(1))
        #expect(!client.stream.isHoldingRequests)
        expectUndisturbed(client)
    }

    @Test func eventsOfBothMembersAreDeliveredOnce() {
        let client = rig.client()
        rig.settle()
        client.stream.memberIsLeaving()
        rig.settle(at: 14)
        #expect(rig.rebalances == 1)
        expectUndisturbed(client)
    }

    @Test func rebalancingDoesNotRenewAnUnusedToken() {
        let (idle, other) = (quietClient(["token": "a.1"]), rig.client())
        rig.settle()
        for client in [idle, other] { rig.loop.review(client.stream) }
        for _ in 0..<400 {
            rig.balancer.pass(.seconds(1))
            #expect(idle.stream.move == nil)
            rig.settle()
        }
        #expect(other.stream.review?.time == nil && idle.stream.review?.time == nil)
    }

    @Test func aStreamGoesToAMemberThatKnowsItsToken() {
        rig.refusing = Set(FakeLoop.ids.suffix(2))
        let clients = (0..<3).map { rig.client(["token": "a.\($0)"]) }
        rig.settle()
        rig.settle(at: 14)
        #expect(clients.allSatisfy { $0.revisions(0) == [13] && $0.told.count == 2 })
        rig.refusing = Set(FakeLoop.ids)
        let refused = rig.client(["token": "b.1"])
        rig.settle()
        #expect(refused.told.map(\.cancelReason) == [EtcdError.invalidAuthToken.message])
    }

    @Test func aLongResponsePassesUnderTheClientsID() {
        rig.settings.responseBytes = 50_000
        let client = rig.client(watching: nil)
        client.watch(1, id: 300)
        rig.settle()
        client.loseMember()
        rig.settle()
        rig.settle(at: 40_000)
        client.loseMember()
        rig.settle(at: 40_004)
        #expect(client.revisions(300) == Array(stride(from: 13, through: 40_004, by: 4)) && client.ending == nil)
    }
}
