import Budget
import EtcdAPI
import Host
import MVCC
import Simulation
import StoreTestKit
import Testing
import Watch

/// Many watchers, each held against the history itself.
@Suite struct RandomisedTests {
    private struct Watch {
        let peer: Peer
        let stream: WatchStream
        let request: WatchCreateRequest
        /// The first revision it is to hear of.
        let start: Int64
        var heard: [Event] = []
    }

    @Test(arguments: UInt64(1)...scaled(5, long: 12), [1, 2, 1000])
    func everyWatcherHearsExactlyItsPartOfHistory(seed: UInt64, pagesPerCachedPage: Int) throws {
        var random = SeededRandom(seed: seed)
        let bench = try Bench {
            $0.sliceChanges = 1 + Int(seed % 5) * 3
            $0.fragmentBytes = 200
        }
        bench.data.disk.setCached { $0.lowerBound / 1024 % pagesPerCachedPage == 0 }
        var watches: [Watch] = []
        for step in 0..<150 {
            if watches.count < 30, step % 4 == 0 { watches.append(create(bench, &random)) }
            for _ in 0..<Int.random(in: 0...4, using: &random) { bench.data.write(draw(&random)) }
            if step % 9 == 0 { try bench.data.commit() }
            for watch in watches { watch.peer.isWritable = Int.random(in: 0..<4, using: &random) > 0 }
            bench.hub.advance(to: bench.data.view, term: 1)
            // Some days it gets through a part only.
            for _ in 0..<Int.random(in: 0...6, using: &random) where try !bench.hub.step() { break }
            try hear(&watches, seed)
        }
        for watch in watches { watch.peer.isWritable = true }
        try bench.deliver()
        try hear(&watches, seed)
        for (number, watch) in watches.enumerated() {
            let expected = self.expected(watch.request, watch.start, bench.data)
            #expect(watch.heard == expected, "seed \(seed), watcher \(number) of \(watch.request)")
        }
        #expect(bench.hub.slowWatcherCount == watches.filter { $0.start > bench.data.revision + 1 }.count)
    }

    /// Watchers share streams, which take a few bytes at a time; turns, slices and the cache are tiny, so that every response
    /// is interrupted somewhere by a creation, a cancellation, a progress request or a commit.
    @Test(arguments: UInt64(1)...scaled(6, long: 16), [1, 2, 1000])
    func interruptedResponsesArriveWhole(seed: UInt64, pagesPerCachedPage: Int) throws {
        var random = SeededRandom(seed: seed)
        let bench = try Bench {
            ($0.sliceChanges, $0.sliceBytes, $0.fragmentBytes) = (1 + Int(seed % 4) * 3, 20 + Int(seed % 3) * 100, 150)
            ($0.turnWork, $0.pieceBytes, $0.cacheBytes) = (2 + Int(seed % 5) * 10, 7 + Int(seed), Int(seed % 2) * 3000)
        }
        bench.data.disk.setCached { $0.lowerBound / 1024 % pagesPerCachedPage == 0 }
        let account = ClientAccount(budget: MemoryBudget(total: 1 << 30)) { "test" }
        let quota = WatchQuotas().quota(of: account)
        let peers = (0..<3).map { _ in FlowPeer() }
        let streams = peers.map { bench.hub.open($0, quota: quota) }
        var watches: [(request: WatchCreateRequest, start: Int64, isCancelled: Bool)] = []
        for step in 0..<120 {
            for _ in 0..<Int.random(in: 0...2, using: &random) { bench.data.write(draw(&random)) }
            if step % 9 == 0 { try bench.data.commit() }
            bench.hub.advance(to: bench.data.view, term: 1)
            if step % 3 == 0 {
                // Some repeat the selection of another watcher.
                var request = step % 2 == 1 ? watches[watches.count / 2].request : drawRequest(bench, &random)
                request.watchId = Int64(watches.count + 1)
                watches.append((request, request.startRevision == 0 ? bench.data.revision + 1 : request.startRevision, false))
                bench.hub.create(request, on: streams[watches.count % 3])
            }
            if step % 8 == 7 {
                let id = Int.random(in: 1...watches.count, using: &random)
                watches[id - 1].isCancelled = true
                bench.hub.cancel(id: Int64(id), on: streams[id % 3])
            }
            bench.hub.handle(WatchRequest(requestUnion: .progressRequest(WatchProgressRequest())), on: streams[step % 3])
            for peer in peers { peer.credit = Int.random(in: -100...1500, using: &random) }
            for _ in 0..<Int.random(in: 0...30, using: &random) where try !bench.hub.step() { break }
        }
        for peer in peers { peer.credit = .max }
        try bench.deliver()
        let received = peers.map { $0.take() }
        for (request, start, isCancelled) in watches {
            let due = expected(request, start, bench.data)
            check(received[Int(request.watchId) % 3], of: request, due, isCancelled, "seed \(seed), \(request)")
        }
        for stream in streams { bench.hub.close(stream) }
        #expect(account.held == 0 && account.budget.used == 0 && bench.hub.watcherCount == 0, "seed \(seed)")
    }

