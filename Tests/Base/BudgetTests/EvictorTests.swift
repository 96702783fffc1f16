import Budget
import Testing

private final class Consumer: MemoryConsumer {
    let account: ClientAccount
    private(set) var streams: [Int]
    private(set) var isConnected = true
    var isReading = false
    private var readBytes = 0

    init(_ budget: MemoryBudget, _ evictor: Evictor, streams: [Int] = [], watchers: Int = 0) {
        account = ClientAccount(budget: budget) { "client" }
        self.streams = streams.sorted()
        account.add(streams.reduce(watchers, +))
        evictor.add(self)
    }

    func measure() -> Int {
        if isReading { readBytes += 10_000 }
        return readBytes
    }

    func cancelStreams(ofAtLeast bytes: Int, downTo target: Int) {
        while let largest = streams.last, largest >= bytes, account.held > target { account.add(-streams.removeLast()) }
    }

    func disconnect() {
        isConnected = false
        account.add(-account.held)
    }
}

@Suite struct EvictorTests {
    private let budget = MemoryBudget(total: 64 << 20)

    /// Returns how many sweeps there were, 100 at most.
    private func sweep(_ evictors: Evictor...) -> Int {
        (1..<100).first { number in !evictors.map { $0.sweep(now: UInt64(number) * 50_000_000) }.contains(true) } ?? 100
    }

    @Test func theBiggestConsumersGoFirstOnWhicheverLoopTheyAre() {
        let (one, other) = (Evictor(budget), Evictor(budget))
        let small = Consumer(budget, one, streams: [5 << 20])
        let big = (0..<4).map { _ in Consumer(budget, other, streams: [12 << 20, 3 << 20]) }
        #expect(sweep(one, other) < 5)
        #expect(small.streams.count == 1)
        #expect(big.flatMap(\.streams).count == 6 && big.allSatisfy { $0.isConnected && $0.streams.first == 3 << 20 })
    }

    @Test func aConnectionWithoutLargeStreamsIsClosedAfterTwoSeconds() {
        let evictor = Evictor(budget)
        let consumers = (0..<4).map { _ in Consumer(budget, evictor, streams: [1_000], watchers: 15 << 20) }
        #expect(sweep(evictor) == 41)
        #expect(consumers.count { !$0.isConnected } == 1)
    }

    @Test func aClientThatReadsIsSparedAmongManyOfItsSize() {
        let evictor = Evictor(budget)
        let reader = Consumer(budget, evictor, streams: [(1 << 20) + 1])
        reader.isReading = true
        let stalled = (0..<70).map { _ in Consumer(budget, evictor, streams: [1 << 20]) }
        #expect(sweep(evictor) < 100)
        #expect(reader.streams.count == 1 && reader.isConnected)
        #expect(stalled.count { $0.streams.isEmpty } == 24)
    }

    @Test func memoryThatBelongsToNoConnectionCostsSmallClientsNothing() {
        let evictor = Evictor(budget)
        let small = Consumer(budget, evictor, streams: [ClientAccount.grain])
        budget.add(100 << 20)
        #expect(sweep(evictor) == 100)
        #expect(small.streams.count == 1 && small.isConnected)
    }

    @Test func aTenantWithManySmallConnectionsGoesBeforeOneWithALargerOne() {
        let evictor = Evictor(budget)
        let innocent = Consumer(budget, evictor, watchers: 2 << 20)
        innocent.account.assign(to: "shop")
        let leaked = (0..<124).map { _ in Consumer(budget, evictor, watchers: 512 << 10) }
        for consumer in leaked { consumer.account.assign(to: "batch") }
        #expect(sweep(evictor) < 100)
        #expect(innocent.isConnected && leaked.count { !$0.isConnected } == 32)
    }

    @Test func theLastEighthIsKeptForLightTenants() {
        let evictor = Evictor(budget)
        let consumers = [0, 14, 14, 14, 14].map { Consumer(budget, evictor, watchers: $0 << 20) }
        for consumer in consumers { consumer.account.assign(to: "batch") }
        #expect(consumers[0].account.admits(1 << 20))
        let other = ClientAccount(for: "shop", sharing: consumers[1].account)
        #expect(!consumers[0].account.admits(1 << 20) && other.admits(1 << 20))
        consumers[0].account.add(8 << 20)
        #expect(other.admits(8 << 20) && !other.admits(9 << 20))
    }
}
