import EtcdAPI
import StoreTestKit
import Testing

@testable import Watch

/// A watcher that was in sync, and whose link is full.
@Suite struct CompactedHistoryTests {
    private let bench: Bench
    private let peer = FlowPeer()

    init() throws {
        bench = try Bench { $0.sliceChanges = 1 }
        try bench.watch(bench.hub.open(peer), WatchCreateRequest("a"))
        _ = peer.take()
        peer.credit = 0
    }

    private func write(_ count: Int, compactingEvery period: Int) throws {
        for number in 1...count {
            try bench.write(.put("a", "\(number)"))
            guard number % period == 0 else { continue }
            try bench.data.compact(at: bench.data.revision)
            try bench.data.finishCompaction()
            try bench.deliver()
        }
    }

    private func read(_ count: Int, pausing seconds: Int = 0) throws -> [WatchResponse] {
        for _ in 0..<count {
            for _ in 0..<seconds where bench.hub.needsTick { bench.hub.tick() }
            peer.credit = 1
            try bench.deliver()
        }
        return peer.take()
    }

    @Test(arguments: [1, 7, 40]) func itGetsEveryEventWhileItReads(period: Int) throws {
        try write(40, compactingEvery: period)
        #expect(try read(40, pausing: 10).flatMap(\.summary) == (1...40).map { "a=\($0)" })
        #expect(bench.hub.watcherCount == 1 && !bench.hub.needsTick)
    }

    @Test func itIsCancelledIfItTakesTooLong() throws {
        try write(40, compactingEvery: 40)
        let responses = try read(40, pausing: 20)
        #expect(
            responses.flatMap(\.summary) == (1...30).map { "a=\($0)" } && responses.last?.compactRevision == bench.data.revision)
    }

    @Test func itIsCancelledIfTheViewsTakeTooMuchMemory() throws {
        try write(520, compactingEvery: 1)
        #expect(bench.hub.retained.count <= 512)
        #expect(try read(1).map(\.canceled) == [true])
    }

    @Test(arguments: [false, true], [2, 3]) func onlyAProxysWatcherMayStartJustAfterACompaction(isMarked: Bool, seconds: Int)
        throws
    {
        let proxy = FlowPeer()
        let stream = bench.hub.open(proxy)
        bench.hub.handle(WatchRequest(requestUnion: .cancelRequest(.init(watchId: WatchContinuation.announcementID))), on: stream)
        peer.credit = .max
        try write(3, compactingEvery: 3)
        for _ in 0..<seconds { bench.hub.tick() }
        var request = WatchCreateRequest("a")
        (request.startRevision, request.filters) = (2, isMarked ? [WatchContinuation.filter] : [])
        try bench.watch(stream, request)
        #expect(proxy.take().flatMap(\.summary) == (isMarked && seconds == 2 ? ["a=1", "a=2", "a=3"] : []))
    }

    @Test func nothingIsKeptIfItHasLongStoppedReading() throws {
        try write(1, compactingEvery: 2)
        for _ in 0..<100 where bench.hub.needsTick { bench.hub.tick() }
        try write(4, compactingEvery: 2)
        #expect(bench.hub.retained.isEmpty && !bench.hub.needsTick)
    }
}
