import Host
import Raft
import Testing

@testable import Member

@Suite struct SlowLeaderDetectorTests {
    /// A leader of three whose followers are 2 and 3. Times are in milliseconds.
    private struct Leader {
        var detector: SlowLeaderDetector = SlowLeaderDetector(electionTimeout: .seconds(1))
        var now: Instant = Instant(nanoseconds: 0)
        var policy = LeadershipPolicy(
            ownZone: "", preferredZones: ["a", "b"], surveyTime: .seconds(4), now: Instant(nanoseconds: 0))
        var voters: [LeadershipPolicy.Voter] = [.init(id: 2), .init(id: 3)]
        var quorum: Int = 2
        var transfersSucceed: Bool = true
        var handovers: [(second: Int, target: MemberID, evidence: SlowLeaderDetector.Evidence)] = []

        var targets: [MemberID] { handovers.map(\.target) }

        mutating func sync(_ own: Int64, followers: [MemberID: Int64] = [2: 3, 3: 2], times: Int = 1, pause: Int64 = 0) {
            for _ in 0..<times {
                let latencies = followers.mapValues(Instant.Span.milliseconds)
                let evidence = detector.record(
                    .init(
                        began: now, duration: .milliseconds(own), wait: .milliseconds(own), followerWaits: latencies,
                        needed: quorum))
                now = now + .milliseconds(own)
                let voters = voters
                if let evidence, let next = policy.successor(for: .outperformed(evidence), among: voters, now: now) {
                    if transfersSucceed { policy.leadershipChanged() }
                    handovers.append((Int(now.nanoseconds / 1_000_000_000), next.id, evidence))
                }
                now = now + .milliseconds(pause)
            }
        }
    }

    @Test func aSlowLeaderHandsOverToTheFastestFollowerAfterFiveSeconds() {
        var leader = Leader()
        leader.sync(1, times: 1000)
        leader.sync(800, times: 6)
        #expect(leader.targets == [])
        leader.sync(800)
        let evidence = leader.handovers.first?.evidence
        #expect(leader.targets == [3] && evidence?.slowFor == .milliseconds(5600))
        #expect(evidence?.wait == .milliseconds(800) && evidence?.latencies[3] == .milliseconds(2))
    }

    @Test(arguments: [(800, 700, true), (300, 700, true), (150, 1200, false), (800, 2200, false)] as [(Int64, Int64, Bool)])
    func stallsCountByTheirShareOfTheTime(stall: Int64, lull: Int64, handsOver: Bool) {
        var leader = Leader()
        for _ in 0..<10 {
            leader.sync(stall)
            leader.sync(1, times: Int(lull / 10), pause: 9)
        }
        #expect(leader.targets.isEmpty != handsOver)
    }

    @Test func aTransferThatFailsIsRepeatedSooner() {
        var leader = Leader(transfersSucceed: false)
        leader.sync(1000, times: 30)
        #expect(leader.handovers.map(\.second) == [5, 8, 14, 26])
    }

    @Test func distantBurstsDoNotAddUp() {
        var leader = Leader()
        for _ in 0..<20 {
            leader.sync(200, times: 24)
            leader.sync(1, times: 4, pause: 700)
        }
        #expect(leader.targets == [])
    }

    @Test(arguments: [(1000, []), (1001, [3])] as [(Int64, [MemberID])])
    func aFewSyncsAreEnoughOnlyAboveTheElectionTimeout(milliseconds: Int64, targets: [MemberID]) {
        var leader = Leader()
        leader.sync(milliseconds, times: 3)
        #expect(leader.targets == targets)
    }

    @Test(arguments: [(2000, [3]), (61_000, [])] as [(Int64, [MemberID])])
    func sparseWritesCountUnlessTheyAreAMinuteApart(pause: Int64, targets: [MemberID]) {
        var leader = Leader()
        leader.sync(800, times: 4, pause: pause)
        #expect(leader.targets == targets)
    }

    @Test(arguments: [(2, false), (4, true)])
    func moreThanTwoThirdsOfTheSyncsMustBeOutpaced(run: Int, handsOver: Bool) {
        var leader = Leader()
        for _ in 0..<10 {
            leader.sync(800, times: run)
            leader.sync(800, followers: [2: 3, 3: 500])
        }
        #expect(leader.targets.isEmpty != handsOver)
    }

    @Test(arguments: [[:], [2: 790, 3: 810], [2: 201, 3: 201], [2: 2], [2: 2, 3: 700]] as [[MemberID: Int64]])
    func aQuorumOfFollowersMustBeMuchFaster(followers: [MemberID: Int64]) {
        var leader = Leader()
        leader.sync(800, followers: followers, times: 100)
        #expect(leader.targets == [])
    }

    @Test(arguments: [(Int64(99), false), (100, true)])
    func aShortSyncIsNeverSlow(own: Int64, handsOver: Bool) {
        var leader = Leader()
        leader.sync(own, times: 100)
        #expect(leader.targets.isEmpty != handsOver)
    }

    @Test func unfitFollowersDoNotCountTowardsTheQuorum() {
        var leader = Leader(voters: [.init(id: 2, state: .behind), .init(id: 3)])
        leader.sync(800, times: 20)
        #expect(leader.targets == [])
        leader.voters[0].state = .healthy
        leader.sync(800)
        #expect(leader.targets == [3])
    }

