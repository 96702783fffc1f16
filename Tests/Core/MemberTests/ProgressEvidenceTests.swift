import Host
import MemberControl
import Testing

@testable import Member

@Suite struct ProgressEvidenceTests {
    private func at(_ seconds: Int64) -> Instant { Instant(nanoseconds: 0) + .seconds(100 + seconds) }

    @Test func oneLostWriteIsNoFaultButSeveralAre() {
        var evidence = ProgressEvidence()
        evidence.writeArrived(now: at(0))
        #expect(!evidence.writesAreStuck(at(7)))
        evidence.writeArrived(now: at(5))
        #expect(!evidence.writesAreStuck(at(6)) && evidence.writesAreStuck(at(7)))
        // A load balancer sends no more writes now, so the verdict must end without one.
        #expect(!evidence.writesAreStuck(at(13)))
        evidence.writeCompleted()
        #expect(!evidence.writesAreStuck(at(7)))
    }

    @Test func oneElectionExcusesWritesButASeriesDoesNot() {
        var evidence = ProgressEvidence()
        var stuck: [Bool] = []
        for second in stride(from: Int64(0), through: 9, by: 3) {
            evidence.writeArrived(now: at(second))
            evidence.leaderChanged(hasLeader: false, now: at(second + 1))
            evidence.leaderChanged(hasLeader: true, now: at(second + 2))
            stuck.append(evidence.writesAreStuck(at(second + 2)))
        }
        #expect(stuck == [false, false, true, true])
    }

    @Test func aRelapseIsReportedAtOnceButOnlyForAWhile() {
        var evidence = ProgressEvidence()
        for second in [Int64(0), 2] { evidence.writeArrived(now: at(second)) }
        evidence.reviewWrites(now: at(5))
        for (second, isRelapse) in [(Int64(6), true), (40, false)] {
            evidence.writeCompleted()
            evidence.writeArrived(now: at(second))
            evidence.reviewWrites(now: at(second + 1))
            #expect(!evidence.writesAreStuck(at(second)) && evidence.writesAreStuck(at(second + 1)) == isRelapse)
        }
    }

    @Test func aProbeThatPassesTooLateProvesNothing() {
        var evidence = ProgressEvidence()
        evidence.doubt(since: at(0))
        for (sent, passed, isStuck) in [(Int64(0), Int64(6), true), (6, 7, false)] {
            let (isSent, isSentTwice) = (evidence.beginProbe(now: at(sent)), evidence.beginProbe(now: at(sent)))
            let isNews = evidence.probePassed(now: at(passed))
            #expect(isSent && !isSentTwice && isNews && evidence.readsAreStuck(at(passed)) == isStuck)
        }
    }

    @Test func aBusyLeaderIsNotStuckWhileItsCommitIndexMoves() {
        var evidence = ProgressEvidence()
        for second in Int64(0)...10 { evidence.observe(commit: UInt64(second), lastIndex: 100, now: at(second)) }
        #expect(!evidence.commitsAreStuck(at(14)) && evidence.commitsAreStuck(at(15)))
    }

    @Test(
        arguments: [([3_600, 3_601], -3_600), ([3_600, 0], 0), ([3_600], 0), ([3_600, -3_600], 0), ([20, 20], 0)]
            as [([Int64], Int64)])
    func onlyAMajorityShowsThatTheOwnClockIsWrong(offsets: [Int64], own: Int64) {
        #expect(ClockComparison(offsets.enumerated().map { (UInt64($0), $1) }).ownOffset == own)
    }

    @Test func brokenLinksSurviveTheWayToAFollower() {
        var health = ClusterHealth(members: (1...3).map { .init(id: $0, isLearner: false, state: .healthy) })
        health.addBrokenLink(3, 2)
        health.addBrokenLink(2, 3)
        health.markStalled(1)
        #expect(health.brokenLinks.count == 1 && ClusterHealth(decodingJSON: health.json.bytes()) == health)
    }
}
