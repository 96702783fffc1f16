import EtcdAPI
import StoreTestKit
import Testing
import Watch

@Suite struct TenantTurnTests {
    @Test func aWatcherCatchesUpBesideAnotherTenantsManyCohorts() throws {
        let bench = try Bench { $0.sliceChanges = 1 }
        for _ in 0..<1_000 { bench.data.write(.put("k", "v")) }
        try bench.deliver()
        let peer = Peer()
        let (many, one) = (bench.hub.open(Peer()), bench.hub.open(peer))
        one.tenant = 1
        for revision in stride(from: Int64(2), to: 1_000, by: 5) {
            bench.hub.create(WatchCreateRequest("x", from: revision), on: many)
        }
        bench.hub.create(WatchCreateRequest("k", from: 500), on: one)
        for _ in 0..<100 { try bench.hub.stepBehind() }
        #expect(peer.take().flatMap(\.events).count >= 20)
    }

    @Test func aLongResponseDoesNotWaitForAnotherTenantsManyStreams() throws {
        let bench = try Bench { ($0.turnWork, $0.sliceBytes, $0.pieceBytes) = (8, 1_024, 1_024) }
        let peers = (0..<20).map { _ in FlowPeer() }
        for peer in peers {
            let stream = bench.hub.open(peer)
            if peer === peers.last { stream.tenant = 1 }
            try bench.watch(stream, WatchCreateRequest("k"))
        }
        bench.data.write(.put("k", String(repeating: "v", count: 200_000)))
        bench.hub.advance(to: bench.data.view, term: 3)
        while peers[19].receivedBytes < 200_000, try bench.hub.step() {}
        #expect((200_000..<600_000).contains(peers.reduce(0) { $0 + $1.receivedBytes }))
    }
}
