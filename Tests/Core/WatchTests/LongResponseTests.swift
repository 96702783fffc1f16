import Budget
import EtcdAPI
import MVCC
import StoreTestKit
import Testing

@testable import Watch

/// One revision that deletes far more than fits into a slice.
@Suite struct LongResponseTests {
    private static let keyCount = 600
    private let bench: Bench
    private let account = ClientAccount(budget: MemoryBudget(total: 1 << 20)) { "test" }
    private var hub: WatchHub { bench.hub }

    init() throws {
        bench = try Bench { ($0.sliceBytes, $0.sliceMatches, $0.pieceBytes, $0.turnWork) = (1000, 2000, 200, 100) }
        bench.data.write((0..<Self.keyCount).map { .put("k\(1000 + $0)", "value \($0)") })
        try bench.deliver()
    }

    /// A watcher of all keys with previous values, whose peer then takes `credit` bytes.
    @discardableResult
    private func watch(_ peer: FlowPeer, credit: Int) throws -> WatchStream {
        let stream = hub.open(peer, quota: WatchQuotas().quota(of: account))
        var request = WatchCreateRequest("k", end: "l")
        request.prevKv = true
        try bench.watch(stream, request)
        _ = peer.take()
        peer.credit = credit
        return stream
    }

    private func isWholeDeletion(_ response: WatchResponse?) -> Bool {
        response?.events.map { $0.prevKv?.value } == (0..<Self.keyCount).map { Array("value \($0)".utf8) }
    }

    private func compactPastTheDeletion() throws {
        for value in ["1", "2"] { try bench.write(.put("z", value)) }
        try bench.data.compact(at: bench.data.revision)
        try bench.data.finishCompaction()
        try bench.deliver()
    }

    @Test func aStalledPeerIsSentItsCreditAndLaterTheRestOfOneResponse() throws {
        let (stalled, reading) = (FlowPeer(), FlowPeer())
        try watch(stalled, credit: 3000)
        try watch(reading, credit: .max)
        try bench.write(.delete("k", end: "l"))
        #expect(stalled.isInMessage && stalled.credit >= -200)
        #expect(reading.take().map(isWholeDeletion) == [true])
        try bench.data.commit()
        try bench.write(.put("k", "later"))
        stalled.credit = .max
        try bench.deliver()
        let responses = stalled.take()
        #expect(responses.count == 2 && isWholeDeletion(responses.first) && responses.last?.summary == ["k=later"])
        #expect(hub.slowWatcherCount == 0 && hub.pendingRevisions == 0 && !hub.needsTick)
    }

    @Test func aTurnDoesBoundedWorkAndWatchersShareOneMeasurement() throws {
        let peers = (0..<5).map { _ in FlowPeer() }
        for peer in peers { try watch(peer, credit: .max) }
        bench.data.write(.delete("k", end: "l"))
        hub.advance(to: bench.data.view, term: 3)
        var (before, turnsOfScan) = (peers.map(\.receivedBytes).reduce(0, +), 0)
        while try hub.step() {
            let now = peers.map(\.receivedBytes).reduce(0, +)
            if hub.syncedSlice.isActive { turnsOfScan += 1 }
            #expect(now - before <= 2 * 100 * 256)
            before = now
        }
        #expect(turnsOfScan >= Self.keyCount / 100 && hub.spanCount == 1)
        #expect(peers.allSatisfy { $0.take().map(isWholeDeletion) == [true] })
    }

    @Test func theCacheIsBoundedChargedAndDroppedWhenIdle() throws {
        let peer = FlowPeer()
        try watch(peer, credit: 20_000)
        try bench.write(.delete("k", end: "l"))
        #expect(peer.isInMessage && (1...account.budget.total / 64).contains(hub.cache.byteCount))
        #expect(account.budget.used == hub.cache.byteCount)
        for _ in 0..<2 { hub.tick() }
        #expect(account.budget.used == 0)
        for _ in 0..<RetainedViews.idleTicks { hub.tick() }
        #expect(!hub.needsTick)
        peer.credit = .max
        try bench.deliver()
        #expect(peer.take().map(isWholeDeletion) == [true])
    }

    @Test func requestsAreAnsweredAfterTheResponseInProgress() throws {
        let peer = FlowPeer()
        let stream = try watch(peer, credit: 500)
        try bench.write(.delete("k", end: "l"))
        hub.cancel(id: 0, on: stream)
        hub.create(WatchCreateRequest("a"), on: stream)
        try bench.write(.put("a", "1"), .put("k", "unwatched"))
        peer.credit = .max
        try bench.deliver()
        let responses = peer.take()
        try #require(responses.count == 4)
        #expect(isWholeDeletion(responses[0]) && responses[1].canceled && responses[2].created && responses[3].summary == ["a=1"])
    }

    @Test func aFloodOfRequestsBehindAStalledResponseEndsTheStream() throws {
        let peer = FlowPeer()
        let stream = try watch(peer, credit: 500)
        try bench.write(.delete("k", end: "l"))
        for _ in 0..<5000 { hub.create(WatchCreateRequest("b", end: "a"), on: stream) }
        #expect(peer.abortReason != nil && account.held == 0 && hub.watcherCount == 0)
    }

