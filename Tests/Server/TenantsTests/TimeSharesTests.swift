import Bytes
import Host
import Tenants
import Testing

@Suite struct TimeSharesTests {
    /// Threads in virtual time. A job that ends is added again, as the next step of a response is.
    private struct Pool {
        typealias Job = (name: String, milliseconds: Int64, paths: () -> [[Int]])
        var shares = TimeShares<Job>(threads: 2)
        var running: [(end: Int64, ticket: UInt64, job: Job)] = []
        var now: Int64 = 0

        mutating func add(_ name: String, _ milliseconds: Int64, _ paths: @autoclosure @escaping () -> [[Int]]) {
            _ = shares.add((name, milliseconds, paths), on: paths())
        }

        /// Returns the time that each name has used.
        @discardableResult mutating func run(for duration: Int64) -> [String: Int64] {
            var used: [String: Int64] = [:]
            let end = now + duration
            while true {
                while let (ticket, job) = shares.start() { running.append((now + job.milliseconds, ticket, job)) }
                running.sort { $0.end < $1.end }
                guard let first = running.first, first.end <= end else { return used }
                now = running.removeFirst().end
                used[first.job.name, default: 0] += first.job.milliseconds
                _ = shares.add(first.job, on: first.job.paths())
                shares.finish(first.ticket, after: .milliseconds(first.job.milliseconds))
            }
        }
    }

    @Test func aLoneTenantGetsAllTimeAndOthersThenGetEqualShares() {
        var pool = Pool()
        for connection in 0..<50 { pool.add("heavy", 20, [[1, connection]]) }
        #expect(pool.run(for: 10_000) == ["heavy": 20_000])
        pool.add("light", 1, [[2, 0]])
        for _ in 0..<9 { pool.add("medium", 5, [[3, 0]]) }
        let used = pool.run(for: 3_000)
        #expect(used.count == 3 && used.values.allSatisfy { (1_800...2_200).contains($0) }, "\(used)")
    }

    @Test func newConnectionsDoNotStarveAnOldOne() {
        var (pool, numbers) = (Pool(), (1...).makeIterator())
        for _ in 0..<9 { pool.add("new", 10, [[1, numbers.next()!]]) }
        pool.add("old", 10, [[1, 0]])
        #expect(pool.run(for: 5_000)["old", default: 0] > 400)
    }

    @Test(arguments: [(100_000, 8), (8_000_000, 2)]) func onlyShortJobsStartEarly(nanoseconds: Int64, count: Int) throws {
        var shares = TimeShares<Int>(threads: 2, looksAhead: true)
        for number in 0..<20 { _ = shares.add(number, on: [[1]]) }
        let first = shares.start()
        shares.finish(try #require(first).ticket, after: Instant.Span(nanoseconds: nanoseconds))
        let started = (0..<20).compactMap { _ in shares.start()?.element }
        #expect(started == Array(1...count))
    }

    /// Name, password, host, connection and forwarded address; `*` changes with each login.
    private static let floods = [
        "other * * *", "web wrong * *", "web wrong home 0", "* * away *", "web * away *", "web * home 1", "* * home 1",
    ]

    private func paths(_ pattern: String, _ number: Int = 0) -> [[Int]] {
        let words = pattern.split(separator: " ").map { $0.map { $0 == "*" ? "\(number)" : String($0) }.joined() }
        var paths = LoginPaths.of(
            name: ByteText(words[0]), password: ByteText(words[1]), host: words[2], connection: Int(words[3])!,
            forwardedFor: words.dropFirst(4).first)
        // Hashes differ between runs, and two passwords may collide.
        if words[1] == "right", paths[0][2] == self.paths("web wrong home 0")[0][2] { paths[0][2] += 1 }
        return paths
    }

    @Test(arguments: floods) func aLoginPassesAFlood(flood: String) {
        var (pool, numbers) = (Pool(), (1...).makeIterator())
        for _ in 0..<200 { pool.add("flood", 50, paths(flood, numbers.next()!)) }
        pool.run(for: 1_000)
        pool.add("login", 50, paths("web right home 0"))
        #expect(pool.run(for: 250)["login"] != nil)
    }

    @Test(arguments: ["[::1]:8", "[::2]:*", "[::2]", "10.0.0.2:*", "*,10.0.0.2"])
    func aLoginPassesGuessesOfAnotherClientOfItsProxy(address: String) {
        var pool = Pool()
        for number in 1...200 { pool.add("flood", 50, paths("web * proxy 0 \(address)", number)) }
        pool.run(for: 1_000)
        pool.add("login", 50, paths("web right proxy 0 [::1]:7"))
        #expect(pool.run(for: 250)["login"] != nil)
    }

    @Test(arguments: floods) func aFullQueueRefusesTheFlood(flood: String) {
        var shares = TimeShares<String>(threads: 1)
        for number in 1...100 { _ = shares.add("flood", on: paths(flood, number)) }
        for _ in 0..<2 { _ = shares.add("login", on: paths("web right home 0")) }
        let evicted = (0..<50).map { _ in shares.evict()?.element }
        #expect(Set(evicted) == ["flood"] && shares.waitingCount == 52)
    }
}
