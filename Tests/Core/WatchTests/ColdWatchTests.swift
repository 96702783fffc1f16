import EtcdAPI
import MVCC
import StoreTestKit
import Testing
import Watch

/// One watcher waits for previous values that are not cached, and another needs none.
@Suite struct ColdWatchTests {
    private let bench: Bench
    private let waiting = Peer()
    private let other = Peer()
    private let fetch: WatchFetch

    init() throws {
        bench = try Bench()
        bench.data.write((0..<50).map { .put("k\($0)", "old") })
        try bench.data.commit()
        try bench.deliver()
        var request = WatchCreateRequest("k", end: "l")
        try bench.watch(bench.hub.open(other), request)
        request.prevKv = true
        try bench.watch(bench.hub.open(waiting), request)
        _ = (waiting.take(), other.take())
        bench.data.disk.setCached { _ in false }
        bench.data.write(.put("k1", "new"))
        try Self.runWithoutDisk(bench)
        fetch = try #require(bench.hub.takeFetch() as WatchFetch?)
    }

    private static func runWithoutDisk(_ bench: Bench) throws {
        bench.hub.advance(to: bench.data.view, term: 3)
        while bench.hub.hasNews || bench.hub.hasReadyBehind {
            try bench.hub.stepSynced()
            try bench.hub.stepBehind()
        }
    }

    @Test(arguments: [false, true])
    func onlyThatWatcherWaitsAndMissesNothing(compacts: Bool) throws {
        bench.data.write(.delete("k2"))
        bench.data.write(.put("k3", "new"))
        if compacts { try bench.data.compact(at: bench.data.revision) }
        try Self.runWithoutDisk(bench)
        #expect(other.take().flatMap(\.summary) == ["k1=new", "-k2", "k3=new"])
        #expect(waiting.responses.isEmpty && bench.hub.takeFetch() == nil)
        bench.hub.finish(fetch)
        try bench.deliver()
        #expect(waiting.responses.flatMap(\.summary) == ["k1=new", "-k2", "k3=new"])
        #expect(waiting.responses.flatMap(\.events).allSatisfy { $0.prevKv?.value == Array("old".utf8) })
        #expect(bench.hub.slowWatcherCount == 0 && !bench.hub.needsTick)
    }

    @Test func manyCompactionsCostOnlyThePreviousValuesThatTheyRemove() throws {
        for number in 2...12 {
            bench.data.write(.put("k\(number)", "new"))
            if number < 12 { try bench.data.compact(at: bench.data.revision) }
            try Self.runWithoutDisk(bench)
        }
        bench.hub.finish(fetch)
        try bench.deliver()
        #expect(waiting.responses.flatMap(\.summary) == (1...12).map { "k\($0)=new" })
        #expect(waiting.responses.flatMap(\.events).map { $0.prevKv != nil } == (1...12).map { $0 == 1 || $0 == 12 })
    }

    @Test func aNewWatcherGetsNoCompactedHistoryMeanwhile() throws {
        bench.data.write(.put("k3", "new"))
        try bench.data.compact(at: bench.data.revision)
        try Self.runWithoutDisk(bench)
        let late = Peer()
        bench.hub.create(WatchCreateRequest("k1", from: 2), on: bench.hub.open(late))
        bench.hub.finish(fetch)
        try bench.deliver()
        #expect(late.responses.map(\.compactRevision) == [0, bench.data.revision])
    }
}
