import Activity
import Bytes
import EtcdAPI
import Host
import Testing

struct ProxyRegistryTests {
    private let now = Instant(nanoseconds: 0)

    private func report(_ name: String, version: String = "0.10.0", problem: String = "") -> ProxyReport {
        var report = ProxyReport()
        (report.name, report.version, report.problem) = (name, version, problem)
        return report
    }

    private func listed(_ registry: ProxyRegistry, after seconds: Int64 = 0) -> [String] {
        registry.rows(limit: 10, now: now + .seconds(seconds)).map { row in
            ["name", "state"].compactMap { row[$0]?.string }.joined(separator: " ")
        }
    }

    @Test func onlyEarlierVersionsAreOld() {
        var registry = ProxyRegistry(version: "0.10.0")
        for version in ["0.9.9", "0.10.0-dev", "0.10.0", "0.11.0-dev", "", "0.99999999999999999999.0"] {
            _ = registry.register(report(version, version: version), from: "h", now: now)
        }
        #expect(listed(registry) == ["0.10.0-dev old", "0.9.9 old"])
    }

    @Test func aProxyIsGoneForAnHourUnlessItHasReconnected() {
        var registry = ProxyRegistry(version: "0.10.0")
        let streams = (0..<2).map { _ in registry.register(report("a"), from: "h", now: now) }
        registry.markGone(streams[0], now: now)
        #expect(listed(registry).isEmpty && registry.count(.healthy, now: now) == 1)
        registry.markGone(streams[1], now: now)
        registry.expire(now: now + .seconds(3_599))
        #expect(listed(registry) == ["a gone"])
        registry.expire(now: now + .seconds(3_600))
        #expect(listed(registry).isEmpty)
        registry.update(streams[1], report("a", problem: "slept"), now: now)
        #expect(listed(registry) == ["a unhealthy"])
    }

    @Test func aCertificateWithoutAReportIsOldWhileItIsConnected() {
        var registry = ProxyRegistry(version: "0.10.0")
        for name in ["a", "a", "b"] { registry.connected(certificate: name, from: "h", now: now) }
        _ = registry.register(report("b"), from: "h", now: now)
        registry.disconnected(certificate: "a")
        #expect(listed(registry, after: 4).isEmpty && listed(registry, after: 5) == ["a old"])
        registry.disconnected(certificate: "a")
        #expect(listed(registry, after: 5).isEmpty)
    }

    @Test func aFullRegistryForgetsTheGoneAndCountsTheRest() {
        var registry = ProxyRegistry(version: "0.10.0", byteLimit: 1_000)
        let streams = ["a", "b", "c"].map { registry.register(report($0), from: "h", now: now) }
        #expect(registry.count(.healthy, now: now) == 2 && registry.count(.unlisted, now: now) == 1)
        registry.markGone(streams[0], now: now)
        registry.update(streams[2], report("c"), now: now)
        #expect(ProxyRegistry.State.allCases.map { registry.count($0, now: now) } == [0, 0, 0, 2, 0])
    }

    @Test func fiftyThousandProxiesWithLongProblemsFit() {
        var registry = ProxyRegistry(version: "0.10.0")
        let problem = String(repeating: "\u{301}", count: 500)
        for number in 0..<50_000 {
            _ = registry.register(report("worker-\(number).example.com", problem: problem), from: "h", now: now)
        }
        #expect(registry.count(.unhealthy, now: now) == 50_000)
    }
}