    @Test func aCompactionDoesNotCutOffAPeerThatReads() throws {
        let peer = FlowPeer()
        try watch(peer, credit: 500)
        try bench.write(.delete("k", end: "l"))
        try compactPastTheDeletion()
        for _ in 0..<3 * RetainedViews.idleTicks {
            hub.tick()
            peer.credit = 100
            try bench.deliver()
        }
        #expect(peer.isInMessage)
        peer.credit = .max
        try bench.deliver()
        #expect(isWholeDeletion(peer.take().first) && peer.abortReason == nil && !hub.needsTick)
    }

    @Test func aCompactionDuringTheScanKeepsThePreviousValues() throws {
        let peer = FlowPeer()
        try watch(peer, credit: .max)
        bench.data.write(.delete("k", end: "l"))
        hub.advance(to: bench.data.view, term: 3)
        #expect(try hub.step() && hub.syncedSlice.isActive)
        try bench.data.compact(at: bench.data.revision)
        try bench.data.finishCompaction()
        try bench.deliver()
        #expect(peer.take().map(isWholeDeletion) == [true])
    }

    @Test func peersThatDoNotReadKeepNoCompactedHistory() throws {
        let (inMessage, beforeMessage) = (FlowPeer(), FlowPeer())
        try watch(inMessage, credit: 500)
        try watch(beforeMessage, credit: 0)
        try bench.write(.delete("k", end: "l"))
        try compactPastTheDeletion()
        for _ in 0...RetainedViews.idleTicks { hub.tick() }
        #expect(!hub.needsTick)
        (inMessage.credit, beforeMessage.credit) = (.max, .max)
        try bench.deliver()
        #expect(inMessage.abortReason?.hasSuffix("has been compacted") == true && inMessage.take().isEmpty)
        #expect(beforeMessage.take().map(\.compactRevision) == [bench.data.revision] && beforeMessage.abortReason == nil)
        #expect(hub.watcherCount == 0 && account.held == 0)
    }

    @Test(arguments: [0, 2 * RetainedViews.idleTicks])
    func aPausedPeerWithSpareMemoryKeepsCompactedHistoryUntilItHasReadAhead(ticksBeforeCompaction: Int) throws {
        let peer = FlowPeer()
        peer.canReadAhead = true
        let stream = try watch(peer, credit: 500)
        try bench.write(.delete("k", end: "l"))
        for _ in 0..<ticksBeforeCompaction { hub.tick() }
        try compactPastTheDeletion()
        #expect(hub.mayLoseCompactedHistory(stream) == (ticksBeforeCompaction > 0))
        for _ in 0...RetainedViews.idleTicks { hub.tick() }
        #expect(hub.mayLoseCompactedHistory(stream) && hub.readsCompactedHistory(stream))
        peer.credit = .max
        try bench.deliver()
        #expect(isWholeDeletion(peer.take().first) && peer.abortReason == nil && hub.retained.isEmpty)
    }

    @Test func aPausedPeerThatHasLostItsHistoryKeepsNoLaterHistory() throws {
        let peer = FlowPeer()
        try watch(peer, credit: 500)
        try bench.write(.delete("k", end: "l"))
        try compactPastTheDeletion()
        for _ in 0...RetainedViews.idleTicks { hub.tick() }
        peer.canReadAhead = true
        try compactPastTheDeletion()
        #expect(hub.retained.isEmpty)
    }

    @Test func overlappingRangesOfAStalledPeerDoNotHoldUpTheOthers() throws {
        let (stalled, bystander) = (FlowPeer(), FlowPeer())
        let stream = hub.open(stalled)
        for number in 0..<40 {
            var request = WatchCreateRequest("k", end: "l\(number)")
            request.prevKv = true
            hub.create(request, on: stream)
        }
        hub.create(WatchCreateRequest("z"), on: hub.open(bystander))
        _ = (stalled.take(), bystander.take())
        stalled.credit = 0
        bench.data.write(.delete("k", end: "l"))
        bench.data.write(.put("z", "1"))
        hub.advance(to: bench.data.view, term: 3)
        var turns = 0
        while try hub.step() { turns += 1 }
        // Matching every key with every range takes 200 turns.
        #expect(turns < 50 && bystander.take().map(\.summary) == [["z=1"]])
        stalled.credit = .max
        try bench.deliver()
        #expect(stalled.take().map(isWholeDeletion) == Array(repeating: true, count: 40))
    }

    @Test func watchersOfSingleKeysDoNotEachReadTheRevision() throws {
        let peer = FlowPeer()
        let stream = hub.open(peer)
        for number in 0..<Self.keyCount { hub.create(WatchCreateRequest("k\(1000 + number)"), on: stream) }
        _ = peer.take()
        bench.data.write(.delete("k", end: "l"))
        hub.advance(to: bench.data.view, term: 3)
        var turns = 0
        while try hub.step() { turns += 1 }
        #expect(peer.take().flatMap(\.summary) == (0..<Self.keyCount).map { "-k\(1000 + $0)" })
        #expect(turns < Self.keyCount / 5)
    }
}
