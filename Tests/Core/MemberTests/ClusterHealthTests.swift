import Host
import MemberControl
import Testing

@testable import Member
@testable import Raft

@Suite struct ClusterHealthTests {
    private func at(_ milliseconds: Int64) -> Instant { Instant(nanoseconds: 0) + .milliseconds(milliseconds) }

    /// One letter a member, with ids from 1: `h` is a healthy voter, `L` a healthy learner, others begin a state's name.
    private func health(_ word: String) -> ClusterHealth {
        let states: [Character: ClusterHealth.State] = ["s": .silent, "c": .corrupt, "b": .behind]
        return ClusterHealth(
            members: word.enumerated().map { .init(id: MemberID($0 + 1), isLearner: $1 == "L", state: states[$1] ?? .healthy) })
    }

    @Test func theRule() {
        func state(responded: Int64?, caughtUp: Int64?, isStopping: Bool = false, isCorrupt: Bool = false) -> ClusterHealth.State
        {
            let contact = FollowerContact(respondedAt: responded.map(at), caughtUpAt: caughtUp.map(at), isStopping: isStopping)
            return HealthRule(electionTimeout: .seconds(1)).state(contact, isCorrupt: isCorrupt, now: at(10_000))
        }
        #expect(state(responded: 8_000, caughtUp: 5_000) == .healthy)
        #expect(state(responded: 7_999, caughtUp: 7_999) == .silent && state(responded: nil, caughtUp: nil) == .silent)
        #expect(state(responded: 10_000, caughtUp: 4_999) == .behind && state(responded: 10_000, caughtUp: nil) == .behind)
        #expect(state(responded: 10_000, caughtUp: 10_000, isStopping: true) == .stopping)
        #expect(state(responded: 10_000, caughtUp: 10_000, isCorrupt: true) == .corrupt)
    }

    /// The leader commits ten entries a millisecond; `rate` is the follower's, which starts 2,000 entries behind.
    @Test(arguments: [(10, ClusterHealth.State.healthy), (5, .behind), (0, .behind)] as [(UInt64, ClusterHealth.State)])
    func aBusyFollowerIsHealthyWhileItKeepsUp(rate: UInt64, expected: ClusterHealth.State) {
        var tracker = CatchUpTracker()
        for time in stride(from: 0 as UInt64, through: 30_000, by: 50) {
            tracker.observe(match: rate * time, commit: 2_000 + 10 * time, now: at(Int64(time)))
        }
        let contact = FollowerContact(respondedAt: at(30_000), caughtUpAt: tracker.caughtUpAt)
        #expect(HealthRule(electionTimeout: .seconds(1)).state(contact, isCorrupt: false, now: at(30_000)) == expected)
    }

    @Test(arguments: [
        ("h", 0, true), ("hh", 0, true), ("hs", 0, false), ("hhh", 1, true), ("hhs", 0, false), ("hhbL", 0, false),
        ("hhhs", 0, true), ("hhhhh", 2, true), ("hhhhc", 1, true), ("hhhcs", 0, false),
    ])
    func toleranceAndAddition(word: String, tolerance: Int, allowsAddition: Bool) {
        #expect(health(word).failureTolerance == tolerance && health(word).allowsAddition == allowsAddition)
    }

    @Test func aRemovalLooksAtTheVotersThatRemain() {
        #expect(health("hhs").allowsRemoval(of: 3) && !health("hhs").allowsRemoval(of: 2))
        #expect(!health("hsc").allowsRemoval(of: 3), "the corrupt member is still needed for the quorum")
        #expect(health("hssL").allowsRemoval(of: 4) && health("hh").allowsRemoval(of: 1))
    }

    @Test func aPromotionCountsTheLearner() {
        #expect(health("hL").allowsPromotion && health("hhsL").allowsPromotion && !health("hbsL").allowsPromotion)
    }

    @Test func reportsSurviveTheirEncoding() {
        #expect(ClusterHealth(decodingJSON: health("hscbL").json.bytes()) == health("hscbL"))
        #expect(
            ClusterHealth(decodingJSON: Array(#"{"members":[{"id":"1","isLearner":false,"state":"new"}]}"#.utf8)) == health("b"))
        for text in ["", "[]", #"{"members":[{"id":1}]}"#] { #expect(ClusterHealth(decodingJSON: Array(text.utf8)) == nil) }
    }
}