    private func check(
        _ responses: [WatchResponse], of request: WatchCreateRequest, _ due: [Event], _ isCancelled: Bool, _ context: Comment
    ) {
        let own = responses.filter { $0.watchId == request.watchId }
        #expect(own.first?.created == true && own.last?.canceled == isCancelled, context)
        var heard: [Event] = []
        var isActive = false
        for response in responses {
            let next = due.dropFirst(heard.count).first?.kv?.modRevision ?? .max
            if response.watchId == -1, isActive { #expect(response.header?.revision ?? .max < next, context) }
            guard response.watchId == request.watchId else { continue }
            isActive = !response.canceled
            heard += response.events
            #expect(request.fragment || !response.fragment, context)
            guard !response.fragment, let last = response.events.last else { continue }
            #expect(due.dropFirst(heard.count).first?.kv?.modRevision != last.kv?.modRevision, context)
        }
        #expect(heard == (isCancelled ? Array(due.prefix(heard.count)) : due), context)
    }

    private func drawRequest(_ bench: Bench, _ random: inout SeededRandom) -> WatchCreateRequest {
        let first = Int.random(in: 0..<9, using: &random)
        var request = WatchCreateRequest("k\(first)")
        switch Int.random(in: 0..<3, using: &random) {
        case 0: request.rangeEnd = Array("k\(Int.random(in: first + 1...10, using: &random) - 1)~".utf8)
        case 1: request.rangeEnd = [0]
        default: break
        }
        if Bool.random(using: &random) {
            request.startRevision = Int64.random(in: 1...(bench.data.revision + 10), using: &random)
        }
        request.prevKv = Bool.random(using: &random)
        request.fragment = Bool.random(using: &random)
        if Int.random(in: 0..<4, using: &random) == 0 { request.filters = [.noput] }
        return request
    }

    private func create(_ bench: Bench, _ random: inout SeededRandom) -> Watch {
        let request = drawRequest(bench, &random)
        let peer = Peer()
        let stream = bench.hub.open(peer)
        bench.hub.advance(to: bench.data.view, term: 1)
        bench.hub.handle(WatchRequest(requestUnion: .createRequest(request)), on: stream)
        _ = peer.take()
        let start = request.startRevision == 0 ? bench.data.revision + 1 : request.startRevision
        return Watch(peer: peer, stream: stream, request: request, start: start)
    }

    private func draw(_ random: inout SeededRandom) -> [TestStore.Operation] {
        (0..<Int.random(in: 1...4, using: &random)).map { _ in
            let key = "k\(Int.random(in: 0..<10, using: &random))"
            return Int.random(in: 0..<4, using: &random) == 0
                ? .delete(key, end: Bool.random(using: &random) ? "k9" : "") : .put(key, "\(random.next() % 1000)")
        }
    }

    /// Takes what came; no transaction may be split but by fragments.
    private func hear(_ watches: inout [Watch], _ seed: UInt64) throws {
        for number in watches.indices {
            var last: Int64 = watches[number].heard.last?.kv?.modRevision ?? 0
            var isFragment = false
            for response in watches[number].peer.take() {
                #expect(!response.events.isEmpty && !response.canceled, "seed \(seed)")
                let first = try #require(response.events.first?.kv?.modRevision)
                #expect(isFragment ? first >= last : first > last, "seed \(seed): a transaction in two responses")
                watches[number].heard += response.events
                last = try #require(response.events.last?.kv?.modRevision)
                isFragment = response.fragment
            }
            #expect(!isFragment, "seed \(seed): a last fragment is missing")
        }
    }

    private func expected(_ request: WatchCreateRequest, _ start: Int64, _ data: TestStore) -> [Event] {
        let range = KeyRange(key: request.key, rangeEnd: request.rangeEnd)
        var before: [[UInt8]: KeyValue] = [:]
        var atRevision: [[UInt8]: KeyValue] = [:]
        var revision: Int64 = 0
        var events: [Event] = []
        for change in data.history {
            if change.at.main != revision { before = atRevision }
            revision = change.at.main
            let key = change.value.key
            atRevision[key] = change.isTombstone ? nil : change.value
            guard change.at.main >= start, key.withUnsafeBytes({ range.contains($0) }) else { continue }
            if !change.isTombstone, request.filters.contains(.noput) { continue }
            let isCreation = !change.isTombstone && change.value.createRevision == change.value.modRevision
            let previous = request.prevKv && !isCreation ? before[key] : nil
            let value = change.isTombstone ? KeyValue(key: key, modRevision: revision) : change.value
            events.append(Event(type: change.isTombstone ? .delete : .put, kv: value, prevKv: previous))
        }
        return events
    }
}
