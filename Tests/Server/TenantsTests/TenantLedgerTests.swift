import Configuration
import Host
import Tenants
import Testing

@Suite struct TenantLedgerTests {
    private struct Bench {
        var ledger = TenantLedger()
        var now = Instant(nanoseconds: 100_000_000_000)

        init(_ limits: String) throws { ledger.configure(try TenantLimits(parsing: limits)) }

        mutating func admit(_ name: String = "a", written: Int = 0, ttl: Int? = nil, isAdministrator: Bool = false) -> String {
            var demand = Demand(size: written)
            (demand.writtenBytes, demand.leaseTTL) = (written, ttl)
            let tenant = ledger.open(Tenant(name, isAdministrator: isAdministrator), now: now)
            switch ledger.admit(demand, from: tenant, now: now) {
            case .proceed: return "proceed"
            case .wait(let delay): return "wait \((delay.nanoseconds + 500_000) / 1_000_000)"
            case .refuse(let exceeded, let delay): return exceeded.kind.rawValue + (delay == nil ? " at once" : "")
            }
        }
    }

    @Test func requestsProceedThenWaitThenAreRefusedAndOthersAreUntouched() throws {
        var bench = try Bench("{default: {requests-per-second: 2}}")
        let decisions = (0..<6).map { _ in bench.admit() }
        #expect(decisions == ["proceed", "proceed", "wait 500", "wait 1000", "requests-per-second", "requests-per-second"])
        #expect(bench.admit("b") == "proceed")
        bench.now = bench.now + .milliseconds(1_500)
        #expect(bench.admit() == "proceed")
    }

    @Test func aWriteLargerThanTheRatePassesOnceAndIsPaidForByLaterWrites() throws {
        var bench = try Bench("{users: {a: {written-bytes-per-second: 1kB}}}")
        #expect(
            [bench.admit(written: 5_000), bench.admit(written: 1), bench.admit()] == [
                "proceed", "written-bytes-per-second", "proceed",
            ])
        bench.now = bench.now + .seconds(5)
        #expect(bench.admit(written: 5_000) == "proceed")
    }

    @Test func laterWritesPayForADeleteButForAMinuteAtMost() throws {
        var bench = try Bench("{default: {written-bytes-per-second: 1kB}}")
        let tenant = bench.ledger.open(Tenant("a", isAdministrator: false), now: bench.now)
        bench.ledger.charge(writtenBytes: 1_000_000, to: tenant, now: bench.now)
        #expect(bench.admit(written: 1) == "written-bytes-per-second")
        bench.now = bench.now + .seconds(60)
        #expect(bench.admit(written: 1) == "proceed")
    }

    @Test func paddedDeletesGetAMinutesWorthWhateverWasPutAndThenTheRate() throws {
        var bench = try Bench("{default: {written-bytes-per-second: 1kB}}")
        #expect(bench.admit(written: 1_000_000) == "proceed")
        let tenant = Tenant("a", isAdministrator: false)
        func admitted() -> Int { (0..<100).count { _ in bench.ledger.admit(padding: 10_000, from: tenant, now: bench.now) } }
        #expect(admitted() == 6)
        bench.now = bench.now + .seconds(20)
        #expect(admitted() == 2)
        bench.ledger.configure(try TenantLimits(parsing: "{default: {written-bytes-per-second: 2kB}}"))
        #expect(admitted() == 12)
    }

    @Test func whatWaitsIsBounded() throws {
        var bench = try Bench("{default: {written-bytes-per-second: 100MiB}}")
        let decisions = (0..<2_000).map { _ in bench.admit(written: 1 << 20) }
        #expect(decisions.count { $0.hasPrefix("wait") } == 2)
        #expect(decisions.count { $0 == "written-bytes-per-second" } == 1_022 && decisions.last?.hasSuffix("at once") == true)
    }

    @Test func aUserInheritsTheDefaultsButAnAdministratorDoesNot() throws {
        var bench = try Bench("{default: {lease-ttl: 1m, leases-per-second: 1}, users: {a: {lease-ttl: unlimited}}}")
        #expect((0..<3).map { _ in bench.admit(ttl: 999) } == ["proceed", "wait 1000", "leases-per-second"])
        #expect([bench.admit("b", ttl: 61), bench.admit("b", ttl: 60)] == ["lease-ttl at once", "proceed"])
        #expect((0..<9).allSatisfy { _ in bench.admit("root", ttl: 999, isAdministrator: true) == "proceed" })
    }

    @Test func watchersFromBeforeAReloadCountAndAreNotForgotten() throws {
        var bench = try Bench("")
        let tenant = bench.ledger.open(Tenant("a", isAdministrator: false), now: bench.now)
        for _ in 0..<3 { #expect(bench.ledger.addWatcher(of: tenant) == nil) }
        bench.ledger.configure(try TenantLimits(parsing: "{default: {watchers: 3}}"))
        bench.ledger.forgetIdle(now: bench.now + .seconds(3_600))
        #expect(bench.ledger.addWatcher(of: tenant)?.kind == .watchers)
        bench.ledger.removeWatchers(3, of: tenant)
        #expect(bench.ledger.uses(now: bench.now).map(\.used) == [0])
        bench.ledger.forgetIdle(now: bench.now + .seconds(3_600))
        #expect(bench.ledger.uses(now: bench.now).isEmpty)
    }

    @Test func theReportedRateIsWhatWasAdmitted() throws {
        var bench = try Bench("{default: {requests-per-second: 10}}")
        for _ in 0..<346 {
            bench.now = bench.now + .milliseconds(50)
            _ = bench.admit()
        }
        let used = try #require(bench.ledger.uses(now: bench.now).first?.used)
        #expect((9...11).contains(used))
    }
}