    @Test func theBestRankAmongFastAndFitFollowersWins() {
        var leader = Leader(voters: [.init(id: 2), .init(id: 3, zone: "b"), .init(id: 4, zone: "a"), .init(id: 5)], quorum: 3)
        leader.sync(800, followers: [2: 1, 3: 50, 4: 600, 5: 1, 6: 0], times: 7)
        #expect(leader.targets == [3])
    }

    @Test func aNewTermNeedsNewEvidence() {
        var leader = Leader()
        leader.sync(800, times: 6)
        leader.detector.reset()
        leader.sync(800, times: 6)
        #expect(leader.targets == [])
    }

    @Test func repeatedHandoversBackOffUntilAQuietHour() {
        var leader = Leader()
        leader.sync(1000, times: 2900)
        #expect(leader.handovers.map(\.second) == [5, 35, 95, 215, 455, 935, 1895, 2855])
        leader.handovers = []
        leader.sync(1000, followers: [:], times: 3600)
        leader.sync(1000, times: 40)
        #expect(leader.handovers.map(\.second) == [6505, 6535])
    }
}

@Suite struct FollowerReportTests {
    private func response(from id: MemberID, _ index: LogIndex = 0) -> Message {
        Message(kind: .heartbeatResponse, to: 1, from: id, term: 2, index: index)
    }

    private func slowMilliseconds(after syncs: [Int64], apart: Int64) -> UInt64 {
        var history = SyncHistory()
        var now = Instant(nanoseconds: 0)
        for each in syncs {
            now = now + .milliseconds(apart + each)
            history.record(.milliseconds(each), ended: now)
        }
        return history.slowMilliseconds(now: now)
    }

    @Test(
        arguments: [
            ([], 0), ([1, 900, 1], 0), ([1, 700, 900], 700), ([800, 800, 800, 800, 800, 800, 800, 1, 1, 1, 1], 800),
            ([800, 800, 800, 800, 800, 800, 800, 1, 1, 1, 1, 1], 0),
        ] as [([Int64], UInt64)])
    func aFollowerReportsTheMedianOfItsRecentSyncsIfItIsSlow(syncs: [Int64], reported: UInt64) {
        #expect(slowMilliseconds(after: syncs, apart: 10_000) == reported)
    }

    @Test func aFollowerReportsRepeatedStallsAmongFastSyncs() {
        let burst: [Int64] = [800, 1, 1, 1, 1, 1, 1, 1]
        #expect(slowMilliseconds(after: burst + burst, apart: 100) == 800)
        #expect(slowMilliseconds(after: [3000, 1, 1], apart: 100) == 0)
    }

    @Test func theCountOfLateProbesWrapsAndIsNeverTakenForAbsent() throws {
        var counter = LateProbeCounter()
        for count in 0..<40 {
            let earlier = counter
            counter.add(count % 8)
            #expect(try #require(LateProbeCounter(bits: counter.bits)).increase(since: earlier) == count % 8)
        }
        #expect(LateProbeCounter(bits: 0x300) == nil)
    }

    @Test func aReportTravelsOnlyInHeartbeatResponses() {
        var report = FollowerReport()
        report.syncMilliseconds = 700
        report.isReceiving = true
        report.links = .init(
            quorumRoundTrip: LinkTimes.failure, farthestRoundTrip: .milliseconds(80), reachedFollowers: 3, reachesLeader: true,
            lateProbes: LateProbeCounter())
        let other = Message(kind: .appendResponse, to: 1, from: 2, term: 2, index: 7)
        let sent = report.attached(to: [response(from: 2), other])
        #expect(FollowerReport(sent[0]) == report && sent[0].index == 700 && sent[1] == other)
    }

    @Test(arguments: [(0, [2, 3, 4]), (400, [3, 4]), (800, [4])] as [(UInt64, [MemberID])])
    func followersAreComparedWithTheLeader(own: UInt64, slower: [MemberID]) {
        var reports = FollowerReports()
        for message in [response(from: 2, 100), response(from: 3, 800), response(from: 4, .max), response(from: 5)] {
            reports.record(message)
        }
        reports.record(Message(kind: .appendResponse, from: 5, index: 9000))
        #expect((2...5).filter { reports.hasSlowerDisk($0, than: own) } == slower)
        reports.record(response(from: 4))
        #expect(!reports.hasSlowerDisk(4, than: own))
    }
}

@Suite struct AcknowledgementTimesTests {
    @Test func onlyTheFirstAcknowledgementOfAnIndexInTheTermCounts() {
        var times = AcknowledgementTimes()
        let (first, later) = (Instant(nanoseconds: 1), Instant(nanoseconds: 2))
        times.record(Message(kind: .appendResponse, from: 2, term: 3, index: 10), now: first)
        times.record(Message(kind: .appendResponse, from: 2, term: 3, index: 10), now: later)
        times.record(Message(kind: .appendResponse, from: 2, term: 3, index: 11, reject: true), now: later)
        times.record(Message(kind: .heartbeatResponse, from: 2, term: 3, index: 800), now: later)
        #expect(times.time(of: 2, reaching: 10, term: 3) == first)
        #expect(times.time(of: 2, reaching: 11, term: 3) == nil)
        #expect(times.time(of: 2, reaching: 10, term: 4) == nil)
        times.record(Message(kind: .appendResponse, from: 2, term: 4, index: 9), now: later)
        #expect(times.time(of: 2, reaching: 9, term: 4) == later)
    }
}
