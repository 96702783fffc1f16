import Budget
import EtcdAPI
import MVCC
import StoreTestKit
import Testing

@testable import Watch

/// One stream with far more watchers than a turn may handle.
@Suite struct LargeStreamTests {
    private static let count = 1000
    private let bench: Bench
    private let account = ClientAccount(budget: MemoryBudget(total: 64 << 20)) { "test" }
    private let peer = FlowPeer()
    private let stream: WatchStream
    private var hub: WatchHub { bench.hub }

    init() throws {
        bench = try Bench { $0.turnWork = 100 }
        stream = bench.hub.open(peer, quota: WatchQuotas().quota(of: account))
        for number in 0..<Self.count {
            var request = WatchCreateRequest("k\(number)", end: "l")
            request.progressNotify = true
            bench.hub.create(request, on: stream)
        }
        _ = peer.take()
    }

    @Test(arguments: [false, true]) func itsWatchersLeaveOverManyTurnsAndAreSentNothing(areParked: Bool) throws {
        let bystander = Peer()
        try bench.watch(hub.open(bystander), WatchCreateRequest("kz"))
        peer.credit = areParked ? 0 : .max
        try bench.write(.put("kz", "1"))
        _ = (peer.take(), bystander.take())
        hub.close(stream)
        #expect(account.held == 0 && hub.watcherCount > Self.count / 2)
        peer.credit = .max
        try bench.write(.put("kz", "2"))
        #expect(peer.take().isEmpty && bystander.take().map(\.summary) == [["kz=2"]])
        #expect(hub.watcherCount == 1 && hub.slowWatcherCount == 0 && hub.pendingRevisions == 0)
    }

    @Test func nothingOfTheLastStreamIsLeftForTheNext() throws {
        peer.credit = 0
        try bench.write(.put("k5", "1"))
        hub.close(stream)
        #expect(hub.watcherCount == 0 && !hub.hasNews && !hub.hasReadyBehind)
        bench.data.write(.put("k5", "unwatched"))
        hub.advance(to: bench.data.view, term: 3)
        let next = Peer()
        try bench.watch(hub.open(next), WatchCreateRequest("k5"))
        try bench.write(.put("k5", "2"))
        #expect(next.take().map(\.summary) == [[], ["k5=2"]] && hub.slowWatcherCount == 0 && hub.pendingRevisions == 0)
    }

    @Test func newWatchersDoNotOutrunTheRemovalOfEndedOnes() {
        let other = hub.open(Peer())
        hub.close(stream)
        for _ in 0..<Self.count / 2 { hub.create(WatchCreateRequest("a"), on: other) }
        #expect(hub.watcherCount == Self.count / 2)
    }

    @Test func aProgressTickReachesEveryWatcherOnceAsTheOutputDrains() throws {
        peer.credit = 500
        hub.progressTick()
        for _ in 0..<Self.count {
            peer.credit = 500
            try bench.deliver()
        }
        #expect(peer.take().map(\.watchId) == Array(0..<Int64(Self.count)))
    }
}
