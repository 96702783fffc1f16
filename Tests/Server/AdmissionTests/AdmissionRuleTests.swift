import Addresses
import Enrolment
import Member
import MemberControl
import Records
import Testing

@testable import Admission

struct AdmissionRuleTests {
    /// A letter per member, numbered from 1: healthy, silent, learner, or a learner that is unstarted.
    private func next(
        _ members: String, name: String = "new", host: Int = 9, replaces: String = "", own: UInt64? = nil,
        replaced: UInt64? = nil,
        removed: [UInt64] = [], listedHost: Int? = nil
    ) -> String {
        let entries = members.enumerated().map { (id: UInt64($0.offset + 1), kind: $0.element) }
        let records = entries.map {
            MemberRecord(
                id: $0.id, name: $0.kind == "u" ? "" : "node\($0.id)", peerURLs: ["https://10.0.8.\($0.id):2380"],
                isLearner: "lu".contains($0.kind))
        }
        let health = entries.map {
            ClusterHealth.Entry(id: $0.id, isLearner: "lu".contains($0.kind), state: "su".contains($0.kind) ? .silent : .healthy)
        }
        let rule = AdmissionRule(
            cluster: ClusterView(MembershipRecord(members: records, removed: removed), ClusterHealth(members: health)),
            learnerLimit: 2,
            pendingNames: [2: "pending"])
        let request = MemberJoinRequest(
            secret: [], name: name, peerAddress: EndpointAddress(scheme: .https, host: "10.0.8.\(host)", port: 2380), zone: "",
            replaces: replaces, challenge: "c")
        var invitation = Invitation(expiry: 0)
        (invitation.memberID, invitation.replacedID) = (own, replaced)
        invitation.peerURL = listedHost.map { "https://10.0.8.\($0):2380" } ?? ""
        do { return "\(try rule.next(request, invitation))" } catch { return "\(error.kind): \(error)" }
    }

    @Test func aLearnerIsAddedOnlyToAHealthyClusterWithAFreePlace() {
        #expect(["h", "hl", "hhh", "hhhs", "hhhhs"].allSatisfy { next($0) == "addLearner" })
        #expect(next("hhs").hasPrefix("busy: the healthy voters would not form a quorum: node3 is silent"))
        #expect(next("hlu").hasPrefix("busy: other learners must be promoted or removed first: node2, 3"))
    }

    @Test func aWaitForASilentVoterNamesTheRemedy() {
        #expect(next("hhs").hasSuffix("; start node3, or if it is lost, join with --replace node3"))
        #expect(next("hss", replaces: "node3").hasSuffix("; start node2"))
    }

    @Test func theSecretReplacesOnlyTheMemberAtItsAddressAndNeverShrinksTheCluster() {
        #expect(next("hhs", host: 3, replaces: "3", listedHost: 3) == "remove(3)")
        #expect(next("hhh", host: 9, listedHost: 8).hasPrefix("refused: the token admits only"))
        #expect(next("hhs", host: 9, replaces: "3", listedHost: 9).hasPrefix("refused: node3 is not at"))
        #expect(["hhh", "hhsll", "hhss"].allSatisfy { next($0, host: 3, replaces: "3", listedHost: 3).hasPrefix("busy") })
    }

    @Test func namesAndAddressesAreUnique() {
        #expect(next("hhh", name: "node2").hasPrefix("refused: a member is already named node2"))
        #expect(next("hu", name: "pending").hasPrefix("refused: a member is already named pending"))
        #expect(next("hl", host: 2).contains("--replace node2"))
        #expect(next("hu", name: "pending", host: 2) == "admit(2)")
    }

    @Test func onlyASilentMemberIsReplacedAndOnlyIfTheJoinCanFollow() {
        #expect(next("hhs", name: "node3", host: 3, replaces: "node3") == "remove(3)")
        #expect(next("hhh", replaces: "node3").hasPrefix("refused: node3 still responds"))
        #expect(next("hhs", name: "node2", replaces: "node3").hasPrefix("refused: a member is already named"))
        #expect(next("hss", replaces: "node3").hasPrefix("busy"))
        #expect(next("hh", replaces: "node3").hasPrefix("refused: no member is named node3"))
        #expect(next("hh", replaces: "node3", replaced: 3, removed: [3]) == "addLearner")
    }

    @Test func aResumedJoinAddsNoSecondMemberAndRevivesNone() {
        #expect(next("hu", host: 2, own: 2) == "admit(2)")
        #expect(next("h", own: 2) == "addLearner")
        #expect(next("hu", host: 9, own: 2).hasPrefix("refused: an interrupted join used another address"))
        #expect(next("hl", host: 2, own: 2).hasPrefix("refused: the token was already used"))
        #expect(next("h", own: 2, removed: [2]).hasPrefix("refused: the token was already used"))
    }

    @Test func aRedeemedTokenBelongsToOneKey() throws {
        var invitation = Invitation(expiry: 100)
        #expect(try AdmissionRule.authorize(invitation, key: "a", now: 100) == invitation)
        #expect(throws: EnrolmentError.self) { try AdmissionRule.authorize(invitation, key: "a", now: 101) }
        #expect(throws: EnrolmentError.self) { try AdmissionRule.authorize(Invitation(expiry: 86_400), key: "a", now: 100) }
        invitation.key = "a"
        #expect(try AdmissionRule.authorize(invitation, key: "a", now: 101) == invitation)
        #expect(throws: EnrolmentError.self) { try AdmissionRule.authorize(invitation, key: "a", now: 8 * 86_400) }
        #expect(throws: EnrolmentError.self) { try AdmissionRule.authorize(invitation, key: "b", now: 1) }
    }

    @Test func oneSourceCannotUseUpTheOthersRequests() {
        var limiter = EnrolmentLimiter()
        func accepted(_ source: String, second: UInt64) -> Int {
            (0..<100).count { _ in
                guard limiter.begin(from: source, now: second * 1_000_000_000) else { return false }
                limiter.finish()
                return true
            }
        }
        #expect([accepted("a", second: 1), accepted("b", second: 1), accepted("a", second: 2)] == [30, 30, 5])
        let running = (0..<100).count { limiter.begin(from: "source \($0)", now: 0) }
        #expect(running == EnrolmentLimiter.mostRunning)
        let members = (0..<100).count { limiter.begin(from: "member \($0)", isMember: true, now: 0) }
        #expect(members == EnrolmentLimiter.reservedForMembers)
    }
}
