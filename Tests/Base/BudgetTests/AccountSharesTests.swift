import Budget
import Testing

private final class Call: EvictableCall {
    var share: AccountShares.Share?
    var isOpen: Bool { share != nil }

    init(_ shares: AccountShares, client: String, bytes: Int = 0) {
        share = shares.share(of: AccountShares.Holder(user: nil, client: client), tenant: "host", for: self)
        share?.account.add(bytes)
    }

    func evict() { share = nil }
}

@Suite struct AccountSharesTests {
    private let budget = MemoryBudget(total: 64 << 20)
    private let evictor: Evictor
    private let connection: ClientAccount
    private let shares: AccountShares

    init() {
        evictor = Evictor(budget)
        connection = ClientAccount(budget: budget) { "proxy" }
        shares = AccountShares(of: connection, evictor)
    }

    @Test func theCallsOfOneClientShareAnAccountThatEndsWithTheLast() {
        let calls = ["a", "a", "b"].map { Call(shares, client: $0, bytes: 1 << 20) }
        #expect(calls.map { $0.share?.account.held } == [2 << 20, 2 << 20, 1 << 20] && connection.held == 0)
        for call in calls { call.share = nil }
        #expect(budget.used == 0)
    }

    @Test func anEvictionEndsTheCallsOfTheLargestClientOnly() {
        let calls = [("a", 50 << 20), ("a", 6 << 20), ("b", 2 << 20)].map { Call(shares, client: $0, bytes: $1) }
        for number in 1...100 where budget.isNearlyFull { _ = evictor.sweep(now: UInt64(number) * 50_000_000) }
        #expect(calls.map(\.isOpen) == [false, false, true] && budget.used == 2 << 20)
        calls[2].share = nil
    }
}
