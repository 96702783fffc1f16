import ClusterSimulation
import Host
import Simulation
import Testing

/// Whole runs: clients, watchers and faults, with every checker.
@Suite struct SeedTests {
    private func outcome(
        _ seed: UInt64, seconds: Int64 = 8, bug: SeededBug? = nil, withProxies: Bool? = nil
    ) throws -> RunOutcome {
        var settings = RunSettings(seed: seed)
        settings.withProxies = withProxies
        settings.span = .seconds(seconds)
        settings.bug = bug
        return try SimulationRun(settings).run()
    }

    @Test(arguments: UInt64(1)...scaled(2, long: 16))
    func aRunKeepsEveryPromise(seed: UInt64) throws {
        let outcome = try outcome(seed)
        #expect(outcome.violation == nil, "quorate-simulate --seed \(seed) --span 8 --trace")
        #expect(outcome.clients.acknowledged > 0)
    }

    @Test(arguments: scaled([UInt64(3), 4], long: [3, 4, 5, 8]))
    func proxiesKeepTheirPromises(seed: UInt64) throws {
        let outcome = try outcome(seed, withProxies: true)
        #expect(outcome.violation == nil, "quorate-simulate --seed \(seed) --span 8 --proxies yes --trace")
        #expect(outcome.proxies.writes > 0 && outcome.proxies.watchEvents > 0 && outcome.proxies.renewals > 0)
        #expect(outcome.proxies.coalescedWatchers > 0 && outcome.proxies.fallbacks > 0 && outcome.proxies.locks > 0)
    }

    /// In these, a `created` overtakes the responses to earlier progress requests.
    @Test(arguments: scaled([UInt64(56)], long: [56, 112, 194]))
    func proxiesLoseNoHistoryInFrontOfEtcd(seed: UInt64) throws {
        #expect(
            try outcome(seed, withProxies: true).violation == nil,
            "quorate-simulate --seed \(seed) --span 8 --proxies yes --trace")
    }

    /// Nobody reads or writes what is forbidden, whichever member is asked and however far it has come.
    @Test func usersGetWhatTheyMay() throws {
        var users = UserCounts()
        for seed in [UInt64(4), 20, 28, 36] {
            let outcome = try outcome(seed, seconds: 12)
            #expect(outcome.violation == nil, "quorate-simulate --seed \(seed) --span 12 --trace")
            users = outcome.users + users
        }
        #expect(users.logins > 0 && users.writes > 0 && users.reads > 0 && users.refusedReads > 0)
        #expect(users.unknownTokens > 0 && users.catchUps > 0)
    }

    @Test(arguments: scaled([UInt64(58)], long: [58, 74]))
    func distantMembersKeepThousandsOfLeases(seed: UInt64) throws {
        let outcome = try outcome(seed, seconds: 4)
        #expect(outcome.violation == nil, "quorate-simulate --seed \(seed) --span 4 --trace")
        #expect(outcome.expirations >= 2000 && outcome.clients.renewals >= 2000)
    }

    @Test func damagedFilesLoseNothing() throws {
        var (damaged, repairs) = (0, 0)
        // Which seeds need a repair changes with every change of timing.
        for seed in stride(from: UInt64(26), to: 150, by: 3) where seed <= 35 || repairs == 0 || damaged <= repairs {
            let outcome = try outcome(seed, seconds: 12)
            #expect(outcome.violation == nil, "quorate-simulate --seed \(seed) --span 12 --trace")
            damaged += outcome.cluster.damagedFiles
            repairs += outcome.cluster.repairs
        }
        #expect(damaged > repairs && repairs > 0)
    }

    @Test func aSmallerRunIsNamedByWhatItLeavesOut() throws {
        let numbers: Set = [1, 2, 3, 7, -4, -3, 12]
        #expect(NumberRanges.text(numbers) == "-4:-3,1:3,7,12")
        #expect(NumberRanges.numbers("-4:-3,1:3,7,12") == numbers)
        #expect(
            NumberRanges.numbers("3:1") == nil && NumberRanges.numbers("x") == nil && NumberRanges.numbers("1:9999999") == nil)
    }

    @Test func aFailingRunIsMadeSmaller() throws {
        var settings = RunSettings(seed: 1)
        settings.span = .seconds(scaled(3, long: 8))
        settings.bug = .repeatedWatchEvents
        var shrinking = try #require(try Shrinking(settings, runLimit: scaled(4, long: 40)))
        let before = shrinking.outcome.operations
        try shrinking.shrink()
        #expect(shrinking.outcome.kind == "watch" && shrinking.outcome.operations < before)
        #expect(try SimulationRun(shrinking.settings).run().digest == shrinking.outcome.digest)
    }

    @Test func aSeedRunsTheSameTwice() throws {
        let seconds: Int64 = scaled(3, long: 8)
        let (first, second) = (try outcome(5, seconds: seconds), try outcome(5, seconds: seconds))
        #expect(first.digest == second.digest)
        #expect(first.cluster == second.cluster && first.clients == second.clients)
    }

    /// The checkers are worth something only if they find mistakes. The others take longer: `quorate-simulate --bugs --count 60`.
    static let bugs = [
        SeededBug.acknowledgeBeforeSync, .leaderCountsItselfEarly, .earlyAppendResponse, .indexBeforeData, .lostWatchEvents,
        .repeatedWatchEvents, .earlyProgress, .repeatedProposal, .servedBeforeReplay, .repeatedRequestIDs, .proxyRepeatsWrites,
        .proxyResumesLate, .fenceAssumed,
        .proxyForgetsKeepAlives, .proxyIgnoresBudget, .proxyStaysAtHung, .proxyLosesCalls, .proxyTakesForeign,
        .proxyTrustsAddresses, .proxyRepeatsLocks,
        .proxyBelievesWatches, .proxyBelievesProbes, .proxySendsNoReads, .proxySharesTooEarly, .proxySharesAcrossUsers,
        .oldTermCommit, .trustedLogEnd,
        .checkpointsLost, .implementationsAskedOnce, .refusalForcesElection,
        .oldAuthRevision,
        .nestedUnchecked, .tokenTooEarly,
    ]

    @Test(arguments: scaled([.acknowledgeBeforeSync, .lostWatchEvents, .nestedUnchecked], long: bugs))
    func aSeededBugIsFound(bug: SeededBug) throws {
        for seed: UInt64 in 1...40 {
            guard let violation = try outcome(seed, seconds: 20, bug: bug).violation else { continue }
            print("seed \(seed) finds \(bug.rawValue): \(violation.prefix(200))")
            return
        }
        Issue.record("\(bug.rawValue) was not found in 40 seeds")
    }
}
