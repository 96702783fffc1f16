import Host
import Raft
import Testing

@testable import Member

@Suite struct LeadershipPolicyTests {
    private typealias Voter = LeadershipPolicy.Voter

    private struct Leader {
        var policy: LeadershipPolicy

        init(zone: String = "c", preferring zones: [String] = ["a", "b"]) {
            policy = LeadershipPolicy(ownZone: zone, preferredZones: zones, surveyTime: .seconds(4), now: Instant(nanoseconds: 0))
        }

        mutating func successor(_ reason: LeadershipPolicy.Reason, _ voters: [Voter], at seconds: Int64 = 0) -> MemberID? {
            policy.successor(for: reason, among: voters, now: Instant(nanoseconds: 0) + .seconds(seconds))?.id
        }
    }

    /// Each voter beats the next in one criterion, and loses in all later ones.
    private let ranked: [Voter] = [
        Voter(id: 7, zone: "a", match: 1), Voter(id: 5, zone: "b", match: 3), Voter(id: 6, zone: "b", match: 3),
        Voter(id: 4, zone: "b", match: 2), Voter(id: 3, zone: "a", hasSlowDisk: true, match: 8),
        Voter(id: 2, state: .behind, zone: "a", match: 9),
    ]

    @Test func everyUrgentReasonUsesTheSameRanking() {
        for reason in [.stop(tried: []), .suspectData, .hangingCommit(.seconds(2))] as [LeadershipPolicy.Reason] {
            let chosen = ranked.indices.map { first in
                var leader = Leader()
                return leader.successor(reason, ranked[first...].reversed())
            }
            #expect(chosen == ranked.map(\.id), "\(reason)")
        }
    }

    @Test func aStopTriesEachVoterOnceWithoutAPause() {
        var leader = Leader()
        var tried: [MemberID] = []
        while let next = leader.successor(.stop(tried: tried), ranked) { tried.append(next) }
        #expect(tried == ranked.map(\.id))
    }

    @Test func silentCorruptAndUnresponsiveVotersNeverSucceed() {
        var leader = Leader()
        let voters = [Voter(id: 2, state: .silent), Voter(id: 3, state: .corrupt), Voter(id: 4, isResponsive: false)]
        #expect(leader.successor(.stop(tried: []), voters) == nil)
        #expect(leader.successor(.suspectData, voters) == nil)
    }

    @Test func anUnfitLeaderTriesEveryTenSeconds() {
        var leader = Leader()
        #expect(leader.successor(.suspectData, ranked) == 7)
        #expect(leader.successor(.hangingCommit(.seconds(2)), ranked, at: 9) == nil)
        #expect(leader.successor(.stop(tried: []), ranked, at: 9) == 7)
        #expect(leader.successor(.hangingCommit(.seconds(3)), ranked, at: 10) == 7)
    }

    @Test func aVoterInAPreferredZoneMustBeFitForAMinuteWithoutInterruption() {
        var leader = Leader()
        let good = [Voter(id: 2, zone: "b"), Voter(id: 3, zone: "a")]
        #expect(leader.successor(.preferredZone, good) == nil)
        #expect(leader.successor(.preferredZone, [good[0], Voter(id: 3, zone: "a", hasSlowDisk: true)], at: 30) == nil)
        #expect(leader.successor(.preferredZone, good, at: 59) == nil)
        #expect(leader.successor(.preferredZone, good, at: 60) == 2)
        #expect(leader.successor(.preferredZone, good, at: 359) == nil)
        #expect(leader.successor(.preferredZone, good, at: 360) == 3)
    }

    @Test(arguments: [["a"], ["b", "a"], ["x"], []])
    func anEquallyPlacedVoterIsNoReasonToMove(zones: [String]) {
        var leader = Leader(zone: "a", preferring: zones)
        for second in [Int64(0), 100] {
            #expect(leader.successor(.preferredZone, [Voter(id: 2, zone: "a"), Voter(id: 3)], at: second) == nil)
        }
    }

    @Test func aBadSurveyPostponesAZoneMoveUntilTheNextOne() {
        var leader = Leader()
        let good = [Voter(id: 2, zone: "a")]
        #expect(leader.successor(.preferredZone, good) == nil)
        #expect(leader.successor(.preferredZone, [Voter(id: 2, zone: "a", hasWorseLinks: true)], at: 60) == nil)
        #expect(leader.successor(.preferredZone, good, at: 69) == nil && !leader.policy.wantsSurvey)
        #expect(leader.successor(.preferredZone, good, at: 70) == nil && leader.policy.wantsSurvey)
        #expect(leader.successor(.preferredZone, good, at: 74) == 2)
    }

    @Test func aNewTermStartsWithoutHistory() {
        var leader = Leader()
        #expect(leader.successor(.preferredZone, ranked) == nil)
        leader.policy.leadershipChanged()
        #expect(leader.successor(.preferredZone, ranked, at: 100) == nil)
        #expect(leader.successor(.preferredZone, ranked, at: 160) == 7)
    }
}
